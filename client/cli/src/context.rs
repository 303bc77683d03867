//! Data that all verbs need.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use eggs_admin::AdminSession;
use eggs_client::{Client, ClientError, FollowLast, PathCause, PathContext as _, Resolved};
use eggs_proto::{ClusterMap, NewAttributes};
use rustix::fs::Mode;
use tokio::signal::unix::{SignalKind, signal};

use crate::args::GlobalOptions;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::OutputFormat;

/// Longest wait for data that is being written to the disk cache.
const CACHE_WRITES_TIMEOUT: Duration = Duration::from_secs(1);

/// One run of the program. It connects on demand, because some verbs work without a cluster.
pub(crate) struct CommandSession {
    pub(crate) options: GlobalOptions,
    client: OnceLock<Client>,
}

impl CommandSession {
    pub(crate) const fn new(options: GlobalOptions) -> Self {
        let client = OnceLock::new();
        Self { options, client }
    }

    /// Connects to the cluster. May be called again after a failure.
    pub(crate) async fn connect(&self) -> Result<VerbContext, VerbFailure> {
        let client = crate::access::connect(&self.options).await?;
        self.client.get_or_init(|| client.clone());
        Ok(VerbContext {
            client,
            format: self.options.format(),
        })
    }

    /// Connects for an operation of [`eggs_admin`], with progress bars.
    pub(crate) async fn connect_admin(&self) -> Result<AdminSession, VerbFailure> {
        Ok(AdminSession {
            client: self.connect().await?.client,
            group_timeout: self.options.timeout,
            begin_step: Box::new(crate::progress::show_step),
        })
    }

    /// Flushes the disk cache and the reports of reads. Returns the cluster map, which is empty if
    /// the verb never connected.
    pub(crate) async fn close(&self) -> Arc<ClusterMap> {
        if let Some(client) = self.client.get() {
            client.flush_reads().await;
        }
        if let Some(cache) = self.client.get().and_then(Client::cache) {
            cache.wait_for_writes(CACHE_WRITES_TIMEOUT).await;
        }
        self.client.get().map(Client::map).unwrap_or_default()
    }
}

/// The connection that a verb works with.
pub(crate) struct VerbContext {
    pub(crate) client: Client,
    pub(crate) format: OutputFormat,
}

impl VerbContext {
    /// Returns the names of the identity's roots, if it has several and the path is `/`.
    pub(crate) fn roots_at(&self, path: &OsStr) -> Option<Vec<String>> {
        let roots = self.client.root_names();
        let is_list = !roots.is_empty() && path.as_bytes().iter().all(|byte| *byte == b'/');
        is_list.then_some(roots)
    }

    pub(crate) async fn resolve_path(
        &self,
        path: &OsStr,
        follow: FollowLast,
        action: &'static str,
    ) -> Result<Resolved, VerbFailure> {
        if let Some(roots) = self.roots_at(path) {
            let sentence = format!(
                "cannot {action} `/`: this identity has several roots; choose one of /{}",
                roots.join(" /")
            );
            return Err(VerbFailure::new(ExitStatus::Failed, sentence));
        }
        let found = self.client.resolve(path.as_bytes(), follow).await;
        Ok(found.with_path(action, path)?)
    }

    pub(crate) async fn resolve_directory(
        &self,
        path: &OsStr,
        action: &'static str,
    ) -> Result<Resolved, VerbFailure> {
        let found = self.resolve_path(path, FollowLast::Yes, action).await?;
        if found.inode.is_directory() {
            return Ok(found);
        }
        let error = ClientError::Refused(eggs_proto::Refusal::NotDirectory);
        Err(PathCause::from(error).at_path(action, path).into())
    }
}

/// The attributes of a new inode of this user, with the umask applied to `mode`.
pub(crate) fn masked_attributes(mode: u32) -> NewAttributes {
    // Reading the umask means setting it.
    let mask = rustix::process::umask(Mode::from_raw_mode(0o077));
    rustix::process::umask(mask);
    NewAttributes {
        umask: Some(mask.as_raw_mode()),
        ..eggs_client::own_attributes(mode)
    }
}

/// Formats a path or name.
pub(crate) fn show_path(path: &OsStr) -> String {
    String::from_utf8_lossy(path.as_bytes()).into_owned()
}

/// Checks a path that must stay below its directory.
pub(crate) fn parse_relative(text: &OsStr) -> Result<std::path::PathBuf, VerbFailure> {
    let path = std::path::Path::new(text);
    if path.is_absolute() || path.iter().any(|name| name == "..") {
        return Err(VerbFailure::usage(format!(
            "{} is not a path within DIR; give one such as train/a.bin",
            show_path(text)
        )));
    }
    Ok(path.iter().filter(|name| *name != ".").collect())
}

/// Says what a directory needs that takes the place of another one.
pub(crate) fn advise_identities(path: &str) {
    eprintln!(
        "eggscli: identities, quotas and policies are not copied. If {path} replaces the directory \
         of a team, type `eggscli access identity issue NAME --root={path} FILE` with its former \
         options"
    );
}

/// Returns a function that waits for the next SIGINT or SIGTERM. These no longer end the process.
pub(crate) fn watch_signals() -> Result<impl AsyncFnMut(), VerbFailure> {
    let watch = |kind| signal(kind).map_err(|error| VerbFailure::local("watch", "signals", &error));
    let mut interrupt = watch(SignalKind::interrupt())?;
    let mut terminate = watch(SignalKind::terminate())?;
    Ok(async move || {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}
