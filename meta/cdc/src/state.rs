//! Typed access to the tables.

use std::ops::ControlFlow;

use eggs_machine::{
    Fault, Scan, Store, StoreRead, Stored, StoredNumber, Table, from_bytes, to_bytes,
};
use eggs_proto::{InodeId, InodeKind, ShardId, TransactionId};
use serde::{Deserialize, Serialize};

use crate::keys;
use crate::transaction::Transaction;

/// The stored parent of a directory.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ParentRecord(pub(crate) InodeId);

impl Stored for ParentRecord {
    const WHAT: &'static str = "cdc_parents";
}

pub(crate) fn load_transaction(
    store: &dyn StoreRead,
    id: TransactionId,
) -> Result<Option<Transaction>, Fault> {
    let bytes = store.get(keys::TRANSACTIONS, &keys::transaction(id))?;
    bytes.map(|bytes| from_bytes(&bytes)).transpose()
}

pub(crate) fn save_transaction(
    store: &mut dyn Store,
    id: TransactionId,
    transaction: &Transaction,
) {
    let key = keys::transaction(id);
    store.put(keys::TRANSACTIONS, &key, &to_bytes(transaction));
}

pub(crate) fn read_counter(store: &dyn StoreRead, name: &[u8]) -> Result<u64, Fault> {
    read_number(store, keys::COUNTERS, name)
}

fn read_number(store: &dyn StoreRead, table: Table, key: &[u8]) -> Result<u64, Fault> {
    let Some(bytes) = store.get(table, key)? else {
        return Ok(0);
    };
    let StoredNumber(number) = from_bytes(&bytes)?;
    Ok(number)
}

/// Adds one to a counter and returns its new value.
pub(crate) fn increment_counter(store: &mut dyn Store, name: &[u8]) -> Result<u64, Fault> {
    let next = read_counter(store, name)?.saturating_add(1);
    store.put(keys::COUNTERS, name, &to_bytes(&StoredNumber(next)));
    Ok(next)
}

pub(crate) fn read_parent(store: &dyn StoreRead, dir: InodeId) -> Result<Option<InodeId>, Fault> {
    let Some(bytes) = store.get(keys::PARENTS, &keys::inode(dir))? else {
        return Ok(None);
    };
    let ParentRecord(parent) = from_bytes(&bytes)?;
    Ok(Some(parent))
}

pub(crate) fn set_parent(store: &mut dyn Store, dir: InodeId, parent: InodeId) {
    store.put(
        keys::PARENTS,
        &keys::inode(dir),
        &to_bytes(&ParentRecord(parent)),
    );
}

pub(crate) fn remove_parent(store: &mut dyn Store, dir: InodeId) {
    store.delete(keys::PARENTS, &keys::inode(dir));
}

/// The number of committed transactions that have yet to remove a name from a directory.
pub(crate) fn pending_removals(store: &dyn StoreRead, dir: InodeId) -> Result<u64, Fault> {
    read_number(store, keys::LEAVING, &keys::inode(dir))
}

/// Counts a committed transaction that is going to remove a name from the directory.
pub(crate) fn add_removal(store: &mut dyn Store, dir: InodeId) -> Result<(), Fault> {
    let count = pending_removals(store, dir)?.saturating_add(1);
    put_removals(store, dir, count);
    Ok(())
}

fn put_removals(store: &mut dyn Store, dir: InodeId, count: u64) {
    let count = to_bytes(&StoredNumber(count));
    store.put(keys::LEAVING, &keys::inode(dir), &count);
}

/// Counts the name as removed.
pub(crate) fn end_removal(store: &mut dyn Store, dir: InodeId) -> Result<(), Fault> {
    match pending_removals(store, dir)?.saturating_sub(1) {
        0 => store.delete(keys::LEAVING, &keys::inode(dir)),
        count => put_removals(store, dir, count),
    }
    Ok(())
}

/// Returns the number of a new directory. New directories go to all shards in turn, beginning with
/// another shard than that of root, unless the client has chosen a shard.
pub(crate) fn new_directory(
    store: &mut dyn Store,
    shard: Option<ShardId>,
) -> Result<InodeId, Fault> {
    let number = increment_counter(store, keys::NAMED)?;
    Ok(match shard {
        Some(shard) => InodeId::new(InodeKind::Directory, shard, number),
        None => directory_id(number),
    })
}

/// Because 167 is odd, 256 successive numbers reach each shard once.
fn directory_id(number: u64) -> InodeId {
    let shard = (number % 256 * 167 % 256).to_be_bytes()[7];
    InodeId::new(InodeKind::Directory, ShardId(shard), number)
}

/// The key and the value of a row.
type TableRow = (Vec<u8>, Vec<u8>);

/// Reads at most `limit` rows of a table, from the key `from` on.
pub(crate) fn read_rows(
    store: &dyn StoreRead,
    table: Table,
    from: &[u8],
    limit: usize,
) -> Result<Vec<TableRow>, Fault> {
    let mut rows = Vec::new();
    let scan = Scan::forward(table, from, None);
    store.scan(scan, &mut |key, value| {
        if rows.len() == limit {
            return ControlFlow::Break(());
        }
        rows.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    })?;
    Ok(rows)
}

/// Reads the oldest running transactions after `after`.
pub(crate) fn read_transactions(
    store: &dyn StoreRead,
    after: Option<TransactionId>,
    limit: usize,
) -> Result<Vec<(TransactionId, Transaction)>, Fault> {
    let first = TransactionId(after.map_or(0, |id| id.0.saturating_add(1)));
    let rows = read_rows(store, keys::TRANSACTIONS, &keys::transaction(first), limit)?;
    let damaged = || Fault::Damaged("the key of a transaction has the wrong length".into());
    let parse = |(key, value): TableRow| {
        let id = keys::parse_transaction(&key).ok_or_else(damaged)?;
        Ok((id, from_bytes(&value)?))
    };
    rows.into_iter().map(parse).collect()
}

/// Reads the directories after `after`, each with its parent.
pub(crate) fn read_parents(
    store: &dyn StoreRead,
    after: Option<InodeId>,
    limit: usize,
) -> Result<Vec<(InodeId, InodeId)>, Fault> {
    let from = after.map_or_else(Vec::new, |last| [&keys::inode(last)[..], &[0]].concat());
    let rows = read_rows(store, keys::PARENTS, &from, limit)?;
    let damaged = || Fault::Damaged("the key of a parent is not an inode id".into());
    let parse = |(key, value): TableRow| {
        let ParentRecord(parent) = from_bytes(&value)?;
        Ok((keys::parse_inode(&key).ok_or_else(damaged)?, parent))
    };
    rows.into_iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn bytes_of_parents_are_pinned() {
        let bytes = to_bytes(&ParentRecord(InodeId::ROOT));
        assert_eq!(bytes, [1, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x04]);
    }

    #[test]
    fn directories_meet_every_shard_in_turn_and_never_root() {
        for first in [1u64, 256, 1000] {
            let ids: BTreeSet<_> = (first..first + 256).map(directory_id).collect();
            let shards: BTreeSet<_> = ids.iter().map(|id| id.shard()).collect();
            assert_eq!((ids.len(), shards.len()), (256, 256));
            assert!(!ids.contains(&InodeId::ROOT));
        }
        assert_eq!(directory_id(1).get(), 0x0008_0000_0000_01a7);
    }
}
