//! Decides when RocksDB compacts the tables of the state.
//!
//! Each flush adds a level 0 file to each column family. RocksDB compacts them into the next level
//! once there are enough files, or 256 MB. Up to 256 MB the next level is the last one, and each
//! compaction rewrites all of it. So compaction is cheaper if more flushes share it, while reads of
//! missing keys are slower with more files.
//!
//! Under load, the tables wait for [`FILES_WHEN_BUSY`] files. While the load is low,
//! [`FILES_WHEN_IDLE`] files are enough. After such a compaction a table waits for
//! [`FILES_WHEN_BUSY`] files again, so that the first flush of the next busy period does not
//! trigger one (ADR 39).

use std::sync::Arc;

use eggs_machine::{Fault, REPLIES, Table};
use tokio::task::JoinHandle;

use super::StateDb;
use super::view::store_fault;
use crate::storage::blocking::spawn_blocking;
use deleted_runs::RunCompactor;
pub(crate) use deleted_runs::{DeletedRuns, RUN_ROWS_MIN};
use load::LoadMonitor;

mod deleted_runs;
mod load;

/// Level 0 files that trigger a compaction under load.
pub(crate) const FILES_WHEN_BUSY: u64 = 12;
/// Level 0 files that trigger a compaction while the load is low.
const FILES_WHEN_IDLE: u64 = 2;

/// Sets RocksDB's compaction triggers for the current load.
#[derive(Default)]
pub(crate) struct CompactionPolicy {
    load: LoadMonitor,
    changing: Option<JoinHandle<()>>,
    runs: RunCompactor,
}

impl CompactionPolicy {
    /// Adjusts the triggers to the load, and drops runs of deleted rows. Call it once per round.
    pub(crate) fn adjust_triggers(&mut self, state: &Arc<StateDb>) {
        let idle = self.load.is_idle(state.row_counts());
        self.runs.compact_next(state, idle);
        if self.changing.as_ref().is_some_and(|it| !it.is_finished()) {
            return;
        }
        let trigger_changes = state.trigger_changes(idle);
        if trigger_changes.is_empty() {
            return;
        }
        let state = Arc::clone(state);
        self.changing = Some(spawn_blocking(move || {
            // The next round tries again. The store itself reports that it cannot be written.
            if let Err(fault) = trigger_changes
                .into_iter()
                .try_for_each(|change| state.apply_change(change))
            {
                tracing::debug!(%fault, idle, "cannot change the compaction trigger");
            }
        }));
    }
}

/// A new compaction trigger for one table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TriggerChange {
    /// Compact at [`FILES_WHEN_IDLE`] files.
    Early(Table),
    /// Compact at [`FILES_WHEN_BUSY`] files.
    Late(Table),
}

impl StateDb {
    /// The tables whose trigger must change.
    fn trigger_changes(&self, idle: bool) -> Vec<TriggerChange> {
        let early = self.compacted_early.lock();
        let change =
            |table| match early.contains(&table) {
                false => (idle && self.has_files_to_compact(table))
                    .then_some(TriggerChange::Early(table)),
                true => (!idle || !self.has_files_to_compact(table))
                    .then_some(TriggerChange::Late(table)),
            };
        self.tables().filter_map(change).collect()
    }

    /// Blocks while RocksDB writes its options file, but not during the compaction.
    fn apply_change(&self, change: TriggerChange) -> Result<(), Fault> {
        match change {
            TriggerChange::Early(table) => {
                // Record it first: RocksDB applies the option even if it cannot write its options
                // file.
                self.compacted_early.lock().insert(table);
                self.set_trigger(table, FILES_WHEN_IDLE)
            }
            TriggerChange::Late(table) => {
                self.set_trigger(table, FILES_WHEN_BUSY)?;
                self.compacted_early.lock().remove(&table);
                Ok(())
            }
        }
    }

    /// Sets the number of level 0 files that triggers a compaction.
    fn set_trigger(&self, table: Table, files: u64) -> Result<(), Fault> {
        let files = files.to_string();
        let options = [("level0_file_num_compaction_trigger", files.as_str())];
        self.db
            .set_options_cf(self.family(table)?, &options)
            .map_err(store_fault)
    }

    /// True if a table has enough files for a compaction at low load. Replies expire before a
    /// compaction pays off.
    fn has_files_to_compact(&self, table: Table) -> bool {
        table != REPLIES && self.level0_files(table) >= FILES_WHEN_IDLE
    }

    /// Number of level 0 files.
    fn level0_files(&self, table: Table) -> u64 {
        let family = self.family(table).ok();
        let files = family.and_then(|family| {
            let files = self
                .db
                .property_int_value_cf(family, "rocksdb.num-files-at-level0");
            files.ok().flatten()
        });
        files.unwrap_or(0)
    }
}

#[cfg(test)]
#[cfg(not(feature = "sim"))]
mod tests;
