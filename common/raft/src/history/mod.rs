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

use std::sync::Weak;
use std::time::Duration;

use eggs_rpc::next_tick;
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use crate::node::NodeInner;
use crate::node::scan_throttle::ScanRounds;

/// Interval at which the positions of peers are stored while they change, and otherwise.
const ROUND: Duration = Duration::from_millis(100);
const IDLE_ROUND: Duration = Duration::from_millis(250);
/// The first round after this time stores the commit indexes, too.
const COMMITS_EVERY: Duration = Duration::from_millis(900);

/// Stores what this process has seen, without a sync of its own, until the node is dropped.
pub(crate) async fn persist_positions(node: Weak<NodeInner>) {
    let (mut period, mut commits_due) = (ROUND, Instant::now());
    let mut scans = ScanRounds::default();
    loop {
        next_tick(period).await;
        let Some(node) = node.upgrade() else {
            return;
        };
        period = if node.log.store_seen_positions() {
            ROUND
        } else {
            IDLE_ROUND
        };
        if Instant::now() < commits_due {
            continue;
        }
        commits_due = Instant::now() + COMMITS_EVERY;
        let covers = scans.begin_scan(&node);
        for group in node.groups.iter().filter(|group| covers(group)) {
            let metrics = group.replica.raft.metrics();
            let committed = metrics.borrow_watched().local_committed;
            group.replica.log.note_committed(committed);
        }
    }
}
