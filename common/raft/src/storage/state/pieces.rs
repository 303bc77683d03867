//! Splits a group's state into pieces by content (content-defined chunking). A changed row changes
//! only its own piece, so an incremental backup stores few new pieces.

use bytes::Bytes;
use eggs_machine::{Fault, Scan, StoreRead as _, Table};
use eggs_proto::image::{Digester, StateKey, TableDigest};
use std::ops::ControlFlow;
use xxhash_rust::xxh64::xxh64;

use super::GroupView;
use super::checkpoint::RowChunk;
use crate::storage::system_entry::DigestRange;

/// Minimum size of a piece in bytes, except for the last one of a table. Tables that change
/// constantly have their own pieces.
const PIECE_BYTES_MIN: usize = 128 << 10;
/// Above the minimum, a piece ends at a row whose key hash is a multiple of this, or at the maximum
/// size of a chunk.
const BORDER_ONE_IN: u64 = 64;

fn is_border(table: u8, key: &[u8]) -> bool {
    xxh64(key, u64::from(table)).is_multiple_of(BORDER_ONE_IN)
}

impl GroupView<'_> {
    /// The piece after the row `after`, and the key to continue with. The last piece is empty and
    /// has no such key.
    pub(crate) fn read_piece(
        &self,
        after: Option<&StateKey>,
    ) -> Result<(Bytes, Option<StateKey>), Fault> {
        let mut chunk = RowChunk::default();
        let mut last = Vec::new();
        for table in self.tables() {
            self.scan_after(table, after, &mut |key, value| {
                chunk.push_row(table.0, key, value);
                last.clear();
                last.extend_from_slice(key);
                let is_full =
                    chunk.is_full() || (chunk.len() >= PIECE_BYTES_MIN && is_border(table.0, key));
                if is_full {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            })?;
            if !chunk.is_empty() {
                // Later rows may not exist. The next call finds out.
                let next = StateKey {
                    table: table.0,
                    key: last,
                };
                return Ok((chunk.take_bytes(), Some(next)));
            }
        }
        Ok((chunk.take_bytes(), None))
    }

    /// The digests of the tables within a range, and the key to continue after, if it is full.
    pub(crate) fn digest_range(
        &self,
        range: &DigestRange,
    ) -> Result<(Vec<TableDigest>, Option<StateKey>), Fault> {
        let (mut digester, mut bytes, mut next) = (Digester::default(), 0, None);
        for table in self.tables() {
            self.scan_after(table, range.after.as_ref(), &mut |key, value| {
                digester.add_row(table.0, key, value);
                bytes += (key.len() + value.len()) as u64;
                if bytes < range.bytes_max {
                    return ControlFlow::Continue(());
                }
                let (table, key) = (table.0, key.to_vec());
                next = Some(StateKey { table, key });
                ControlFlow::Break(())
            })?;
            if next.is_some() {
                break;
            }
        }
        Ok((digester.finish(), next))
    }

    /// Visits those rows of a table that follow `after` in the order of the whole state.
    fn scan_after(
        &self,
        table: Table,
        after: Option<&StateKey>,
        visit: &mut impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), Fault> {
        let from = match after {
            Some(after) if after.table > table.0 => return Ok(()),
            // The smallest key after the last one.
            Some(after) if after.table == table.0 => [&after.key[..], &[0]].concat(),
            Some(_) | None => Vec::new(),
        };
        let scan = Scan::forward(table, &from, None);
        self.scan(scan, visit)
    }

    fn tables(&self) -> impl Iterator<Item = Table> + '_ {
        self.state().tables()
    }
}
