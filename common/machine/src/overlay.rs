//! Uncommitted changes on top of a view. Reads see them, and a rollback drops them.

use std::ops::ControlFlow;

use crate::changes::ChangedRow;
use crate::{Changes, Fault, Row, Scan, ScanDirection, Store, StoreRead, Table, Visit};

/// A view together with changes that take precedence.
pub struct Over<'a> {
    base: &'a dyn StoreRead,
    changes: &'a Changes,
}

impl<'a> Over<'a> {
    pub const fn new(base: &'a dyn StoreRead, changes: &'a Changes) -> Self {
        Self { base, changes }
    }
}

impl StoreRead for Over<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        match self.changes.get(table, key) {
            Some(changed) => Ok(changed.map(<[u8]>::to_vec)),
            None => self.base.get(table, key),
        }
    }

    fn get_many(&self, table: Table, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        if self.changes.is_empty() {
            return self.base.get_many(table, keys);
        }
        let is_below = |key: &&Vec<u8>| self.changes.get(table, key).is_none();
        let below: Vec<_> = keys.iter().filter(is_below).cloned().collect();
        let mut below = self.base.get_many(table, &below)?.into_iter();
        let found = keys.iter().map(|key| match self.changes.get(table, key) {
            Some(changed) => changed.map(<[u8]>::to_vec),
            None => below.next().flatten(),
        });
        Ok(found.collect())
    }

    fn scan(&self, scan: Scan<'_>, visit: &mut Visit<'_>) -> Result<(), Fault> {
        if scan.until.is_some_and(|until| until <= scan.from) {
            return Ok(());
        }
        let range = self.changes.range(scan.table, scan.from, scan.until);
        let mut changed: Box<dyn Iterator<Item = ChangedRow<'_>>> = match scan.direction {
            ScanDirection::Forward => Box::new(range),
            ScanDirection::Backward => Box::new(range.rev()),
        };
        let mut next = changed.next();
        let drops = !self.changes.dropped.is_empty();
        if next.is_none() && !drops {
            return self.base.scan(scan, visit);
        }
        let before = |a: &[u8], b: &[u8]| match scan.direction {
            ScanDirection::Forward => a < b,
            ScanDirection::Backward => a > b,
        };
        let mut stopped = false;
        self.base.scan(scan, &mut |key, value| {
            while let Some((changed_key, changed_value)) = next.filter(|(k, _)| !before(key, k)) {
                next = changed.next();
                if let Some(shown) = changed_value
                    && visit(changed_key, shown).is_break()
                {
                    stopped = true;
                    return ControlFlow::Break(());
                }
                if changed_key == key {
                    return ControlFlow::Continue(()); // replaced or deleted by the overlay
                }
            }
            if drops && self.changes.is_dropped(&Row::new(scan.table, key)) {
                return ControlFlow::Continue(());
            }
            let flow = visit(key, value);
            stopped = flow.is_break();
            flow
        })?;
        while let Some((key, value)) = next.filter(|_| !stopped) {
            next = changed.next();
            if let Some(shown) = value {
                stopped = visit(key, shown).is_break();
            }
        }
        Ok(())
    }
}

/// The earlier change of a row: `None` if it had none, `Some(None)` if it was deleted.
type EarlierChange = Option<Option<Vec<u8>>>;

/// A view with uncommitted changes of its own.
pub struct Overlay<'a> {
    base: &'a dyn StoreRead,
    changes: Changes,
    saved: bool,
    /// The earlier change of each row that changed after the savepoint, in order.
    undo: Vec<(Row, EarlierChange)>,
}

impl<'a> Overlay<'a> {
    /// Creates an overlay without changes.
    pub fn new(base: &'a dyn StoreRead) -> Self {
        Self {
            base,
            changes: Changes::default(),
            saved: false,
            undo: Vec::new(),
        }
    }

    /// Returns the changes and drops the view.
    pub fn into_changes(self) -> Changes {
        self.changes
    }

    /// Deletes the keys of a table from `from` until before `until`, or to the end of the table.
    /// Not allowed after a savepoint, because a rollback would not restore them.
    pub fn drop_span(&mut self, table: Table, from: &[u8], until: Option<&[u8]>) {
        self.changes.drop_span(table, from, until);
    }

    /// Sets the savepoint for [`Self::rollback`] and drops an earlier one.
    pub fn set_savepoint(&mut self) {
        self.undo.clear();
        self.saved = true;
    }

    /// Undoes all changes since the savepoint, and removes it. Without a savepoint, nothing
    /// changes.
    pub fn rollback(&mut self) {
        for (row, before) in self.undo.drain(..).rev() {
            match before {
                Some(value) => self.changes.rows.insert(row, value),
                None => self.changes.rows.remove(&row),
            };
        }
        self.saved = false;
    }

    /// Keeps all changes since the savepoint, and removes it.
    pub fn release_savepoint(&mut self) {
        self.undo.clear();
        self.saved = false;
    }

    fn set_row(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        if !self.saved {
            return self.changes.set(table, key, value);
        }
        let row = Row::new(table, key);
        let value = value.map(<[u8]>::to_vec);
        let before = self.changes.rows.insert(row.clone(), value);
        self.undo.push((row, before));
    }

    fn as_view(&self) -> Over<'_> {
        Over::new(self.base, &self.changes)
    }
}

impl StoreRead for Overlay<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.as_view().get(table, key)
    }

    fn get_many(&self, table: Table, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        self.as_view().get_many(table, keys)
    }

    fn scan(&self, scan: Scan<'_>, visit: &mut Visit<'_>) -> Result<(), Fault> {
        self.as_view().scan(scan, visit)
    }
}

impl Store for Overlay<'_> {
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]) {
        self.set_row(table, key, Some(value));
    }

    fn delete(&mut self, table: Table, key: &[u8]) {
        self.set_row(table, key, None);
    }
}
