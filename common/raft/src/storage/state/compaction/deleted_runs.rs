//! Compacts the ranges in which scans step over many deleted rows (ADR 132).
//!
//! RocksDB marks a deleted row with a tombstone, and drops both in a later compaction. Until then,
//! each scan steps over them. No compaction is due on a quiet server, so an emptied directory would
//! list slowly for ever. A scan that meets a long run reports it here, with the time that it lost.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_machine::Table;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

use super::StateDb;
use crate::storage::blocking::spawn_blocking;
use crate::storage::kv::CompactOptions;

/// A scan reports runs of at least this many deleted rows.
pub(crate) const RUN_ROWS_MIN: u64 = 1000;
/// A range is compacted once scans have lost this much time in it.
const LOST_MIN: Duration = Duration::from_millis(2);
/// Most ranges in memory.
const RANGES_MAX: usize = 256;
/// The pause after a compaction, in multiples of its duration.
const REST_FACTOR: u32 = 20;
/// Each compaction begins with a flush of all tables. Under load, the pause is at least this long.
const REST_WHEN_BUSY: Duration = Duration::from_secs(60);

/// The ranges with runs, by table and first key. Each has its last key, and the time lost in it.
type RunsByStart = BTreeMap<(Table, Vec<u8>), (Vec<u8>, Duration)>;

#[derive(Default)]
pub(crate) struct DeletedRuns(Mutex<RunsByStart>);

impl DeletedRuns {
    /// Notes that a scan has lost time between two keys of the store.
    pub(crate) fn report(&self, table: Table, [from, to]: [Vec<u8>; 2], lost: Duration) {
        let mut ranges = self.0.lock();
        let (last, sum) = ranges.entry((table, from)).or_default();
        (*last, *sum) = (to.max(std::mem::take(last)), *sum + lost);
        if ranges.len() > RANGES_MAX {
            let cheapest = ranges.iter().min_by_key(|(_, (_, lost))| *lost);
            let cheapest = cheapest.map(|(start, _)| start.clone());
            ranges.retain(|start, _| Some(start) != cheapest.as_ref());
        }
    }

    fn take_costliest(&self) -> Option<(Table, [Vec<u8>; 2])> {
        let mut ranges = self.0.lock();
        let (start, (_, lost)) = ranges.iter().max_by_key(|(_, (_, lost))| *lost)?;
        let start = (*lost >= LOST_MIN).then(|| start.clone())?;
        let (to, _) = ranges.remove(&start)?;
        // The compaction drops the runs of the later pages of the same listing, too.
        let (table, from) = start;
        ranges.retain(|(of, first), (last, _)| *of != table || *first < from || *last > to);
        Some((table, [from, to]))
    }
}

/// Compacts one range after the other, with a small part of the time.
#[derive(Default)]
pub(super) struct RunCompactor {
    running: Option<JoinHandle<()>>,
    /// When the last compaction has ended, and how long it took.
    last: Arc<Mutex<Option<(Instant, Duration)>>>,
}

impl RunCompactor {
    pub(super) fn compact_next(&mut self, state: &Arc<StateDb>, is_idle: bool) {
        let rest_min = if is_idle {
            Duration::ZERO
        } else {
            REST_WHEN_BUSY
        };
        let is_resting =
            |(ended, took): (Instant, _)| ended.elapsed() < rest_min.max(took * REST_FACTOR);
        let is_running = self.running.as_ref().is_some_and(|it| !it.is_finished());
        if is_running || self.last.lock().is_some_and(is_resting) {
            return;
        }
        let Some((table, [from, to])) = state.deleted_runs.take_costliest() else {
            return;
        };
        let (state, last) = (Arc::clone(state), Arc::clone(&self.last));
        self.running = Some(spawn_blocking(move || {
            let (began, mut options) = (Instant::now(), CompactOptions::default());
            options.set_exclusive_manual_compaction(false);
            if let Ok(family) = state.family(table) {
                state
                    .db
                    .compact_range_cf_opt(family, Some(&from[..]), Some(&to[..]), &options);
            }
            *last.lock() = Some((Instant::now(), began.elapsed()));
        }));
    }
}
