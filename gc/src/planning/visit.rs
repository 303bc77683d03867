//! Decides which parts of a shard a pass has to visit.
//!
//! Reading a shard's counters costs one small query. Walking its directories costs a query for each
//! one that has snapshots.

use eggs_proto::shard::Usage;
use eggs_proto::{BlockId, FileTime, Time};

/// Longest time between walks through a shard's directories, in milliseconds.
const WALK_MS_MAX: u64 = 300_000;
/// A walk logs the steady time of a shard with deadlines if it lags by more milliseconds than this.
const UNLOGGED_MS_MAX: u64 = 60_000;

/// The state of a shard after the last pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardMemory {
    /// The shard's last change before the visit.
    pub changed: Option<FileTime>,
    /// Time of the last complete walk through its directories.
    pub walked: Option<Time>,
    /// Whether it had snapshots.
    pub has_snapshots: bool,
    /// Deadline of the next transient file.
    pub next_transient: Option<Time>,
    /// When the next snapshot becomes due, by the policies of that time.
    pub next_snapshot: Option<Time>,
    /// Whether the last visit left work that needs no further change of the shard.
    pub unfinished: bool,
    /// Last garbage block that was tried.
    pub garbage_after: Option<BlockId>,
}

/// The parts of a shard that a pass visits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VisitScope {
    /// Transient files.
    pub transients: bool,
    /// Directories and their snapshots.
    pub snapshots: bool,
    /// Garbage.
    pub garbage: bool,
}

impl ShardMemory {
    /// Returns true if the shard has changed since the last visit.
    pub fn is_outdated(&self, usage: &Usage) -> bool {
        self.changed != Some(usage.changed)
    }

    /// Decides which parts to visit. A change of any other shard (`cluster_changed`) may matter: it
    /// may have changed an inherited policy, or emptied a directory with a snapshot here.
    pub fn wanted(&self, usage: &Usage, cluster_changed: bool) -> VisitScope {
        let fresh = self.is_outdated(usage) || self.unfinished;
        let reached = |time: Option<Time>| time.is_some_and(|time| usage.now >= time);
        let old = self
            .walked
            .is_none_or(|walked| usage.now.ms_since(walked) > WALK_MS_MAX);
        VisitScope {
            transients: usage.transients > 0 && (fresh || reached(self.next_transient)),
            snapshots: usage.directories > 0
                && (fresh
                    || old
                    || reached(self.next_snapshot)
                    || (self.has_snapshots && cluster_changed)),
            garbage: usage.garbage_blocks > 0,
        }
    }

    /// Returns true if the shard should log the steady time that its leader has counted: a snapshot
    /// is due by that time, or a change of the leader would postpone a deadline by too much.
    pub fn wants_time_logged(&self, usage: &Usage) -> bool {
        let is_due = |due: Time| usage.logged < due && due <= usage.now;
        self.next_snapshot.is_some_and(is_due)
            || (self.next_due().is_some() && usage.now.ms_since(usage.logged) > UNLOGGED_MS_MAX)
    }

    /// The next deadline on this shard.
    pub fn next_due(&self) -> Option<Time> {
        super::snapshots::earliest(self.next_transient, self.next_snapshot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUIET: Usage = Usage {
        files: 5,
        directories: 3,
        transients: 1,
        bytes: 0,
        physical_bytes: 0,
        garbage_blocks: 0,
        now: Time(1_000),
        logged: Time(1_000),
        changed: FileTime(7),
    };

    fn known() -> ShardMemory {
        ShardMemory {
            changed: Some(FileTime(7)),
            walked: Some(Time(900)),
            has_snapshots: true,
            ..ShardMemory::default()
        }
    }

    fn wanted(memory: &ShardMemory, usage: &Usage, cluster_changed: bool) -> [bool; 3] {
        let wanted = memory.wanted(usage, cluster_changed);
        [wanted.transients, wanted.snapshots, wanted.garbage]
    }

    #[test]
    fn a_quiet_shard_costs_nothing_more() {
        assert_eq!(wanted(&known(), &QUIET, false), [false; 3]);
    }

    #[test]
    fn a_new_or_changed_shard_is_looked_at() {
        assert_eq!(
            wanted(&ShardMemory::default(), &QUIET, false),
            [true, true, false]
        );
        let changed = Usage {
            changed: FileTime(8),
            garbage_blocks: 2,
            ..QUIET
        };
        assert_eq!(wanted(&known(), &changed, true), [true; 3]);
    }

    #[test]
    fn deadlines_are_kept() {
        let memory = ShardMemory {
            next_transient: Some(Time(1_000)),
            next_snapshot: Some(Time(1_001)),
            ..known()
        };
        assert_eq!(wanted(&memory, &QUIET, false), [true, false, false]);
        let later = Usage {
            now: Time(1_001),
            ..QUIET
        };
        assert_eq!(wanted(&memory, &later, false), [true, true, false]);
        assert_eq!(memory.next_due(), Some(Time(1_000)));
    }

    #[test]
    fn a_change_elsewhere_matters_only_with_snapshots() {
        assert_eq!(wanted(&known(), &QUIET, true), [false, true, false]);
        let without = ShardMemory {
            has_snapshots: false,
            ..known()
        };
        assert_eq!(wanted(&without, &QUIET, true), [false; 3]);
    }

    #[test]
    fn leftovers_and_old_walks_are_looked_at_again() {
        let unfinished = ShardMemory {
            unfinished: true,
            ..known()
        };
        assert_eq!(wanted(&unfinished, &QUIET, false), [true, true, false]);
        let later = Usage {
            now: Time(1_000 + WALK_MS_MAX),
            ..QUIET
        };
        assert_eq!(wanted(&known(), &later, false), [false, true, false]);
    }
}
