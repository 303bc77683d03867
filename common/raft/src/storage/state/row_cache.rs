//! Cache of a group's hot rows: counters, directories in use, and files that many clients look up.
//!
//! A lookup in RocksDB costs some microseconds, and more with each file to search, even if all
//! blocks are cached. This cache keeps each row that was read twice. It serves reads and the state
//! machine.
//!
//! Measured with 2,000,000 files: a lookup costs the servers 1.1 times as much as in an empty
//! cluster, and 3 times as much without this cache.
//!
//! It does not hold replies, because each is looked up once.
//!
//! **Invariant:** a cached row equals the store's row with the write buffer on top. Entries update
//! the cache; system entries and checkpoints clear it. Both hold the group's lock
//! ([`super::group_cache`]).

use std::collections::BTreeMap;

use eggs_machine::{Changes, REPLIES, Row, Table};
use xxhash_rust::xxh64::xxh64;

/// Maximum number of rows per group. A process has hundreds of groups.
const ROWS_MAX: usize = 128;
/// Larger values are not cached.
const VALUE_BYTES_MAX: usize = 512;
/// Number of remembered rows that were read once.
const READ_ONCE_MAX: usize = 64;

struct CachedRow {
    /// `None` if the row does not exist.
    value: Option<Vec<u8>>,
    /// True if the row was read since the last eviction pass.
    used: bool,
}

pub(super) struct RowCache {
    kept: BTreeMap<Row, CachedRow>,
    /// Hash table of rows that were read once; 0 marks an empty place. Most rows are never read
    /// again, so they are not worth caching.
    read_once: [u32; READ_ONCE_MAX],
}

impl Default for RowCache {
    fn default() -> Self {
        Self {
            kept: BTreeMap::new(),
            read_once: [0; READ_ONCE_MAX],
        }
    }
}

impl RowCache {
    /// Applies the changes of an entry.
    pub(super) fn update(&mut self, changes: &Changes) {
        if changes.dropped_spans().next().is_some() {
            self.forget();
        }
        if self.kept.is_empty() {
            return;
        }
        for (table, key, value) in changes.iter() {
            if table == REPLIES {
                continue;
            }
            let row = Row::new(table, key);
            match (self.kept.get_mut(&row), value) {
                (None, _) => {}
                (Some(_), Some(value)) if value.len() > VALUE_BYTES_MAX => {
                    self.kept.remove(&row);
                }
                (Some(kept), _) => kept.value = value.map(<[u8]>::to_vec),
            }
        }
    }

    /// Clears the cache, after a change that does not come from an entry.
    pub(super) fn forget(&mut self) {
        self.kept.clear();
    }

    /// The cached value of a row, or that the row does not exist.
    pub(super) fn get(&mut self, table: Table, key: &[u8]) -> Option<Option<Vec<u8>>> {
        if table == REPLIES {
            return None;
        }
        let kept = self.kept.get_mut(&Row::new(table, key))?;
        kept.used = true;
        Some(kept.value.clone())
    }

    /// Offers a row that was read from the store. It is cached if it was read before.
    pub(super) fn offer_row(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        if table == REPLIES || value.is_some_and(|value| value.len() > VALUE_BYTES_MAX) {
            return;
        }
        if self.is_read_once(table, key) {
            self.keep_row(Row::new(table, key), value);
        }
    }

    /// True if the row was read before. Remembers the row in any case.
    fn is_read_once(&mut self, table: Table, key: &[u8]) -> bool {
        let hash = xxh64(key, u64::from(table.0));
        let (place, mark) = (hash as usize % READ_ONCE_MAX, (hash >> 32) as u32 | 1);
        std::mem::replace(&mut self.read_once[place], mark) == mark
    }

    fn keep_row(&mut self, row: Row, value: Option<&[u8]>) {
        if self.kept.len() >= ROWS_MAX {
            // Evict the rows that were not read since the last pass.
            self.kept.retain(|_, kept| std::mem::take(&mut kept.used));
        }
        if self.kept.len() >= ROWS_MAX {
            self.kept.clear();
        }
        let value = value.map(<[u8]>::to_vec);
        self.kept.insert(row, CachedRow { value, used: false });
    }
}

#[cfg(test)]
mod tests {
    use eggs_machine::{MemoryStore, StoreRead};

    use super::*;

    const TABLE: Table = Table(16);

    /// A key of one byte and its new value.
    type Step<'a> = (u8, Option<&'a [u8]>);

    fn changes(rows: &[Step<'_>]) -> Changes {
        let mut changes = Changes::default();
        for (key, value) in rows {
            changes.set(TABLE, &[*key], *value);
        }
        changes
    }

    /// Reads through the cache. Returns the value and whether it was cached.
    fn read(rows: &mut RowCache, store: &MemoryStore, key: &[u8]) -> (Option<Vec<u8>>, bool) {
        if let Some(kept) = rows.get(TABLE, key) {
            return (kept, true);
        }
        let value = store.get(TABLE, key).unwrap();
        rows.offer_row(TABLE, key, value.as_deref());
        (value, false)
    }

    #[test]
    fn cached_rows_follow_writes() {
        let (mut rows, mut store) = (RowCache::default(), MemoryStore::default());
        let large = vec![9; VALUE_BYTES_MAX + 1];
        let steps: [&[Step<'_>]; 5] = [
            &[(1, Some(b"one")), (2, Some(b"two"))],
            &[(1, None), (3, Some(b"three"))],
            &[(1, Some(b"again")), (2, Some(&large))],
            &[(2, Some(b"small"))],
            &[(3, None), (3, Some(b"last"))],
        ];
        let mut kept = 0;
        for step in steps {
            let written = changes(step);
            store.commit(&written);
            rows.update(&written);
            for key in 0..5 {
                let (seen, was_kept) = read(&mut rows, &store, &[key]);
                assert_eq!(seen, store.get(TABLE, &[key]).unwrap(), "{key}");
                kept += u32::from(was_kept);
            }
        }
        // Of each five reads, the first two miss. There are two more misses, after the value became
        // large and small again.
        assert_eq!(kept, 5 * (5 - 2) - 2);
        rows.forget();
        assert_eq!(
            read(&mut rows, &store, &[1]),
            (Some(b"again".into()), false)
        );
    }

    #[test]
    fn dropped_rows_leave_the_cache() {
        let (mut rows, mut store) = (RowCache::default(), MemoryStore::default());
        store.commit(&changes(&[(1, Some(b"one")), (2, Some(b"two"))]));
        let mut dropped = changes(&[]);
        dropped.drop_span(TABLE, &[2], None);
        for change in [changes(&[]), dropped] {
            store.commit(&change);
            rows.update(&change);
            for _ in 0..3 {
                for key in 1..3 {
                    let (seen, _) = read(&mut rows, &store, &[key]);
                    assert_eq!(seen, store.get(TABLE, &[key]).unwrap(), "{key}");
                }
            }
        }
    }

    #[test]
    fn cache_is_bounded_and_keeps_hot_rows() {
        let (mut rows, store) = (RowCache::default(), MemoryStore::default());
        for at in 0..10 * ROWS_MAX {
            read(&mut rows, &store, &at.to_be_bytes());
        }
        assert_eq!(rows.kept.len(), 0, "all were read once");
        let mut often = 0;
        for at in 0..10 * ROWS_MAX {
            often += usize::from(read(&mut rows, &store, b"often").1);
            for _ in 0..2 {
                read(&mut rows, &store, &at.to_be_bytes());
            }
            assert!(rows.kept.len() <= ROWS_MAX);
        }
        assert!(often >= 10 * ROWS_MAX - 4, "{often}");
        // Rows that were all read recently are evicted, too.
        rows.forget();
        for at in 0..=ROWS_MAX {
            for _ in 0..3 {
                read(&mut rows, &store, &at.to_be_bytes());
            }
            assert!(rows.kept.len() <= ROWS_MAX);
        }
    }

    #[test]
    fn replies_and_large_values_are_not_kept() {
        let mut rows = RowCache::default();
        let large = vec![9; VALUE_BYTES_MAX + 1];
        for _ in 0..3 {
            rows.offer_row(REPLIES, b"key", Some(b"reply"));
            rows.offer_row(TABLE, b"key", Some(&large));
        }
        assert!(rows.kept.is_empty());
        for _ in 0..2 {
            rows.offer_row(TABLE, b"key", Some(b"small"));
        }
        assert_eq!(rows.kept.len(), 1);
    }
}
