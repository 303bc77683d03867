//! The index of names in the order of their sort keys (ADR 77).
//!
//! A row has no value, so most changes of a dentry leave the index as it is.
//!
//! **Invariant:** the index has exactly the rows that [`dentry_rows`] and [`version_row`] return
//! for all dentries and old versions, and those of the [queues](super::version_queues).

use std::collections::BTreeMap;

use eggs_machine::Fault;
use eggs_proto::shard::VersionKey;
use eggs_proto::{InodeId, Name};

use super::{ShardState, StateReader};
use crate::keys::{self, NameRow};
use crate::records::{DentryRecord, VersionRecord};

/// The rows of a dentry. A reserved name has none.
///
/// A locked name has the rows of a file and of a directory, because the transaction may leave
/// either there. So a listing meets the lock at both positions.
pub(crate) fn dentry_rows(dentry: &DentryRecord) -> &'static [NameRow] {
    match (dentry.lock, dentry.inode()) {
        (Some(_), _) => &[NameRow::File, NameRow::Directory],
        (None, Some(inode)) if inode.is_directory() => &[NameRow::Directory],
        (None, Some(_)) => &[NameRow::File],
        (None, None) => &[],
    }
}

/// The row of an old version. An old version of a directory has none.
pub(crate) fn version_row(key: &VersionKey, version: &VersionRecord) -> Option<NameRow> {
    (!version.inode.is_directory()).then_some(NameRow::Old(key.created))
}

/// The rows that a change adds and removes. A row that it removes and adds again is not written.
#[derive(Default)]
pub(super) struct NameIndexChanges(BTreeMap<Vec<u8>, i32>);

impl NameIndexChanges {
    /// Notes that a name has the rows `new` instead of `old`.
    pub(super) fn replace_rows(&mut self, dir: InodeId, name: &Name, [old, new]: [&[NameRow]; 2]) {
        for (rows, kept, weight) in [(old, new, -1), (new, old, 1)] {
            for row in rows.iter().filter(|row| !kept.contains(row)) {
                *self.0.entry(keys::name_row(dir, name, *row)).or_default() += weight;
            }
        }
    }

    /// Writes the differences.
    pub(super) fn write_rows(self, state: &mut ShardState<'_>) {
        for (key, weight) in self.0 {
            match weight {
                ..0 => state.store.delete(keys::NAMES, &key),
                0 => {}
                1.. => state.store.put(keys::NAMES, &key, &[]),
            }
        }
    }
}

impl StateReader<'_> {
    /// Returns true if a dentry or old version needs this key in the index of names.
    pub(crate) fn needs_name_row(self, key: &[u8]) -> Result<bool, Fault> {
        let Some((dir, name, row)) = keys::parse_name_row(key) else {
            return self.needs_queue_row(key);
        };
        Ok(match row {
            NameRow::File | NameRow::Directory => {
                let dentry = self.dentry(dir, &name)?;
                dentry.is_some_and(|dentry| dentry_rows(&dentry).contains(&row))
            }
            NameRow::Old(created) => {
                let key = VersionKey {
                    hash: name.hash_in(dir),
                    name,
                    created,
                };
                let version = self.version(dir, &key)?;
                version.is_some_and(|version| version_row(&key, &version).is_some())
            }
        })
    }
}

impl ShardState<'_> {
    /// Corrects one row in the index of names. Only fixes use this.
    pub(crate) fn rewrite_name_row(&mut self, key: &[u8]) -> Result<(), Fault> {
        if !self.read().needs_name_row(key)? {
            self.store.delete(keys::NAMES, key);
        } else if self.store.get(keys::NAMES, key)?.is_none() {
            self.store.put(keys::NAMES, key, &[]);
        }
        Ok(())
    }
}
