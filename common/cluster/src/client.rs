//! The handle with which a process asks the groups of a cluster.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::{ArcSwap, ArcSwapOption};
use eggs_proto::settings::ClusterSettings;
use eggs_proto::{GroupId, NodeId, RequestId};
use eggs_rpc::{Client, HostAddress};
use tokio::runtime::Handle;

use crate::confirmation::{Confirmation, SteadyPeriod};
use crate::identities::IdentityList;
use crate::map::{KeyFetching, MapCache};
use crate::pacing::ClientPace;
use crate::replica_health::ReplicaHealth;
use crate::report::troubles::{ClusterPaths, OwnTroubles};
use crate::routing::{self, LeaderCache};

/// Asks the groups of one cluster. Clones share connections, the cluster map and known leaders.
///
/// Create it within a tokio runtime. It refreshes the cluster map on that runtime.
#[derive(Clone)]
pub struct ClusterClient {
    pub(crate) state: Arc<ClientState>,
}

pub(crate) struct ClientState {
    pub(crate) rpc: Client,
    /// Registry addresses from the configuration, in order of node numbers.
    pub(crate) registry: Vec<HostAddress>,
    pub(crate) map: MapCache,
    /// Whether the registry has the same date as this process.
    pub(crate) date: Confirmation,
    pub(crate) steady: parking_lot::Mutex<Option<SteadyPeriod>>,
    /// `None` until a server has fetched it.
    pub(crate) identities: ArcSwapOption<IdentityList>,
    /// Keeps an earlier fetch of identities and settings from overwriting a later one.
    pub(crate) fetching_identities: tokio::sync::Mutex<()>,
    pub(crate) settings: ArcSwap<ClusterSettings>,
    /// `None` until a server has fetched them.
    pub(crate) tracked_trees: ArcSwapOption<Vec<eggs_proto::last_use::TrackedTree>>,
    pub(crate) heard_tracking: crate::use_tracking::HeardTracking,
    /// Only of a restricted client.
    pub(crate) pace: OnceLock<ClientPace>,
    pub(crate) leaders: LeaderCache,
    pub(crate) replica_health: ReplicaHealth,
    pub(crate) troubles: OwnTroubles,
    pub(crate) runtime: Handle,
    pub(crate) client: u64,
    sequence: AtomicU64,
}

impl ClusterClient {
    /// Creates a client that learns the cluster from the registry at these addresses. Give them in
    /// order of node numbers, so that the client can follow hints before it has a cluster map.
    pub fn new(rpc: Client, registry: Vec<impl Into<HostAddress>>) -> Self {
        Self::from_parts(rpc, registry, KeyFetching::Disabled)
    }

    /// Creates a client that also fetches the keys of all disks. It needs a server's
    /// credentials.
    pub fn with_keys(rpc: Client, registry: Vec<impl Into<HostAddress>>) -> Self {
        Self::from_parts(rpc, registry, KeyFetching::Enabled)
    }

    fn from_parts(rpc: Client, registry: Vec<impl Into<HostAddress>>, keys: KeyFetching) -> Self {
        let client = Self {
            state: Arc::new(ClientState {
                rpc,
                registry: registry.into_iter().map(Into::into).collect(),
                map: MapCache::new(keys),
                date: Confirmation::default(),
                steady: Default::default(),
                identities: ArcSwapOption::empty(),
                fetching_identities: tokio::sync::Mutex::default(),
                settings: ArcSwap::default(),
                tracked_trees: ArcSwapOption::empty(),
                heard_tracking: Default::default(),
                pace: OnceLock::new(),
                leaders: LeaderCache::new(),
                replica_health: ReplicaHealth::default(),
                troubles: OwnTroubles::default(),
                runtime: Handle::current(),
                client: rand::random(),
                sequence: AtomicU64::new(0),
            }),
        };
        client
            .rpc()
            .observe_paths(ClusterPaths(Arc::downgrade(&client.state)));
        client
    }

    /// The connections, for requests to single processes.
    pub fn rpc(&self) -> &Client {
        &self.state.rpc
    }

    /// The address of a process; `None` if the cluster map has none.
    pub fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        Some(routing::target(&self.map(), node)?.address)
    }

    /// The addresses of all processes of the registry, from the map and from the configuration.
    pub fn registry_addresses(&self) -> Vec<SocketAddr> {
        let targets = self.targets_of(GroupId::REGISTRY);
        targets.iter().map(|target| target.address).collect()
    }

    /// Looks the names of the registry up again in the background, because it has not answered.
    pub(crate) fn resolve_registry_soon(&self) {
        self.state
            .registry
            .iter()
            .for_each(HostAddress::note_failure);
    }

    /// Returns a new unique request id.
    pub fn next_request_id(&self) -> RequestId {
        RequestId {
            client: self.state.client,
            sequence: self.state.sequence.fetch_add(1, Ordering::Relaxed),
        }
    }

    /// The runtime that runs the background tasks of this client.
    pub fn runtime(&self) -> &Handle {
        &self.state.runtime
    }
}
