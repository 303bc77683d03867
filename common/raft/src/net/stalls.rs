//! Remembers the followers that answer heartbeats, but take no entries.
//!
//! A follower answers a heartbeat without waiting for its disk. So heartbeats do not reveal a disk
//! that hangs, nor a link that loses only large packets. The leader must not count on such a
//! follower for a majority, nor hand over to it.

use std::collections::BTreeMap;

use eggs_proto::NodeId;
use parking_lot::Mutex;

use crate::types::LogId;

/// For each follower of one group, the first entry of the last request that timed out.
#[derive(Debug, Default)]
pub(crate) struct Stalls(Mutex<BTreeMap<NodeId, LogId>>);

impl Stalls {
    /// The follower has not acknowledged the entries from `first` on in time.
    pub(super) fn record_timeout(&self, follower: NodeId, first: LogId) {
        self.0.lock().insert(follower, first);
    }

    /// True until the follower has that entry or a later one, also by a checkpoint or in a later
    /// term. `matched` is the last entry that it has acknowledged.
    pub(crate) fn is_stalled(&self, follower: NodeId, matched: Option<&LogId>) -> bool {
        self.0.lock().get(&follower) > matched
    }
}
