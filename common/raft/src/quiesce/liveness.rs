//! Probes peers, and handles their answers.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::{GroupId, NodeId};
use eggs_rpc::next_tick;
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use super::failure_detector::BACKOFF_MAX;
use super::peer_monitor::{PROBE_PERIOD, PROBE_PERIOD_IN_DOUBT, PeerMonitor};
use crate::TransportError;
use crate::group::Group;
use crate::net::{PROBE_GROUP, PeerRequest, PeerResponse, ProbeRequest, ProbeResponse, wire};
use crate::node::NodeInner;
use crate::node::scan_throttle::ScanRounds;

/// One probe in this time lists the groups that are quiesced under the peer. The peer disputes
/// wrong entries.
const CLAIM_EVERY: Duration = Duration::from_secs(1);
/// Delay before the next probe after a failed connection.
const RETRY_DELAY: Duration = Duration::from_millis(15);

/// Probes all members of this node's groups until the node is dropped.
pub(crate) async fn probe_peers(node: Weak<NodeInner>) {
    let (mut claim_at, mut scans) = (Instant::now(), ScanRounds::default());
    loop {
        let Some(node) = node.upgrade() else {
            return;
        };
        let now = Instant::now();
        let is_claiming = now >= claim_at;
        if is_claiming {
            claim_at = now + CLAIM_EVERY - PROBE_PERIOD / 2; // ticks do not come exactly on time
        }
        let may_differ = is_claiming && node.groups.iter().any(scans.begin_scan(&node));
        let members = may_differ.then(|| all_members(&node));
        let (peers, are_all_alive): (Vec<NodeId>, _) = {
            let mut detector = node.monitor.detector();
            detector.advance_clock(now);
            if let Some(members) = members {
                detector.watch_peers(members.into_iter());
            }
            (detector.watched_peers().collect(), detector.are_all_alive())
        };
        for peer in peers {
            let claims = if is_claiming {
                quiesce_claims(&node, peer)
            } else {
                Vec::new()
            };
            let monitor = Arc::clone(&node.monitor);
            tokio::spawn(probe_peer(monitor, Arc::downgrade(&node), peer, claims));
        }
        let period = if are_all_alive {
            PROBE_PERIOD
        } else {
            PROBE_PERIOD_IN_DOUBT
        };
        let monitor = Arc::clone(&node.monitor);
        drop(node);
        tokio::select! {
            () = next_tick(period) => {}
            () = monitor.doubt.notified() => tokio::time::sleep(RETRY_DELAY).await,
        }
        monitor.news.notify_one();
    }
}

fn all_members(node: &NodeInner) -> std::collections::BTreeSet<NodeId> {
    let mut all = std::collections::BTreeSet::new();
    for group in &node.groups {
        let metrics = group.replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.membership_config.membership();
        all.extend(members.nodes().filter_map(|(id, _)| NodeId::from_u64(*id)));
    }
    all.remove(&node.node);
    all
}

/// The local groups that are quiesced under a peer, with their terms.
fn quiesce_claims(node: &NodeInner, peer: NodeId) -> Vec<(u16, u64)> {
    let resting = |group: &Group| {
        let (quiesced_in, _) = group.replica.quiesce_state.follower_state();
        let term = quiesced_in?;
        (group.leader() == Some(peer)).then_some((group.id().0, term))
    };
    node.groups.iter().filter_map(resting).collect()
}

/// Sends one probe and handles the answer. It does not hold the node, because a silent peer delays
/// the answer.
async fn probe_peer(
    monitor: Arc<PeerMonitor>,
    node: Weak<NodeInner>,
    peer: NodeId,
    claims: Vec<(u16, u64)>,
) {
    let asked = monitor.detector().now();
    let quiesced = claims.clone();
    let request = PeerRequest::Probe(ProbeRequest { quiesced }).encode();
    // The probe has its own frame, so that slow requests of groups do not delay it.
    let body = wire::encode_requests(peer, [(PROBE_GROUP, &request)].into_iter());
    // Late answers count, too: they tell the detector to wait longer.
    let timeout = monitor.timing.peer_silence() * BACKOFF_MAX;
    let sent = monitor
        .transport
        .send(peer, body, Bytes::new(), timeout)
        .await;
    match sent {
        Ok((body, _)) => {
            let answer = wire::decode_answers(&body).ok().and_then(|mut a| a.pop());
            if let Some(PeerResponse::Probe(answer)) = answer
                && let Some(node) = node.upgrade()
            {
                handle_answer(&node, peer, asked, &claims, &answer);
            }
        }
        Err(TransportError::Unreachable(..)) => {
            let suspected = {
                let mut detector = monitor.detector();
                detector.record_failure(peer);
                !detector.status(peer).is_alive()
            };
            if suspected {
                monitor.news.notify_one();
            } else {
                monitor.doubt.notify_one();
            }
        }
        Err(TransportError::Timeout(_)) => {}
    }
}

fn handle_answer(
    node: &NodeInner,
    peer: NodeId,
    asked: Duration,
    claims: &[(u16, u64)],
    answer: &ProbeResponse,
) {
    node.monitor
        .detector()
        .record_answer(peer, asked, answer.incarnation);
    node.peer_channels.channel_to(peer).note_answer();
    node.space.record_peer(peer, answer.space, Instant::now());
    for (group, term) in claims {
        if answer.disputed.contains(group)
            && let Some(group) = node.find_group(GroupId(*group))
        {
            tracing::debug!(group = %group.id(), %peer, "the leader disputes that the group is quiesced");
            group.replica.quiesce_state.record_dispute(*term);
        }
    }
}
