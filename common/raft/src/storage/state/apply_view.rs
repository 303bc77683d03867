//! A group's state as its state machine reads it while it applies an entry.

use eggs_machine::{Fault, REPLIES, Scan, StoreRead, Table, Visit};

use super::group_cache::GroupSlot;

/// Reads the newest rows, through the row cache. Only the task that applies entries uses it, so the
/// rows do not change in between.
pub(super) struct ApplyView<'a> {
    base: &'a dyn StoreRead,
    slot: &'a GroupSlot,
}

impl<'a> ApplyView<'a> {
    pub(super) const fn new(base: &'a dyn StoreRead, slot: &'a GroupSlot) -> Self {
        Self { base, slot }
    }
}

impl StoreRead for ApplyView<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        if table == REPLIES {
            return self.base.get(table, key); // each is looked up only once
        }
        if let Some(kept) = self.slot.lock().rows.get(table, key) {
            return Ok(kept);
        }
        let value = self.base.get(table, key)?;
        let mut recent = self.slot.lock();
        recent.rows.offer_row(table, key, value.as_deref());
        Ok(value)
    }

    fn get_many(&self, table: Table, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        self.base.get_many(table, keys)
    }

    fn scan(&self, scan: Scan<'_>, visit: &mut Visit<'_>) -> Result<(), Fault> {
        self.base.scan(scan, visit)
    }
}
