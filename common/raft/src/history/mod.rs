//! Recognizes a store that was reset to an older copy, and a group that has lost entries by it
//! (ADR 73).
//!
//! Raft assumes that a disk forgets nothing. A host that is reset to a snapshot breaks this, and
//! its store cannot tell. But its peers can: each frame carries a [`stamp`] with the last position
//! that its sender has seen of the receiver's store. The [`witness`] of the receiver looks that
//! position up in the [`runs`] of its store, before any replica sees the frame.
//!
//! The reset host and a stale peer may elect a leader while all witnesses are away. So a follower
//! checks that each new leader has its committed entries. If not, the group has a [`fork`]. For
//! entries that it has purged, the leader shows the [`terms`] of its log.
//!
//! **Invariant:** a process tells others only positions that it has synced. So no crash makes it
//! look like a reset host.
//! **Invariant:** a forked replica changes neither its log nor its state.

pub(crate) mod fork;
pub(crate) mod fork_guard;
pub(crate) mod runs;
pub(crate) mod stamp;
pub(crate) mod terms;
pub(crate) mod witness;

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

use eggs_proto::NodeId;
use openraft::async_runtime::WatchReceiver;

use crate::node::NodeInner;
use crate::node::scan_throttle::ScanRounds;

/// Interval at which the positions of peers are stored.
const ROUND: Duration = Duration::from_millis(100);
/// Every tenth round stores the commit indexes, too.
const COMMITS_EVERY: u32 = 10;

/// Stores what this process has seen, without a sync of its own, until the node is dropped.
pub(crate) async fn persist_positions(node: Weak<NodeInner>) {
    let mut rounds = tokio::time::interval(ROUND);
    rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let (mut alive, mut scans) = (BTreeSet::new(), ScanRounds::default());
    for round in (0..COMMITS_EVERY).cycle() {
        rounds.tick().await;
        let Some(node) = node.upgrade() else {
            return;
        };
        let before = std::mem::replace(&mut alive, live_peers(&node));
        // A host that is reset with its memory does not start again. Before it can do harm, it
        // loses the peers that know better. So that loss begins a run, as a start does.
        if !before.is_subset(&alive) {
            node.log.witness.end_run();
        }
        node.log.store_seen_positions();
        if round > 0 {
            continue;
        }
        let covers = scans.begin_scan(&node);
        for group in node.groups.iter().filter(|group| covers(group)) {
            let metrics = group.replica.raft.metrics();
            let committed = metrics.borrow_watched().local_committed;
            group.replica.log.note_committed(committed);
        }
    }
}

fn live_peers(node: &NodeInner) -> BTreeSet<NodeId> {
    let detector = node.monitor.detector();
    let peers = detector.watched_peers();
    peers
        .filter(|peer| detector.status(*peer).is_alive())
        .collect()
}
