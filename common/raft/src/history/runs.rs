//! The past of a log store, as runs of batches. Pure.
//!
//! The number of a batch alone does not prove that a store has it: after a reset, the store counts
//! the same numbers again. So each run has a random name, much as a timeline in
//! [PostgreSQL](https://www.postgresql.org/docs/current/continuous-archiving.html).

use eggs_proto::replicas::StorePosition;
use serde::{Deserialize, Serialize};

/// Most runs that a store remembers.
const RUNS_MAX: usize = 1024;

/// Batches that one process has written in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct BatchRun {
    id: u64,
    /// Number of the last batch before it.
    after: u64,
}

/// The newest runs of a store, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoreRuns(Vec<BatchRun>);

impl StoreRuns {
    /// Begins a run after the batch `after`.
    pub(crate) fn begin_run(&mut self, id: u64, after: u64) {
        if self.0.len() >= RUNS_MAX {
            self.0.remove(0);
        }
        self.0.push(BatchRun { id, after });
    }

    pub(crate) fn position(&self, batch: u64) -> Option<StorePosition> {
        let run = self.0.last()?.id;
        Some(StorePosition { run, batch })
    }

    /// True if a store with these runs, whose last batch is `last`, has been at this position.
    pub(crate) fn contains(&self, last: u64, position: StorePosition) -> bool {
        match self.0.iter().rposition(|run| run.id == position.run) {
            Some(at) => position.batch <= self.0.get(at + 1).map_or(last, |next| next.after),
            // The run may be older than all that the store remembers.
            None => {
                let oldest = self.0.first().filter(|_| self.0.len() >= RUNS_MAX);
                oldest.is_some_and(|oldest| position.batch <= oldest.after)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(run: u64, batch: u64) -> StorePosition {
        StorePosition { run, batch }
    }

    #[test]
    fn reset_is_detected_at_any_later_batch_count() {
        let mut runs = StoreRuns::default();
        assert!(!runs.contains(0, at(7, 1)));
        runs.begin_run(7, 0);
        assert!(runs.contains(100, at(7, 100)) && !runs.contains(100, at(7, 101)));
        // The copy was taken after batch 100, and the original went on to run 8.
        runs.begin_run(9, 100);
        assert!(runs.contains(5000, at(7, 100)) && runs.contains(5000, at(9, 5000)));
        assert!(!runs.contains(5000, at(7, 101)) && !runs.contains(5000, at(8, 150)));
    }

    #[test]
    fn a_forgotten_run_is_no_reset() {
        let mut runs = StoreRuns::default();
        (0..2000).for_each(|run| runs.begin_run(run, run * 10));
        assert_eq!(runs.0.len(), RUNS_MAX);
        assert!(runs.contains(20_000, at(3, 35)));
        assert!(!runs.contains(20_000, at(9999, 19_000)));
    }
}
