//! The net effect of a set of writes.

use std::collections::BTreeMap;
use std::ops::Bound;

use crate::key_range::KeyRange;
use crate::{Row, Table};

/// A changed key with its new value; `None` if deleted.
pub(crate) type ChangedRow<'a> = (&'a [u8], Option<&'a [u8]>);

/// The net effect of a set of writes. Key ranges are dropped first, then single keys get their last
/// value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    pub(crate) dropped: Vec<KeyRange>,
    /// One map for all tables, because most changes touch few rows in many tables.
    pub(crate) rows: BTreeMap<Row, Option<Vec<u8>>>,
}

impl Changes {
    /// Sets or deletes a key.
    pub fn set(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        let value = value.map(<[u8]>::to_vec);
        self.rows.insert(Row::new(table, key), value);
    }

    /// Deletes the keys of a table from `from` until before `until`, or to the end of the table.
    pub fn drop_span(&mut self, table: Table, from: &[u8], until: Option<&[u8]>) {
        if until.is_none_or(|until| from < until) {
            self.drop_rows(KeyRange::new(table, from, until));
        }
    }

    fn drop_rows(&mut self, span: KeyRange) {
        self.rows.retain(|row, _| !span.contains(row));
        self.dropped.push(span);
    }

    /// Adds later changes, which take precedence.
    pub fn merge(&mut self, later: Self) {
        if self.is_empty() {
            *self = later;
            return;
        }
        later
            .dropped
            .into_iter()
            .for_each(|span| self.drop_rows(span));
        self.rows.extend(later.rows);
    }

    /// The dropped key ranges: table, first key, and the key before which the range ends. `None` is
    /// the end of the table.
    pub fn dropped_spans(&self) -> impl Iterator<Item = (Table, &[u8], Option<&[u8]>)> {
        self.dropped.iter().map(KeyRange::keys)
    }

    /// All rows that are set or deleted one by one, in order of table and key.
    pub fn iter(&self) -> impl Iterator<Item = (Table, &[u8], Option<&[u8]>)> {
        let rows = self.rows.iter();
        rows.map(|(row, value)| (row.table(), row.key(), value.as_deref()))
    }

    /// Number of rows that are set or deleted one by one.
    pub fn rows(&self) -> usize {
        self.rows.len()
    }

    /// Returns true if there is no change.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.dropped.is_empty()
    }

    /// The new value of a changed row; the inner `None` means that it was deleted.
    pub fn get(&self, table: Table, key: &[u8]) -> Option<Option<&[u8]>> {
        let row = Row::new(table, key);
        match self.rows.get(&row) {
            Some(value) => Some(value.as_deref()),
            None => self.is_dropped(&row).then_some(None),
        }
    }

    /// Returns true if a dropped range contains the row.
    pub(crate) fn is_dropped(&self, row: &Row) -> bool {
        self.dropped.iter().any(|span| span.contains(row))
    }

    /// Changes in a table from `from` until before `until`, or to the end of the table.
    pub(crate) fn range(
        &self,
        table: Table,
        from: &[u8],
        until: Option<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = ChangedRow<'_>> {
        let KeyRange { from, until } = KeyRange::new(table, from, until);
        let until = until.map_or(Bound::Unbounded, Bound::Excluded);
        let from = Bound::Included(from);
        let rows = self.rows.range((from, until));
        rows.map(|(row, value)| (row.key(), value.as_deref()))
    }
}
