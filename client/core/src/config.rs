//! Configuration of a client.

use std::path::{Path, PathBuf};
use std::time::Duration;

use eggs_rpc::{Credentials, CredentialsError, HostAddress, PeerRole};

use crate::credentials::find_default_secret;
use crate::{ReadCache, ReadFrom};

/// How to reach a cluster, and how much time and memory the client may use.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// Registry addresses to try first. The client learns the others from the cluster map.
    pub registry: Vec<HostAddress>,
    /// The role of this process and the secret that proves it.
    pub credentials: Credentials,
    /// Name of this program. It appears in the servers' logs.
    pub program: String,
    /// Time without progress after which a call fails, retries included. Default: 30 seconds.
    pub timeout: Duration,
    /// Time-out of [`Client::connect`](crate::Client::connect). Default: 5 seconds.
    pub connect_timeout: Duration,
    /// Which replicas serve metadata reads. Default: the leader.
    pub read_from: ReadFrom,
    /// Memory for the content that all readers and writers together buffer, in bytes. Default: an
    /// eighth of the memory of the host or the cgroup, from 128 MiB to 4 GiB.
    ///
    /// Each writer may use another 256 KiB, and each call of `read_at` the bytes that it asks for.
    /// Below 128 MiB, one extent may exceed the limit.
    pub memory_bytes: u64,
    /// Where writers keep unfinished extents when that memory is short. The files have no names.
    /// Default: `EGGS_SPOOL_DIR`, or else `/var/tmp`.
    pub spool_dir: PathBuf,
    /// Cache of file content on a local disk. Default: none.
    pub cache: Option<ReadCache>,
    /// The root at which paths begin, if the credentials are those of an identity with several
    /// roots. Default: none, then paths begin with the name of a root.
    pub root: Option<String>,
    /// Whether the client accepts leases of several seconds for directories that do not change.
    /// They save requests. But after its process has ended, they delay other clients' changes of
    /// these directories by up to five seconds. So only mounts accept them. Default: false.
    pub accepts_long_leases: bool,
    /// Whether reading a file counts as its use under a policy on use. A backup turns this off.
    /// Default: true, unless the credentials are those of a server process.
    pub reports_reads: bool,
    /// A simulated network in place of TCP. Default: none.
    pub network: Option<std::sync::Arc<dyn eggs_rpc::MemoryNetwork>>,
}

impl ClientConfig {
    /// Returns a configuration with default time-outs and memory limits.
    pub fn new(
        registry: Vec<impl Into<HostAddress>>,
        credentials: Credentials,
        program: &str,
    ) -> Self {
        Self {
            registry: registry.into_iter().map(Into::into).collect(),
            reports_reads: credentials.subject().process_role().is_none(),
            credentials,
            program: program.to_owned(),
            timeout: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(5),
            read_from: ReadFrom::default(),
            memory_bytes: *crate::memory_pool::DEFAULT_BYTES,
            spool_dir: std::env::var_os("EGGS_SPOOL_DIR").map_or("/var/tmp".into(), Into::into),
            cache: None,
            root: None,
            accepts_long_leases: false,
            network: None,
        }
    }

    /// Like [`ClientConfig::new`], with the client secret or the credential of an identity from a
    /// file. With `None`, reads the file that `eggsrun` has written for this registry.
    ///
    /// # Errors
    /// Fails if the file is missing, malformed, or readable by other users. A retry is safe.
    pub fn from_secret_file(
        registry: Vec<impl Into<HostAddress>>,
        file: Option<&Path>,
        program: &str,
    ) -> Result<Self, CredentialsError> {
        let registry = Vec::from_iter(registry.into_iter().map(Into::into));
        let find_default = || {
            let addresses = HostAddress::resolve_any(&registry).map_err(|it| it.to_string())?;
            find_default_secret(&addresses)
                .ok_or("there is no home directory: name the secret file".to_owned())
        };
        let file = file
            .map_or_else(find_default, |it| Ok(it.to_owned()))
            .map_err(|cause| CredentialsError::Read {
                path: "~/.config/eggsfs".into(),
                source: std::io::Error::other(cause),
            })?;
        let credentials = Credentials::from_file(&file, PeerRole::Client)?;
        Ok(Self::new(registry, credentials, program))
    }
}
