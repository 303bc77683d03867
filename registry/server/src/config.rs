//! Configuration of a registry process.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::{NodeId, ProcessRole};
use eggs_raft::Timing;
use eggs_registry_state::{STALE_MS, SlowRules};
use eggs_rpc::{Credentials, HostAddress, HttpsAcceptor};

/// A single small group can afford short timeouts: a new leader takes about two seconds.
const TIMING: Timing = Timing {
    heartbeat_ms: 150,
    election_ms_min: 500,
    election_ms_max: 1000,
};

/// How a process starts with a new data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Beginning {
    /// Bootstraps a registry together with all its peers.
    Founder,
    /// Starts with an empty replica and waits until the registry adds it.
    Joiner,
    /// Bootstraps a registry that replaces one whose data directories are all lost.
    Anew,
}

/// How to treat a process that another registry has bound, and that this one does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnknownProcess {
    /// Refuse the process: an older registry must exist somewhere.
    Refuse,
    /// Accept the process: the older registry is lost.
    Accept,
}

#[derive(Clone, Debug)]
pub enum DashboardMode {
    /// HTTPS with a certificate that the process makes, and keeps in its directory.
    SelfSigned,
    /// HTTPS with the operator's certificate.
    Certified(Arc<HttpsAcceptor>),
    /// Plain HTTP. Status and metrics need no sign-in, but files and changes do.
    Open,
}

#[derive(Clone, Debug)]
pub struct Config {
    /// Most connections of clients; `None` for a default from the memory.
    pub connections_max: Option<std::num::NonZeroUsize>,
    /// Number of this process in `peers`.
    pub id: u32,
    /// Directory of the log and the state; created if missing.
    pub dir: PathBuf,
    /// Address for the wire protocol.
    pub listen: SocketAddr,
    /// Address for HTTP; port 0 chooses a free one.
    pub http: SocketAddr,
    /// How that address is protected.
    pub dashboard: DashboardMode,
    /// Addresses of all replicas, including this one.
    pub peers: BTreeMap<u32, HostAddress>,
    /// How the process starts with a new directory.
    pub beginning: Beginning,
    /// Time after which an empty directory counts as lost, if another one has acted as this
    /// process. `None` leaves the decision to the operator.
    pub rebuild_empty_after: Option<Duration>,
    pub credentials: Credentials,
    pub cluster_name: String,
    /// Silence after which a disk or process is stale, in milliseconds of observed time.
    pub stale_ms: u64,
    /// Longest time between observations.
    pub observe_every: Duration,
    /// Time between evaluations of disk latencies.
    pub judge_every: Duration,
    /// When a disk counts as slow.
    pub slow: SlowRules,
    pub timing: Timing,
}

impl Config {
    /// Creates a configuration. The process listens at its address in `peers`, and serves HTTP on a
    /// free port there.
    pub fn new(
        id: u32,
        dir: impl Into<PathBuf>,
        peers: BTreeMap<u32, impl Into<HostAddress>>,
        credentials: Credentials,
    ) -> Self {
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        let peers = BTreeMap::from_iter(peers.into_iter().map(|(id, it)| (id, it.into())));
        let listen = peers
            .get(&id)
            .and_then(HostAddress::choose_address)
            .unwrap_or(any);
        Self {
            id,
            dir: dir.into(),
            listen,
            http: SocketAddr::new(listen.ip(), 0),
            dashboard: DashboardMode::SelfSigned,
            peers,
            beginning: Beginning::Founder,
            rebuild_empty_after: None,
            connections_max: None,
            credentials,
            cluster_name: "eggsfs".into(),
            stale_ms: STALE_MS,
            observe_every: Duration::from_secs(1),
            judge_every: Duration::from_secs(10),
            slow: SlowRules::default(),
            timing: TIMING,
        }
    }

    /// The original name of this process. After the loss of its directory, it acts under a later
    /// one.
    pub(crate) const fn place(&self) -> NodeId {
        NodeId::new(ProcessRole::Registry, self.id)
    }

    pub(crate) const fn unknown_process(&self) -> UnknownProcess {
        match self.beginning {
            Beginning::Founder | Beginning::Joiner => UnknownProcess::Refuse,
            Beginning::Anew => UnknownProcess::Accept,
        }
    }

    /// The address at which others reach this process, if `peers` has one.
    pub(crate) fn advertised(&self) -> Option<SocketAddr> {
        self.peers.get(&self.id)?.choose_address()
    }

    /// Addresses of the other replicas.
    pub(crate) fn peer_addresses(&self) -> Vec<HostAddress> {
        let others = self.peers.iter().filter(|(id, _)| **id != self.id);
        others.map(|(_, address)| address.clone()).collect()
    }

    /// The address of a process under any of its names. A successor keeps the address.
    pub(crate) fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.peers.get(&node.place().index())?.choose_address()
    }

    /// Addresses of all replicas by their original names.
    pub(crate) fn members(&self) -> BTreeMap<NodeId, HostAddress> {
        let named = |(id, address): (&u32, &HostAddress)| {
            (NodeId::new(ProcessRole::Registry, *id), address.clone())
        };
        self.peers.iter().map(named).collect()
    }
}
