//! Detects periods of low load, in which a compaction disturbs no client.

use super::super::group_cache::RowCounts;

/// A round with this many changed rows is busy. A few hundred new files change as many.
pub(super) const BUSY_CHANGED: u64 = 5_000;
/// A round with this many row reads is busy, too.
pub(super) const BUSY_READ: u64 = 2_000;
/// The load is low after this many rounds in a row with few changes and few reads.
pub(super) const IDLE_ROUNDS: u32 = 5;
/// After this many rounds in a row with few changes, the load counts as low in spite of many reads,
/// because a compaction makes reads faster.
const IDLE_ROUNDS_DESPITE_READS: u32 = 60;

/// Tells periods of low load from busy ones.
#[derive(Debug, Default)]
pub(super) struct LoadMonitor {
    before: RowCounts,
    /// Number of rounds in a row with few changes.
    rounds_without_changes: u32,
    /// Number of rounds in a row with few changes and few reads.
    rounds_without_load: u32,
}

impl LoadMonitor {
    /// True if the load is low, given the row counts so far. Call it once per round.
    pub(super) fn is_idle(&mut self, counts: RowCounts) -> bool {
        let lately = counts.since(self.before);
        self.before = counts;
        let few_changes = lately.changed < BUSY_CHANGED;
        let count = |rounds: u32, is_so: bool| if is_so { rounds.saturating_add(1) } else { 0 };
        self.rounds_without_changes = count(self.rounds_without_changes, few_changes);
        self.rounds_without_load = count(
            self.rounds_without_load,
            few_changes && lately.read < BUSY_READ,
        );
        self.rounds_without_load >= IDLE_ROUNDS
            || self.rounds_without_changes >= IDLE_ROUNDS_DESPITE_READS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs `count` rounds with this many changes and reads, and returns the result of each.
    fn rounds(load: &mut LoadMonitor, (changed, read): (u64, u64), count: u32) -> Vec<bool> {
        let mut done = load.before;
        let round = |_| {
            done = done.plus(RowCounts { changed, read });
            load.is_idle(done)
        };
        (0..count).map(round).collect()
    }

    #[test]
    fn idle_begins_after_quiet_rounds_and_ends_with_a_busy_one() {
        let load = &mut LoadMonitor::default();
        assert_eq!(rounds(load, (BUSY_CHANGED, 0), 20), [false; 20]);
        assert_eq!(rounds(load, (BUSY_CHANGED - 1, 0), 4), [false; 4]);
        assert_eq!(rounds(load, (BUSY_CHANGED, 0), 1), [false]);
        let idle = [false, false, false, false, true, true];
        assert_eq!(rounds(load, (0, 0), 6), idle);
        assert_eq!(rounds(load, (BUSY_CHANGED, 0), 1), [false]);
        assert_eq!(rounds(load, (0, 0), 4), [false; 4]);
    }

    #[test]
    fn readers_are_waited_for_but_not_for_ever() {
        let load = &mut LoadMonitor::default();
        assert_eq!(rounds(load, (0, BUSY_READ - 1), 4), [false; 4]);
        assert_eq!(rounds(load, (0, BUSY_READ), 1), [false]);
        let idle = [false, false, false, false, true, true];
        assert_eq!(rounds(load, (0, BUSY_READ - 1), 6), idle);
        assert_eq!(rounds(load, (BUSY_CHANGED, BUSY_READ), 1), [false]);
        assert_eq!(rounds(load, (0, BUSY_READ), 59), [false; 59]);
        assert_eq!(rounds(load, (0, BUSY_READ), 2), [true; 2]);
        assert_eq!(rounds(load, (BUSY_CHANGED, 0), 1), [false]);
    }
}
