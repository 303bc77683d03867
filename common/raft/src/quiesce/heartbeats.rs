//! Sends the heartbeats of all active groups that this node leads, and quiesces idle groups.
//!
//! All groups send at the same moment, so that the heartbeats to one peer share a frame. With
//! openraft's own timers, hundreds of groups would send hundreds of frames.
//!
//! Frequent heartbeats only keep the lease. If a group is idle, or if their answers come too late
//! for a lease, they cost processor time for nothing, and so delay the answers of all other groups.
//! Such a group backs off to the rate that keeps its followers from campaigning. A request renews
//! the lease by itself.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use eggs_rpc::next_tick;
use futures::{Stream, StreamExt as _, stream};
use tokio::time::Instant;

use super::agree;
use super::peer_monitor::PROBE_PERIOD;
use crate::Timing;
use crate::node::NodeInner;
use crate::node::scan_throttle::ScanRounds;
use crate::published::PublishedState as _;

/// A follower gets so many heartbeats in the silence that it tolerates, at least.
const HEARTBEATS_PER_SILENCE: u32 = 4;

/// The pause between the heartbeats of one group while they keep no lease.
#[derive(Default)]
struct HeartbeatBackoff {
    /// When the last of them was sent, and the pause after it.
    last: Option<(Instant, Duration)>,
}

impl HeartbeatBackoff {
    /// Returns true if the pause has passed, and then begins one that is twice as long.
    fn take_turn(&mut self, now: Instant, timing: Timing) -> bool {
        let pause = match self.last {
            Some((sent, pause)) if now < sent + pause => return false,
            Some((_, pause)) => (pause * 2).min(timing.group_silence() / HEARTBEATS_PER_SILENCE),
            None => Duration::from_millis(timing.heartbeat_ms) / 2,
        };
        self.last = Some((now, pause));
        true
    }
}

/// Runs until the node is dropped.
pub(crate) async fn send_heartbeats(node: Weak<NodeInner>, timing: Timing) {
    let period = Duration::from_millis(timing.heartbeat_ms);
    let mut tick = std::pin::pin!(next_tick(period));
    let Some(mut changes) = node.upgrade().map(|node| leader_changes(&node)) else {
        return;
    };
    // Positions of the groups that this node leads. Asking all groups in each period costs more.
    let mut led = BTreeMap::new();
    let mut scans = ScanRounds::default();
    loop {
        tokio::select! {
            () = &mut tick => {}
            Some((at, leads)) = changes.next() => {
                if leads { led.insert(at, HeartbeatBackoff::default()) } else { led.remove(&at) };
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
        let pause = if led.keys().any(is_awake) {
            period
        } else {
            PROBE_PERIOD.min(period * 5 / 2)
        };
        tick.set(next_tick(pause));
        let covers = scans.begin_scan(&node);
        let now = Instant::now();
        for (at, backoff) in &mut led {
            let group = &node.groups[*at];
            let (raft, quiesce_state) = (&group.replica.raft, &group.replica.quiesce_state);
            let is_quiesced = quiesce_state.is_quiesced();
            if is_quiesced {
                *backoff = HeartbeatBackoff::default();
            }
            if is_quiesced && !(covers(group) && agree::has_new_entries(group)) {
                continue;
            }
            if !group.is_leader() {
                continue; // it has forked, or has just been deposed
            }
            if quiesce_state.idle_time() < agree::IDLE && raft.is_acked_within(timing.read_lease())
            {
                *backoff = HeartbeatBackoff::default();
            }
            // The read lease is four periods long. This renews it after two and a half periods at
            // the latest.
            if !raft.is_acked_within(period * 3 / 2) && backoff.take_turn(now, timing) {
                // An error means that the group has stopped.
                let _ = raft.trigger().heartbeat().await;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_back_off_to_a_part_of_the_silence_that_followers_tolerate() {
        let (mut backoff, begin) = (HeartbeatBackoff::default(), Instant::now());
        let ticks = (0..3000).step_by(100);
        let is_sent =
            |ms: &u64| backoff.take_turn(begin + Duration::from_millis(*ms), Timing::default());
        let sent = Vec::from_iter(ticks.filter(is_sent));
        assert_eq!(sent, [0, 100, 200, 400, 800, 1500, 2200, 2900]);
    }
}
