//! In-memory data of a group: the write buffer and cached rows.
//!
//! **Invariant:** each change of a group's rows holds the group's lock. This covers entries
//! ([`GroupSlot::add_changes`]), writes of the buffer ([`super::StateDb::write_pending`]), and
//! system entries and checkpoints ([`super::StateDb::write_around`]).

use std::sync::Arc;

use eggs_machine::{Changes, Table};
use eggs_proto::changed_rows::ChangedRows;
use parking_lot::{Mutex, MutexGuard};

use super::change_marks::ChangeMarks;
use super::row_cache::RowCache;
use super::write_buffer::WriteBuffer;
use crate::types::LogId;

/// Rows changed and read since the process started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RowCounts {
    /// Rows set or deleted by entries.
    pub(super) changed: u64,
    /// Rows requested. Of a reader's single rows only the first counts, because most are cached.
    pub(super) read: u64,
}

impl RowCounts {
    pub(super) const fn plus(self, other: Self) -> Self {
        Self {
            changed: self.changed.saturating_add(other.changed),
            read: self.read.saturating_add(other.read),
        }
    }

    /// The difference to an earlier count.
    pub(super) const fn since(self, before: Self) -> Self {
        Self {
            changed: self.changed.saturating_sub(before.changed),
            read: self.read.saturating_sub(before.read),
        }
    }
}

/// In-memory data of a group.
#[derive(Default)]
pub(super) struct GroupCache {
    /// Readers keep a reference to the buffer of their snapshot.
    pub(super) pending: Arc<WriteBuffer>,
    pub(super) rows: RowCache,
    pub(super) changes: u64,
    /// Index of the last applied entry, if known. The state is complete then.
    pub(super) applied_index: Option<u64>,
    /// Rows changed and read in this group.
    pub(super) counts: RowCounts,
    pub(super) marks: ChangeMarks,
}

impl GroupCache {
    /// The value of a row, or that it does not exist; `None` if the store must be read.
    pub(super) fn get(&mut self, table: Table, key: &[u8]) -> Option<Option<Vec<u8>>> {
        let kept = self.rows.get(table, key);
        kept.or_else(|| {
            let pending = self.pending.changes.get(table, key)?;
            Some(pending.map(<[u8]>::to_vec))
        })
    }

    /// Call it when a change does not come from an entry's commands.
    pub(super) fn invalidate(&mut self) {
        self.rows.forget();
        self.changes += 1;
        self.applied_index = None;
    }
}

/// The lock of a group's in-memory data.
#[derive(Default)]
pub(crate) struct GroupSlot(Mutex<GroupCache>);

impl GroupSlot {
    pub(super) fn lock(&self) -> MutexGuard<'_, GroupCache> {
        self.0.lock()
    }

    /// Index of the last applied entry, if known.
    pub(crate) fn applied_index(&self) -> Option<u64> {
        self.lock().applied_index
    }

    /// Notes from now on which rows change.
    pub(crate) fn add_mark(&self, mark: u64) {
        self.lock().marks.add_mark(mark);
    }

    /// The rows that have changed since a mark, if it still exists.
    pub(crate) fn changes_since(&self, mark: u64) -> Option<ChangedRows> {
        self.lock().marks.changes_since(mark)
    }

    /// Adds the changes of one entry. Returns true if the write buffer is full.
    pub(super) fn add_changes(&self, changes: Changes, applied: LogId) -> bool {
        let mut recent = self.lock();
        recent.rows.update(&changes);
        recent.marks.note_changes(&changes);
        recent.changes += 1;
        recent.counts.changed += changes.rows() as u64;
        recent.applied_index = Some(applied.index());
        Arc::make_mut(&mut recent.pending).add_changes(changes, applied)
    }
}
