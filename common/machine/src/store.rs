//! The store of a group's state: ordered tables of bytes.

use std::ops::ControlFlow;

use crate::Fault;

/// A table of a group's state. Its number is part of the on-disk format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Table(pub u8);

/// A table with its name in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableSpec {
    pub table: Table,
    /// The name of its column family, also used in reports.
    pub name: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanDirection {
    /// From the smallest key up.
    Forward,
    /// From the largest key down.
    Backward,
}

/// A range of keys of one table: `from <= key < until`.
#[derive(Clone, Copy, Debug)]
pub struct Scan<'a> {
    pub table: Table,
    /// First key, included.
    pub from: &'a [u8],
    /// End of the range, excluded; `None` for the end of the table.
    pub until: Option<&'a [u8]>,
    pub direction: ScanDirection,
}

impl<'a> Scan<'a> {
    pub const fn forward(table: Table, from: &'a [u8], until: Option<&'a [u8]>) -> Self {
        Self {
            table,
            from,
            until,
            direction: ScanDirection::Forward,
        }
    }
}

/// Receives the key and value of each entry of a scan.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// A consistent view of one group's state.
pub trait StoreRead {
    /// The value under a key.
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, Fault>;

    /// The values of many keys, in the order of the keys. Stores may look them up in one batch.
    fn get_many(&self, table: Table, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        keys.iter().map(|key| self.get(table, key)).collect()
    }

    /// Passes every entry of a range to `visit` until it breaks.
    fn scan(&self, scan: Scan<'_>, visit: &mut Visit<'_>) -> Result<(), Fault>;
}

/// A view with writes. Later reads through the same view see them.
pub trait Store: StoreRead {
    /// Sets the value under a key.
    fn put(&mut self, table: Table, key: &[u8], value: &[u8]);

    /// Removes a key. A missing key is no error.
    fn delete(&mut self, table: Table, key: &[u8]);
}
