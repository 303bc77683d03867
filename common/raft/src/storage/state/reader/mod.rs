//! Reads a consistent snapshot of one group.
//!
//! A RocksDB snapshot takes the store's lock twice, and a lookup costs some microseconds. Most
//! reads want rows that are cached. So a reader begins with the cached data, under the group's
//! lock. At the first row that is not cached, it takes a snapshot, releases the lock, and continues
//! with the snapshot (ADR 41).
//!
//! **Invariant:** all rows that a reader returns belong to the same moment. Without a snapshot it
//! holds the lock, so the rows cannot change. With a snapshot, it uses and fills the cache only if
//! the group has not changed since.
//! **Invariant:** a task has at most one reader per group without a snapshot. A second one would
//! deadlock.

use std::cell::{OnceCell, RefCell};

use eggs_machine::{Fault, Scan, StoreRead, Table, Visit};
use eggs_proto::GroupId;
use parking_lot::MutexGuard;

use super::group_cache::{GroupCache, GroupSlot};
use super::{GroupView, StateDb};

/// A snapshot of one group, taken at the first read or earlier.
pub(crate) struct GroupReader<'a> {
    state: &'a StateDb,
    group: GroupId,
    slot: &'a GroupSlot,
    /// Held from the first read until the reader has a snapshot.
    lock: RefCell<Option<MutexGuard<'a, GroupCache>>>,
    snapshot: OnceCell<ReaderSnapshot<'a>>,
}

struct ReaderSnapshot<'a> {
    view: GroupView<'a>,
    /// The group's number of changes at the snapshot.
    changes: u64,
}

impl<'a> GroupReader<'a> {
    pub(crate) const fn new(state: &'a StateDb, group: GroupId, slot: &'a GroupSlot) -> Self {
        Self {
            state,
            group,
            slot,
            lock: RefCell::new(None),
            snapshot: OnceCell::new(),
        }
    }

    /// A reader, if the group is known to be complete and to have applied the entry `index`.
    pub(crate) fn at_index(
        state: &'a StateDb,
        group: GroupId,
        slot: &'a GroupSlot,
        index: u64,
    ) -> Option<Self> {
        let reader = Self::new(state, group, slot);
        let recent = reader.begin_read();
        let has_applied = recent
            .applied_index
            .is_some_and(|applied_index| applied_index >= index);
        *reader.lock.borrow_mut() = has_applied.then_some(recent);
        has_applied.then_some(reader)
    }

    /// The cached value of a row; `None` if the store must be read.
    fn cached_value(&self, table: Table, key: &[u8]) -> Option<Option<Vec<u8>>> {
        match self.snapshot.get() {
            None => {
                let mut lock = self.lock.borrow_mut();
                lock.get_or_insert_with(|| self.begin_read())
                    .get(table, key)
            }
            Some(snapshot) => {
                let mut recent = self.slot.lock();
                if recent.changes == snapshot.changes {
                    recent.rows.get(table, key)
                } else {
                    None
                }
            }
        }
    }

    fn begin_read(&self) -> MutexGuard<'a, GroupCache> {
        let mut recent = self.slot.lock();
        recent.counts.read += 1;
        recent
    }

    fn snapshot(&self) -> &ReaderSnapshot<'a> {
        self.snapshot.get_or_init(|| {
            let recent = self.lock.take().unwrap_or_else(|| self.begin_read());
            ReaderSnapshot {
                view: GroupView::capture_locked(self.state, self.group, &recent),
                changes: recent.changes,
            }
        })
    }
}

impl StoreRead for GroupReader<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        if let Some(known) = self.cached_value(table, key) {
            return Ok(known);
        }
        let snapshot = self.snapshot();
        let value = snapshot.view.get(table, key)?;
        let mut recent = self.slot.lock();
        if recent.changes == snapshot.changes {
            recent.rows.offer_row(table, key, value.as_deref());
        }
        Ok(value)
    }

    fn get_many(&self, table: Table, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        let view = &self.snapshot().view;
        self.slot.lock().counts.read += keys.len() as u64;
        view.get_many(table, keys)
    }

    fn scan(&self, scan: Scan<'_>, visit: &mut Visit<'_>) -> Result<(), Fault> {
        self.snapshot().view.scan(scan, visit)
    }
}

#[cfg(test)]
#[cfg(not(feature = "sim"))]
mod reach_tests;
#[cfg(test)]
#[cfg(not(feature = "sim"))]
mod tests;
