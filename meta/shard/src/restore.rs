//! Restores a shard from a backup.
//!
//! The backup does not know later changes, but client caches and disks do. So the shard skips the
//! inode and block numbers that it may have used since.
//!
//! Reported totals of directory trees may be lost or newer than the backup. So each directory
//! and each watched file reports again, and each directory asks again for its files on other
//! shards.

use eggs_machine::{
    Fault, IdSpace, PutRow, RestoredRow, Store, StoreRead, from_bytes, skipped_id, to_bytes,
};
use eggs_proto::{InodeId, ShardId, Time};

use crate::keys;
use crate::records::InodeRecord;
use crate::state::{KeyRange, StateReader, TreeChild, TreeDirty, has_reports};

/// Skips the numbers of inodes and blocks that a lost state may have used. A shard that was never
/// changed needs that, too.
pub(crate) fn skip_ids(shard: ShardId, store: &mut dyn Store, date: Time) -> Result<(), Fault> {
    let mut counters = StateReader::new(shard, &*store).counters()?;
    counters.next_inode = skipped_id(counters.next_inode, IdSpace::Narrow, date);
    counters.next_block = skipped_id(counters.next_block, IdSpace::Wide, date);
    counters.next_frozen_directory =
        skipped_id(counters.next_frozen_directory, IdSpace::Narrow, date);
    counters.restored_frozen_directory = counters.next_frozen_directory;
    store.put(keys::COUNTERS, keys::USAGE, &to_bytes(&counters));
    Ok(())
}

/// Returns true if the shard has no inodes besides root, no dentries, extents or garbage.
pub(crate) fn is_empty(store: &dyn StoreRead) -> Result<bool, Fault> {
    let tables = [
        keys::DENTRIES,
        keys::VERSIONS,
        keys::EXTENTS,
        keys::TRANSIENTS,
        keys::GARBAGE,
        keys::SNAPSHOTS,
    ];
    for table in tables {
        if !KeyRange::all(table)
            .read_rows(store, 1, |_, _| Ok(()))?
            .is_empty()
        {
            return Ok(false);
        }
    }
    let root = keys::inode(InodeId::ROOT);
    let are_root = KeyRange::all(keys::INODES).read_rows(store, 2, |key, _| Ok(key == root))?;
    Ok(!are_root.contains(&false))
}

pub(crate) fn restore_row(
    now: Time,
    row: RestoredRow<'_>,
    put: &mut PutRow<'_>,
) -> Result<(), Fault> {
    let RestoredRow { table, key, value } = row;
    if table == keys::DELEGATIONS {
        return Ok(()); // a holder must not continue on an older state
    }
    if table == keys::TREE_DIRTY || table == keys::TREE_WANTED {
        put(table, key, &to_bytes(&TreeDirty(now)));
        return Ok(());
    }
    if table == keys::INODES {
        let reports = match from_bytes(value)? {
            InodeRecord::Directory(_) => keys::parse_inode(key)? != InodeId::ROOT,
            InodeRecord::File(file) => !file.parents.watchers.is_empty(),
        };
        if reports {
            put(keys::TREE_DIRTY, key, &to_bytes(&TreeDirty(now)));
        }
    }
    if table == keys::TREE_CHILDREN {
        let (_, child) = keys::parse_tree_child(key)?;
        if has_reports(child) && from_bytes::<TreeChild>(value)?.is_referenced() {
            put(keys::TREE_WANTED, key, &to_bytes(&TreeDirty(now)));
        }
    }
    put(table, key, value);
    Ok(())
}
