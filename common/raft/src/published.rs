//! What the consensus core of a replica has published. A read does not wait for the core, so the
//! value may be stale.

use std::time::Duration;

use eggs_proto::NodeId;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;

use crate::types::{TypeConfig, Vote};

/// Reads the metrics of openraft. Each call holds their lock only while it copies.
pub(crate) trait PublishedState {
    /// The known leader and the vote, both of the same moment.
    fn leader_and_vote(&self) -> (Option<NodeId>, Vote);

    /// Age of the last message of this leader that a quorum has acknowledged.
    fn quorum_ack_age(&self) -> Option<Duration>;

    /// True if no other replica has a vote.
    fn is_only_voter(&self, node: NodeId) -> bool;

    fn known_leader(&self) -> Option<NodeId> {
        self.leader_and_vote().0
    }

    fn known_term(&self) -> u64 {
        self.leader_and_vote().1.leader_id.term
    }

    /// The current term, if `node` leads in it.
    fn term_led_by(&self, node: NodeId) -> Option<u64> {
        let (leader, vote) = self.leader_and_vote();
        (leader == Some(node)).then_some(vote.leader_id.term)
    }

    /// True if a quorum has acknowledged a message that was sent within this time.
    fn is_acked_within(&self, time: Duration) -> bool {
        self.quorum_ack_age().is_some_and(|age| age < time)
    }
}

impl<M> PublishedState for openraft::Raft<TypeConfig, M>
where
    M: openraft::storage::RaftStateMachine<TypeConfig>,
{
    fn leader_and_vote(&self) -> (Option<NodeId>, Vote) {
        let metrics = self.server_metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader.and_then(NodeId::from_u64);
        (leader, metrics.vote)
    }

    fn quorum_ack_age(&self) -> Option<Duration> {
        let acked = self.data_metrics().borrow_watched().last_quorum_acked;
        acked.map(|at| at.elapsed())
    }

    fn is_only_voter(&self, node: NodeId) -> bool {
        let metrics = self.server_metrics();
        let metrics = metrics.borrow_watched();
        let configs = metrics.membership_config.membership().get_joint_config();
        configs.iter().flatten().eq([&node.get()])
    }
}
