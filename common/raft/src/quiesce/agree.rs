//! The leader and the members agree to quiesce their group.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::NodeId;
use openraft::async_runtime::WatchReceiver;

use super::failure_detector::PeerStatus;
use super::peer_monitor::PeerMonitor;
use crate::group::{Group, Replica};
use crate::net::{PeerRequest, PeerResponse, QuiesceRequest};
use crate::node::NodeInner;
use crate::published::PublishedState as _;

/// A group quiesces after this time without work.
pub(crate) const IDLE: Duration = Duration::from_millis(1500);
/// Time limit for a member's response.
const TIMEOUT: Duration = Duration::from_millis(500);

/// True if the log has grown since the group was quiesced. The group is awake then.
pub(super) fn has_new_entries(group: &Group) -> bool {
    let last = group.replica.raft.data_metrics().borrow_watched().last_log;
    let quiesce_state = &group.replica.quiesce_state;
    let moved = !last.is_some_and(|last| quiesce_state.is_quiesced_after(last.index()));
    if moved {
        quiesce_state.record_request();
    }
    moved
}

/// Asks the members to quiesce if the group is idle.
pub(super) fn quiesce_if_idle(node: &NodeInner, group: &Group) {
    let quiesce_state = &group.replica.quiesce_state;
    if quiesce_state.idle_time() < IDLE || node.is_stopping() {
        return;
    }
    let Some(request) = quiesce_request(node, group) else {
        return;
    };
    if quiesce_state.begin_asking() {
        // The task must not hold the node, which may be dropped in the meantime.
        let quiesce_state = Arc::clone(quiesce_state);
        let asking = ask_members(node, group, request);
        tokio::spawn(async move {
            if asking.await {
                quiesce_state.quiesce(request.last_log.index, IDLE);
            }
            quiesce_state.end_asking();
        });
    }
}

/// The request to send, if every live member has all entries.
fn quiesce_request(node: &NodeInner, group: &Group) -> Option<QuiesceRequest> {
    let metrics = group.replica.raft.metrics();
    let metrics = metrics.borrow_watched();
    let last_log = metrics.last_applied;
    let leads = metrics.current_leader == Some(node.node.get());
    let members = &metrics.membership_config;
    let has_stable_members = members.log_id() == metrics.committed_membership_config.log_id()
        && members.membership().get_joint_config().len() == 1;
    let last_log = last_log?;
    if !leads || !has_stable_members || metrics.last_log_index != Some(last_log.index()) {
        return None;
    }
    let replication = metrics.replication.as_ref()?;
    for (id, _) in members.membership().nodes() {
        let peer = NodeId::from_u64(*id)?;
        let has_all =
            *id == node.node.get() || replication.get(id).copied().flatten() == Some(last_log);
        if !has_all && !is_suspect(&node.monitor, peer) {
            return None;
        }
    }
    Some(QuiesceRequest {
        vote: metrics.vote.into(),
        last_log: last_log.into(),
    })
}

fn is_suspect(monitor: &PeerMonitor, peer: NodeId) -> bool {
    matches!(monitor.status(peer), PeerStatus::Suspect { .. })
}

/// Asks every live member. Dead members do not campaign. When one returns, the leader wakes the
/// group.
fn ask_members(
    node: &NodeInner,
    group: &Group,
    request: QuiesceRequest,
) -> impl Future<Output = bool> + use<> {
    let peers: Vec<NodeId> = {
        let metrics = group.replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        let ids = members.nodes().filter_map(|(id, _)| NodeId::from_u64(*id));
        ids.filter(|id| *id != node.node && !is_suspect(&node.monitor, *id))
            .collect()
    };
    let request = PeerRequest::Quiesce(request).encode();
    let group = group.id();
    let asking = peers.into_iter().map(|peer| {
        let channel = node.peer_channels.channel_to(peer);
        let request = request.clone();
        async move { channel.call_peer(group, request, TIMEOUT).await }
    });
    let answers = futures::future::join_all(asking);
    async move {
        let answers = answers.await;
        answers
            .iter()
            .all(|a| matches!(a, Ok(PeerResponse::Quiesced)))
    }
}

/// The follower's answer. If it agrees, it is quiesced from now on.
pub(crate) fn answer_quiesce(replica: &Replica, request: &QuiesceRequest) -> PeerResponse {
    let (raft, monitor) = (&replica.raft, &replica.monitor);
    let (leader, vote) = raft.leader_and_vote();
    let has_all = {
        let metrics = raft.data_metrics();
        let metrics = metrics.borrow_watched();
        let all = Some(request.last_log.into());
        metrics.last_log == all && metrics.last_applied == all
    };
    let lives =
        leader.is_some_and(|leader| leader != monitor.node && monitor.status(leader).is_alive());
    if vote == request.vote.into() && lives && has_all {
        replica.quiesce_state.quiesce_follower(vote.leader_id.term);
        PeerResponse::Quiesced
    } else {
        PeerResponse::StaysAwake
    }
}
