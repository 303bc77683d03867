//! The verb `eggscli bench`.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use eggs_admin::bench::measure_cluster;
use eggs_admin::bench::operations::{make_directory, name};
use eggs_client::{EntryPath, PathContext as _};
use eggs_proto::units::parse_duration;
use eggs_proto::{Policy, RetentionPolicy};

use crate::context::{CommandSession, VerbContext, watch_signals};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::VerbResult;
use crate::progress::show_while;

/// Measure the throughput and latency that this host gets from the cluster. This loads the cluster,
/// writes up to 4G into a new directory, and removes it. With the cluster secret, the files do not
/// stay as old versions.
#[derive(Debug, clap::Args)]
pub(crate) struct BenchArgs {
    /// Measure below this directory, with its policies.
    #[arg(default_value = "/")]
    dir: OsString,
    /// The time for all measurements together.
    #[arg(long, value_name = "DURATION", default_value = "40s", value_parser = parse_duration)]
    time: Duration,
}

pub(super) async fn run(session: &CommandSession, args: BenchArgs) -> VerbResult {
    if session.options.cache.is_some() {
        return Err(VerbFailure::usage(
            "this would measure the disk cache; leave out --cache and EGGS_CACHE",
        ));
    }
    let admin = session.connect_admin().await?;
    let (client, format) = (&admin.client, session.options.format());
    let context = VerbContext {
        client: client.clone(),
        format,
    };
    let text = format!("bench-{:08x}", rand::random::<u32>());
    let top = EntryPath {
        dir: context
            .resolve_directory(&args.dir, "measure in")
            .await?
            .inode,
        path: Path::new(&args.dir).join(&text),
        name: name(text)?,
    };
    let mut next_signal = watch_signals()?;
    let interrupted = |what| {
        VerbFailure::new(
            ExitStatus::Failed,
            format!("interrupted; {} {what}", top.path.display()),
        )
    };
    let dir = make_directory(client, top.dir, &top.name).await?;
    let no_versions = Policy::Retention(RetentionPolicy {
        keep_ms: Some(0),
        keep_versions: None,
        versioned: false,
    });
    if client.set_policy(dir, no_versions).await.is_err() {
        eprintln!(
            "eggscli: the files of this run take space until their retention ends; see `eggscli bench --help`"
        );
    }
    let printed = tokio::select! {
        report = measure_cluster(&admin, dir, args.time) => {
            report.map_err(VerbFailure::from).and_then(|it| format.print(&it))
        }
        () = next_signal() => Err(interrupted("was removed")),
    };
    let remove = || client.remove_tree(&top, dir, |_, error| Err(error));
    // A cancelled request may still add a name during the first attempt.
    let removal = futures::TryFutureExt::or_else(remove(), |_| remove());
    tokio::select! {
        removed = show_while(removal, || "removing the files".into()) => {
            removed.with_path("remove", &top.path)?;
            printed
        }
        () = next_signal() => Err(interrupted("is left: remove it with `eggscli rm -r`")),
    }
}
