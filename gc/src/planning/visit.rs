//! Decides which parts of a shard a pass has to visit.
//!
//! Reading a shard's counters costs one small query. They say whether further ones are needed.

use std::collections::BTreeMap;

use eggs_proto::shard::{ChangeCounts, Usage};
use eggs_proto::{BlockId, FileTime, InodeId, Time};

use super::{CrowdingCursor, ExpiryIndex, SnapshotMemory};

/// The collector logs the steady time of a shard with deadlines if it lags by more milliseconds.
const UNLOGGED_MS_MAX: u64 = 300_000;

/// The state of a shard after the last pass.
#[derive(Clone, Debug, Default)]
pub struct ShardMemory {
    /// The shard's last change before the visit.
    pub changed: Option<FileTime>,
    /// Its last known counts, even if another collector works on it.
    pub counts: ChangeCounts,
    /// When the old versions of its directories expire.
    pub expiries: ExpiryIndex,
    /// The directories with many old versions whose policy counts them.
    pub crowding: BTreeMap<InodeId, CrowdingCursor>,
    /// Deadline of the next transient file.
    pub next_transient: Option<Time>,
    /// Whether the last visit left work that needs no further change of the shard.
    pub unfinished: bool,
    /// Last garbage block that was tried.
    pub garbage_after: Option<BlockId>,
    /// Its catalogs, and its parts of snapshots.
    pub snapshots: SnapshotMemory,
}

/// The parts of a shard that a pass visits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VisitScope {
    pub transients: bool,
    pub garbage: bool,
}

impl ShardMemory {
    /// Returns true if the shard has changed since the last visit.
    pub fn is_outdated(&self, usage: &Usage) -> bool {
        self.changed != Some(usage.changed)
    }

    /// Decides which parts to visit, besides the old versions.
    pub fn wanted_scope(&self, usage: &Usage) -> VisitScope {
        let fresh = self.is_outdated(usage) || self.unfinished;
        let is_due = self.next_transient.is_some_and(|time| usage.now >= time);
        VisitScope {
            transients: usage.transients > 0 && (fresh || is_due),
            garbage: usage.garbage_blocks > 0,
        }
    }

    /// Returns true if the shard should log the steady time that its leader has counted: an old
    /// version is due by that time, or a change of the leader would postpone a deadline by too
    /// much.
    pub fn should_log_time(&self, usage: &Usage) -> bool {
        let is_due = |due: Time| usage.logged < due && due <= usage.now;
        let is_waiting = self.next_due().is_some() || !self.snapshots.schedules.is_empty();
        self.expiries.next_due().is_some_and(is_due)
            || (is_waiting && usage.now.ms_since(usage.logged) > UNLOGGED_MS_MAX)
    }

    pub fn next_due(&self) -> Option<Time> {
        let of_files = super::versions::earliest(self.next_transient, self.expiries.next_due());
        super::versions::earliest(of_files, self.snapshots.next_deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transient_files_are_visited_after_a_change_a_failure_or_their_deadline() {
        let quiet = Usage {
            transients: 1,
            now: Time(1_000),
            changed: FileTime(7),
            ..Usage::default()
        };
        let visits = |changed, next_transient, unfinished| {
            let memory = ShardMemory {
                changed: Some(FileTime(changed)),
                next_transient: Some(Time(next_transient)),
                unfinished,
                ..ShardMemory::default()
            };
            memory.wanted_scope(&quiet).transients
        };
        assert!(!visits(7, 1_001, false));
        assert!(visits(6, 1_001, false));
        assert!(visits(7, 1_000, false));
        assert!(visits(7, 1_001, true));
    }
}
