//! Sends the heartbeats of all active groups that this node leads, and quiesces idle groups.
//!
//! All groups send at the same moment, so that the heartbeats to one peer share a frame. With
//! openraft's own timers, hundreds of groups would send hundreds of frames.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

use eggs_rpc::next_tick;
use futures::{Stream, StreamExt as _, stream};

use super::agree;
use super::peer_monitor::PROBE_PERIOD;
use crate::node::NodeInner;
use crate::node::scan_throttle::ScanRounds;
use crate::published::PublishedState as _;

/// Runs until the node is dropped.
pub(crate) async fn send_heartbeats(node: Weak<NodeInner>, period: Duration) {
    let mut tick = std::pin::pin!(next_tick(period));
    let Some(mut changes) = node.upgrade().map(|node| leader_changes(&node)) else {
        return;
    };
    // Positions of the groups that this node leads. Asking all groups in each period costs more.
    let mut led = BTreeSet::new();
    let mut scans = ScanRounds::default();
    loop {
        tokio::select! {
            () = &mut tick => {}
            Some((at, leads)) = changes.next() => {
                if leads { led.insert(at) } else { led.remove(&at) };
                if let Some(node) = node.upgrade() {
                    node.groups[at].leads_since(); // the first call of a term notes the time
                }
                continue;
            }
        }
        let Some(node) = node.upgrade() else {
            return;
        };
        // A request that wakes a group renews its lease, so the first heartbeat may come later.
        let is_awake = |at: &usize| !node.groups[*at].replica.quiesce_state.is_quiesced();
        let pause = if led.iter().any(is_awake) {
            period
        } else {
            PROBE_PERIOD.min(period * 5 / 2)
        };
        tick.set(next_tick(pause));
        let covers = scans.begin_scan(&node);
        for group in led.iter().map(|at| &node.groups[*at]) {
            let is_quiesced = group.replica.quiesce_state.is_quiesced();
            if is_quiesced && !(covers(group) && agree::has_new_entries(group)) {
                continue;
            }
            if !group.is_leader() {
                continue; // it has forked, or has just been deposed
            }
            // The read lease is four periods long. This renews it after two and a half periods at
            // the latest.
            if !group.replica.raft.is_acked_within(period * 3 / 2) {
                // An error means that the group has stopped.
                let _ = group.replica.raft.trigger().heartbeat().await;
            }
            agree::quiesce_if_idle(&node, group);
        }
    }
}

/// Yields the position of each group and whether this node leads it, now and after each change.
fn leader_changes(node: &NodeInner) -> impl Stream<Item = (usize, bool)> + Unpin + use<> {
    let own = Some(node.node);
    stream::select_all(node.groups.iter().enumerate().map(|(at, group)| {
        let watch = group.watch_leader();
        let first = stream::iter([watch.last()]);
        let later = stream::unfold(watch, |mut watch| async {
            Some((watch.changed().await?, watch))
        });
        first
            .chain(later)
            .map(move |now| (at, now.leader == own))
            .boxed()
    }))
}
