//! Status of the peer processes, shared by all replicas of this process.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::NodeId;
use openraft::async_runtime::WatchReceiver;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::election_policy::{ElectionPolicy, LeaderTimeouts, LeaderView, Successor};
use super::failure_detector::{Detector, PeerStatus};
use super::quiesce_state::QuiesceState;
use crate::storage::state::Raft;
use crate::{Timing, Transport};

/// Interval of the probes to a peer.
pub(crate) const PROBE_PERIOD: Duration = Duration::from_millis(100);
/// Maximum time that the detector counts between two checks.
const STEP_MAX: Duration = Duration::from_millis(200);

/// Monitors the peer processes.
pub(crate) struct PeerMonitor {
    pub(crate) node: NodeId,
    /// Random number of this start of the process.
    pub(crate) incarnation: u64,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) timing: Timing,
    detector: Mutex<Detector>,
    /// Requests a probe soon, because a replica doubts that a peer is alive.
    pub(crate) doubt: Notify,
    /// Signals that the status of a peer may have changed.
    pub(crate) news: Notify,
}

/// The parts of a replica that decide its election policy.
#[derive(Clone, Copy)]
pub(crate) struct ReplicaView<'a> {
    pub(crate) group: u16,
    pub(crate) raft: &'a Raft,
    pub(crate) quiesce_state: &'a QuiesceState,
}

impl PeerMonitor {
    pub(crate) fn new(node: NodeId, transport: Arc<dyn Transport>, timing: Timing) -> Arc<Self> {
        let silence = timing.peer_silence();
        Arc::new(Self {
            node,
            incarnation: rand::random(),
            transport,
            timing,
            detector: Mutex::new(Detector::new(silence, STEP_MAX, Instant::now())),
            doubt: Notify::new(),
            news: Notify::new(),
        })
    }

    pub(crate) fn detector(&self) -> MutexGuard<'_, Detector> {
        self.detector.lock()
    }

    /// Status of a peer process.
    pub(crate) fn status(&self, peer: NodeId) -> PeerStatus {
        self.detector().status(peer)
    }

    /// Time since a peer process last answered.
    pub(crate) fn heard(&self, peer: NodeId) -> Option<Duration> {
        self.detector().heard(peer)
    }

    fn timeout(&self) -> LeaderTimeouts {
        LeaderTimeouts {
            group: self.timing.group_silence(),
            successor: Duration::from_millis(self.timing.election_ms_min),
        }
    }

    /// Whether a replica runs its election timer, campaigns, or waits.
    pub(crate) fn election_policy(&self, of: ReplicaView<'_>) -> ElectionPolicy {
        let (leader, term) = {
            let metrics = of.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            (metrics.current_leader, metrics.vote.leader_id.term)
        };
        if leader == Some(self.node.get()) {
            return ElectionPolicy::Stay;
        }
        let Some(leader) = leader.and_then(NodeId::from_u64) else {
            return ElectionPolicy::RunTimer;
        };
        let status = self.status(leader);
        let (quiesced_in, heard) = of.quiesce_state.following();
        let successor = match status {
            PeerStatus::Suspect { .. } => self.successor(of),
            PeerStatus::Alive { .. } | PeerStatus::Unknown => Successor::Other,
        };
        let following = LeaderView {
            term,
            status,
            quiesced_in,
            heard,
            successor,
        };
        following.election_policy(self.timeout())
    }

    /// Whether this process is the preferred leader among the live members.
    fn successor(&self, of: ReplicaView<'_>) -> Successor {
        let members = {
            let metrics = of.raft.metrics();
            crate::group::members::Members::of(&metrics.borrow_watched().membership_config)
        };
        let detector = self.detector();
        let lives = |id: &NodeId| *id == self.node || detector.status(*id).is_alive();
        let living: BTreeSet<NodeId> = members.target.into_iter().filter(lives).collect();
        if crate::group::members::preferred(of.group, &living) == Some(self.node) {
            Successor::This
        } else {
            Successor::Other
        }
    }
}
