//! All replicas of one process: start, shutdown, and access to each group.

pub(crate) mod admin;
pub(crate) mod backup;
pub(crate) mod catch_up;
pub mod lost_store;
pub(crate) mod maintenance;
pub(crate) mod rebootstrap;
pub(crate) mod reclaim;
pub(crate) mod scan_throttle;
pub(crate) mod scrub;
pub(crate) mod space;
pub(crate) mod start;
pub(crate) mod watchdog;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eggs_machine::Table;
use eggs_proto::registry::SpaceReport;
use eggs_proto::replicas::{ReplicaReport, StorePosition};
use eggs_proto::{GroupId, NodeId};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use crate::fatal::FaultReporter;
use crate::history::stamp;
use crate::history::witness::ResetVerdict;
use crate::net::{PeerChannels, PeerServer};
use crate::node::backup::{DigestStore, PinnedStates};
use crate::node::scrub::Comparisons;
use crate::node::space::PeerSpace;
use crate::node::start::NodeBuilder;
use crate::quiesce::PeerMonitor;
use crate::storage::log::LogDb;
use crate::storage::state::StateDb;
use crate::{Group, GroupSpec, Limits, NodeConfig, StartError, Transport};

/// Time limit for other nodes to take over leadership during a shutdown.
const HANDOVER: Duration = Duration::from_millis(1500);

pub struct Node {
    pub(crate) shared: Arc<NodeInner>,
    pub(crate) tasks: Vec<AbortHandle>,
}

pub(crate) struct NodeInner {
    pub(crate) node: NodeId,
    pub(crate) dir: PathBuf,
    pub(crate) space: Arc<PeerSpace>,
    pub(crate) groups: Vec<Group>,
    pub(crate) limits: Limits,
    pub(crate) fatal: FaultReporter,
    pub(crate) peer_server: PeerServer,
    pub(crate) peer_channels: Arc<PeerChannels>,
    pub(crate) monitor: Arc<PeerMonitor>,
    pub(crate) log: Arc<LogDb>,
    pub(crate) state: Arc<StateDb>,
    pub(crate) stopping: AtomicBool,
    pub(crate) pins: Arc<PinnedStates>,
    pub(crate) digests: Arc<DigestStore>,
    pub(crate) comparisons: Comparisons,
    /// What the watchdog found last.
    pub(crate) findings: Mutex<ReplicaReport>,
}

impl NodeInner {
    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    pub(crate) fn find_group(&self, group: GroupId) -> Option<&Group> {
        let at = self.groups.binary_search_by_key(&group, Group::id).ok()?;
        self.groups.get(at)
    }
}

impl Node {
    /// Opens the stores, recovers every group, and initializes new groups.
    pub fn start(
        config: NodeConfig,
        groups: Vec<GroupSpec>,
        transport: Arc<dyn Transport>,
    ) -> BoxFuture<'static, Result<Arc<Self>, StartError>> {
        Box::pin(async move {
            let builder = NodeBuilder::open(config, transport).await?;
            builder.start_node(groups).await
        })
    }

    pub fn id(&self) -> NodeId {
        self.shared.node
    }

    /// The replica of a group, or `None` if this node hosts none.
    pub fn group(&self, group: GroupId) -> Option<Group> {
        self.shared.find_group(group).cloned()
    }

    /// All replicas, ordered by group.
    pub fn groups(&self) -> impl Iterator<Item = Group> + '_ {
        self.shared.groups.iter().cloned()
    }

    /// Free space and space level of this process's disk.
    pub fn space(&self) -> SpaceReport {
        self.shared.space.own_report()
    }

    /// Answers a [`eggs_proto::MessageKind::Raft`] request of a peer. Malformed requests get an
    /// answer, too.
    pub fn handle_peer(&self, body: Bytes, payload: Bytes) -> BoxFuture<'_, (Bytes, Bytes)> {
        Box::pin(async move {
            let shared = &*self.shared;
            let (witness, server) = (&shared.log.witness, &shared.peer_server);
            let answer = stamp::answer_stamped(shared.node, witness, server, &body, &payload);
            (answer.await, Bytes::new())
        })
    }

    /// The condition of the replicas, for the registry.
    pub fn report(&self) -> ReplicaReport {
        // A store without peers cannot be rebuilt, so any copy of it is the best there is.
        let has_peers = self
            .shared
            .monitor
            .detector()
            .watched_peers()
            .next()
            .is_some();
        ReplicaReport {
            position: self.shared.log.witness.position().filter(|_| has_peers),
            ..self.shared.findings.lock().clone()
        }
    }

    /// Compares the store with a position that this process has reported earlier. If the store was
    /// reset and has not taken part yet, [`Node::wait_fatal`] says so, and this returns false.
    pub fn check_position(&self, reported: Option<StorePosition>) -> bool {
        self.shared.log.witness.check_reset(None, reported) != ResetVerdict::Reset
    }

    /// Transfers leadership, stops all groups and flushes the state.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.stop_side_tasks() {
                self.hand_over().await;
                self.stop_groups().await;
                if let Err(fault) = self.shared.state.flush().await {
                    tracing::warn!(%fault, "the state was not flushed; the log replays it");
                }
                self.shared.log.close();
            }
        })
    }

    /// Stops without leadership transfer and without a flush, like a crash. For tests.
    #[doc(hidden)]
    pub async fn crash(&self) {
        if self.stop_side_tasks() {
            self.stop_groups().await;
            self.shared.log.close();
        }
    }

    /// Changes a row of this replica without a log entry. For tests.
    #[doc(hidden)]
    pub fn alter_row(&self, group: GroupId, table: Table, key: &[u8], value: Option<&[u8]>) {
        self.shared
            .state
            .alter_row(group, table, key, value)
            .expect("tests name tables that exist");
    }

    /// Resolves with a description when a fault must end this process.
    pub async fn wait_fatal(&self) -> crate::FatalFault {
        self.shared.fatal.wait().await
    }

    /// Ends this process because of a fault outside of its replicas. [`Node::wait_fatal`] reports
    /// it.
    pub fn report_fatal(&self, why: &str) {
        self.shared.fatal.report_fault(why.to_owned());
    }

    fn stop_side_tasks(&self) -> bool {
        for task in &self.tasks {
            task.abort();
        }
        !self.shared.stopping.swap(true, Ordering::SeqCst)
    }

    async fn hand_over(&self) {
        let end = Instant::now() + HANDOVER;
        let (mut waiting, mut handing) = (Vec::new(), Vec::new());
        for group in &self.shared.groups {
            let voters = group.status().members.target;
            let successor = voters.into_iter().find(|voter| {
                *voter != self.shared.node && maintenance::is_up_to_date(group, *voter)
            });
            if group.is_leader()
                && let Some(successor) = successor
            {
                waiting.push(group.watch_leader());
                handing.push(group.transfer_leader(successor));
            }
        }
        // Each transfer waits until the lease that this leader has promised ends.
        let _ = tokio::time::timeout_at(end, futures::future::join_all(handing)).await;
        for mut watch in waiting {
            let led_here =
                |leader: Option<NodeId>| leader == Some(self.shared.node) || leader.is_none();
            let handed_over = async {
                while led_here(watch.current().leader) && watch.changed().await.is_some() {}
            };
            let _ = tokio::time::timeout_at(end, handed_over).await; // or followers elect one
        }
    }

    async fn stop_groups(&self) {
        let stopping = self.shared.groups.iter().map(|group| async {
            if let Err(cause) = group.replica.raft.shutdown().await {
                tracing::warn!(group = %group.id(), %cause, "a group did not stop cleanly");
            }
        });
        futures::future::join_all(stopping).await;
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}
