//! The configuration of a server.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use eggs_raft::Timing;
use eggs_rpc::{Credentials, HostAddress};

/// The membership of a server with a new directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialMembership {
    /// It is a first member of each group, together with its peers.
    Founder,
    /// It has no replicas until an operator or the registry moves some to it.
    Joiner,
}

#[derive(Clone, Debug)]
pub struct ServerConfig {
    /// Most connections of clients; `None` for a default from the memory.
    pub connections_max: Option<std::num::NonZeroUsize>,
    /// The number of the server among those of its role.
    pub id: u32,
    pub dir: PathBuf,
    pub listen: SocketAddr,
    /// The servers of its role with their addresses, itself included.
    pub peers: BTreeMap<u32, HostAddress>,
    /// Its membership if the directory is new.
    pub beginning: InitialMembership,
    /// The time after which an empty directory counts as a lost disk, if another directory has used
    /// the server's name. With `None`, the server refuses to start instead.
    pub rebuild_empty_after: Option<Duration>,
    /// The addresses of the registry, by number.
    pub registry: Vec<HostAddress>,
    pub credentials: Credentials,
    /// The address for metrics and health, if any.
    pub http: Option<SocketAddr>,
    /// The RocksDB block cache, in bytes.
    pub block_cache_bytes: usize,
    /// The time between two comparisons of a group's replicas, in milliseconds. All files of the
    /// state are also read this often.
    pub check_ms: u64,
    /// Heartbeat and election timeouts. All servers of the role need the same.
    pub timing: Timing,
}

impl ServerConfig {
    /// The address at which others reach this process, if `peers` has one.
    pub(crate) fn advertised(&self) -> Option<SocketAddr> {
        self.peers.get(&self.id)?.choose_address()
    }
}
