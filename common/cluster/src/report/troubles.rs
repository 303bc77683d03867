//! Reports the troubles of this process to each replica of the registry, while it has some.
//!
//! **Invariant:** a process without troubles sends nothing, and runs no task.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use eggs_proto::credential::CertificateSubject;
use eggs_proto::trouble::{
    PathFault, REPORTED_TROUBLES_MAX, ReportTroubles, TROUBLE_REPORT_MS, Trouble,
};
use eggs_proto::{NodeId, ProcessRole};
use eggs_rpc::PathObserver;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

use crate::ClusterClient;
use crate::client::ClientState;

const REPORT_PERIOD: Duration = Duration::from_millis(TROUBLE_REPORT_MS);
/// How long the result of a round of probes counts. The next round ends before that.
const PATH_LIFETIME: Duration = Duration::from_secs(20);

/// The troubles, each with its expiry. It is `Some` exactly while the task runs.
#[derive(Default)]
pub(crate) struct OwnTroubles(Mutex<Option<BTreeMap<Trouble, Instant>>>);

impl ClusterClient {
    /// Lets health show a trouble for `lifetime`, or until [`Self::forget_troubles`].
    pub fn note_trouble(&self, trouble: Trouble, lifetime: Duration) {
        let mut troubles = self.state.troubles.0.lock();
        let troubles = troubles.get_or_insert_with(|| {
            self.runtime()
                .spawn(report_troubles(Arc::downgrade(&self.state)));
            BTreeMap::new()
        });
        if troubles.len() < REPORTED_TROUBLES_MAX || troubles.contains_key(&trouble) {
            troubles.insert(trouble, Instant::now() + lifetime);
        }
    }

    /// Stops reporting the troubles that have ended.
    pub fn forget_troubles(&self, has_ended: impl Fn(&Trouble) -> bool) {
        if let Some(troubles) = &mut *self.state.troubles.0.lock() {
            troubles.retain(|trouble, _| !has_ended(trouble));
        }
    }

    /// Sends the report of a witness to a replica of the registry that it cannot reach. The witness
    /// repeats its report, so a failure does not matter.
    pub async fn pass_on_troubles(&self, to: SocketAddr, report: ReportTroubles) {
        self.ask_replica(to, report, REPORT_PERIOD / 2).await;
    }

    /// The process at an address, according to the cluster map.
    pub fn node_at(&self, address: SocketAddr) -> Option<NodeId> {
        let (map, address) = (self.map(), address.to_string());
        let found = map.nodes.iter().rfind(|info| info.address == address);
        found.map(|info| info.node)
    }

    /// The next report. After `None` the task has to end.
    fn current_troubles(&self) -> Option<ReportTroubles> {
        let mut troubles = self.state.troubles.0.lock();
        troubles
            .as_mut()?
            .retain(|_, expiry| Instant::now() < *expiry);
        troubles.take_if(|it| it.is_empty());
        let (troubles, witness) = (troubles.as_ref()?.keys().copied().collect(), None);
        Some(ReportTroubles { troubles, witness })
    }
}

async fn report_troubles(client: Weak<ClientState>) {
    while let Some(state) = client.upgrade() {
        let (cluster, next) = (ClusterClient { state }, Instant::now() + REPORT_PERIOD);
        let Some(report) = cluster.current_troubles() else {
            return;
        };
        let send = |address| cluster.ask_replica(address, report.clone(), REPORT_PERIOD);
        join_all(cluster.registry_addresses().into_iter().map(send)).await;
        drop(cluster);
        sleep_until(next).await;
    }
}

/// Connects the probes of the connections with the cluster map and the reports.
pub(crate) struct ClusterPaths(pub(crate) Weak<ClientState>);

impl ClusterPaths {
    fn locate(&self, address: SocketAddr) -> Option<(ClusterClient, NodeId)> {
        let cluster = ClusterClient {
            state: self.0.upgrade()?,
        };
        let node = cluster.node_at(address)?;
        Some((cluster, node))
    }
}

impl PathObserver for ClusterPaths {
    /// Servers use relays, too: the CDC must reach the leader of each shard. Blocks need none,
    /// because parity replaces them.
    fn relays_for(&self, address: SocketAddr) -> Vec<SocketAddr> {
        let Some((cluster, node)) = self.locate(address) else {
            return Vec::new();
        };
        let (map, own) = (cluster.map(), cluster.rpc().credentials().subject());
        let is_relayed = match node.role() {
            ProcessRole::Shard | ProcessRole::Cdc => true,
            // It knows a client by its address, and forwards the requests of one by itself.
            ProcessRole::Registry => own.process_role().is_some_and(|it| it != ProcessRole::Gc),
            ProcessRole::Blocks | ProcessRole::Gc | ProcessRole::Client => false,
        };
        if !is_relayed {
            return Vec::new();
        }
        let is_third = |other| other != node && *own != CertificateSubject::Process(other);
        let peers = map
            .current_nodes()
            .filter(|it| it.node.role() == node.role() && is_third(it.node));
        let mut relays: Vec<SocketAddr> = peers.filter_map(|it| it.address.parse().ok()).collect();
        // Each client prefers another relay, and keeps it from round to round.
        let first = (cluster.state.client as usize).checked_rem(relays.len());
        relays.rotate_left(first.unwrap_or(0));
        relays
    }

    fn note_path(&self, address: SocketAddr, fault: Option<PathFault>) {
        let Some((cluster, to)) = self.locate(address) else {
            return;
        };
        let probed = [PathFault::Cut, PathFault::LosesLargePackets];
        let probed = probed.map(|fault| Trouble::Path { to, fault });
        cluster.forget_troubles(|trouble| probed.contains(trouble));
        if let Some(fault) = fault {
            cluster.note_trouble(Trouble::Path { to, fault }, PATH_LIFETIME);
        }
    }
}
