//! Scans with visitors that may fail.

use std::ops::ControlFlow;

use eggs_machine::{Fault, Scan, ScanDirection, StoreRead, Table};

/// A range of keys: `from <= key < until`.
pub(crate) struct KeyRange {
    pub(crate) table: Table,
    pub(crate) from: Vec<u8>,
    pub(crate) until: Option<Vec<u8>>,
    pub(crate) direction: ScanDirection,
}

impl KeyRange {
    /// All keys from `from` on that begin with `prefix`, in order.
    pub(crate) fn with_prefix(table: Table, prefix: &[u8], from: Vec<u8>) -> Self {
        Self {
            table,
            from,
            until: crate::keys::after_prefix(prefix),
            direction: ScanDirection::Forward,
        }
    }

    /// All keys that begin with `prefix`.
    pub(crate) fn under(table: Table, prefix: &[u8]) -> Self {
        Self::with_prefix(table, prefix, prefix.to_vec())
    }

    pub(crate) fn all(table: Table) -> Self {
        Self::starting_at(table, Vec::new())
    }

    /// Parses the key and value of the first `limit` rows.
    pub(crate) fn read_rows<T>(
        &self,
        store: &dyn StoreRead,
        limit: usize,
        mut parse: impl FnMut(&[u8], &[u8]) -> Result<T, Fault>,
    ) -> Result<Vec<T>, Fault> {
        let mut rows = Vec::new();
        if limit > 0 {
            visit_range(store, self, |key, value| {
                rows.push(parse(key, value)?);
                Ok::<_, Fault>(match rows.len() < limit {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                })
            })?;
        }
        Ok(rows)
    }

    pub(crate) fn has_rows(&self, store: &dyn StoreRead) -> Result<bool, Fault> {
        Ok(!self.read_rows(store, 1, |_, _| Ok(()))?.is_empty())
    }

    pub(crate) fn starting_at(table: Table, from: Vec<u8>) -> Self {
        Self {
            table,
            from,
            until: None,
            direction: ScanDirection::Forward,
        }
    }
}

/// Passes each entry of a range to the visitor, until it breaks or fails.
pub(crate) fn visit_range<E: From<Fault>>(
    store: &dyn StoreRead,
    range: &KeyRange,
    mut visitor: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, E>,
) -> Result<(), E> {
    let mut failed = None;
    let scan = Scan {
        table: range.table,
        from: &range.from,
        until: range.until.as_deref(),
        direction: range.direction,
    };
    store.scan(scan, &mut |key, value| match visitor(key, value) {
        Ok(flow) => flow,
        Err(error) => {
            failed = Some(error);
            ControlFlow::Break(())
        }
    })?;
    failed.map_or(Ok(()), Err)
}
