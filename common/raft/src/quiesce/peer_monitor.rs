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
use crate::published::PublishedState as _;
use crate::storage::state::Raft;
use crate::{Timing, Transport};

/// Interval of the probes to a peer. A dead leader is noticed within half of its lease.
pub(crate) const PROBE_PERIOD: Duration = Duration::from_millis(250);
/// Their interval while a peer does not answer.
pub(crate) const PROBE_PERIOD_IN_DOUBT: Duration = Duration::from_millis(100);
/// Maximum time that the detector counts between two checks.
const STEP_MAX: Duration = Duration::from_millis(300);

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

/// Whether a replica without a leader can win an election. The best prospect comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CampaignProspect {
    /// It is the member that should lead, if it is alive.
    Preferred,
    /// It votes, and another member should lead.
    Eligible,
    /// It does not vote, or so many voters seem dead that the others are no quorum.
    Hopeless,
}

impl PeerMonitor {
    pub(crate) fn new(node: NodeId, transport: Arc<dyn Transport>, timing: Timing) -> Arc<Self> {
        // The limit may fall on a tick, and jitter must not put the verdict off to the next one.
        let silence = timing.peer_silence() * 49 / 50;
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

    /// Locks the failure detector. Do not borrow the metrics of a group while holding it: other
    /// threads lock it while they have borrowed them, and the two would deadlock.
    pub(crate) fn detector(&self) -> MutexGuard<'_, Detector> {
        self.detector.lock()
    }

    pub(crate) fn status(&self, peer: NodeId) -> PeerStatus {
        self.detector().status(peer)
    }

    /// Time since a peer process last answered.
    pub(crate) fn since_answer(&self, peer: NodeId) -> Option<Duration> {
        self.detector().since_answer(peer)
    }

    fn timeouts_for(&self, leader: NodeId) -> LeaderTimeouts {
        let backoff = self.detector().backoff(leader);
        LeaderTimeouts {
            group: self.timing.group_silence().mul_f64(backoff),
            successor: Duration::from_millis(self.timing.election_ms_min),
        }
    }

    /// Whether a replica runs its election timer, campaigns, or waits.
    pub(crate) fn election_policy(&self, of: ReplicaView<'_>) -> ElectionPolicy {
        let (leader, vote) = of.raft.leader_and_vote();
        if leader == Some(self.node) {
            return ElectionPolicy::Stay;
        }
        let Some(leader) = leader else {
            return ElectionPolicy::RunTimer;
        };
        let status = self.status(leader);
        let (quiesced_in, heard) = of.quiesce_state.follower_state();
        let successor = match status {
            PeerStatus::Suspect { .. } => self.successor(of),
            PeerStatus::Alive { .. } | PeerStatus::Unknown => Successor::Other,
        };
        let following = LeaderView {
            term: vote.leader_id.term,
            status,
            quiesced_in,
            heard,
            successor,
        };
        following.election_policy(self.timeouts_for(leader))
    }

    /// Whether a replica without a leader can win an election.
    pub(crate) fn campaign_prospect(&self, of: ReplicaView<'_>) -> CampaignProspect {
        let (effective, committed) = {
            let metrics = of.raft.metrics();
            let metrics = metrics.borrow_watched();
            let committed = Arc::clone(&metrics.committed_membership_config);
            (Arc::clone(&metrics.membership_config), committed)
        };
        // Consensus lets the voters of both memberships campaign. The votes of the newer one count.
        let voters = effective.voter_ids().chain(committed.voter_ids());
        let voters: BTreeSet<NodeId> = voters.filter_map(NodeId::from_u64).collect();
        let detector = self.detector();
        let is_suspect = |id: &&u64| {
            let status = NodeId::from_u64(**id).map(|peer| detector.status(peer));
            matches!(status, Some(PeerStatus::Suspect { .. }))
        };
        let mut configs = effective.membership().get_joint_config().iter();
        let has_quorum = configs.all(|ids| ids.iter().filter(is_suspect).count() * 2 < ids.len());
        if !voters.contains(&self.node) || !has_quorum {
            CampaignProspect::Hopeless
        } else if crate::group::members::preferred_leader(of.group, &voters) == Some(self.node) {
            CampaignProspect::Preferred
        } else {
            CampaignProspect::Eligible
        }
    }

    /// Whether this process is the preferred leader among the live members.
    fn successor(&self, of: ReplicaView<'_>) -> Successor {
        let members = {
            let metrics = of.raft.metrics();
            crate::group::members::Members::from_stored(&metrics.borrow_watched().membership_config)
        };
        let detector = self.detector();
        let lives = |id: &NodeId| *id == self.node || detector.status(*id).is_alive();
        let living: BTreeSet<NodeId> = members.target.into_iter().filter(lives).collect();
        if crate::group::members::preferred_leader(of.group, &living) == Some(self.node) {
            Successor::This
        } else {
            Successor::Other
        }
    }
}
