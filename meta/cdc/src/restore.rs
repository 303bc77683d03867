//! Restores the coordinator from a backup, which was made while no transaction was running.
//!
//! Client caches may know directories that were created after the backup. So their numbers are
//! skipped.

use std::ops::ControlFlow;

use eggs_machine::{
    Fault, PutRow, RestoredRow, Scan, ScanDirection, StoreRead, StoredNumber, from_bytes, to_bytes,
};

use crate::keys;

/// The gap left in the numbers of directories. It is a multiple of the number of shards, so that
/// new directories still go to all shards in turn.
const JUMP: u64 = 1 << 32;

/// Returns true if there is no directory besides root, and no transaction.
pub(crate) fn is_empty(store: &dyn StoreRead) -> Result<bool, Fault> {
    let mut found = false;
    for table in [keys::TRANSACTIONS, keys::PARENTS] {
        let scan = Scan {
            table,
            from: &[],
            until: None,
            direction: ScanDirection::Forward,
        };
        store.scan(scan, &mut |_, _| {
            found = true;
            ControlFlow::Break(())
        })?;
    }
    Ok(!found)
}

/// Restores one row.
pub(crate) fn take(row: RestoredRow<'_>, put: &mut PutRow<'_>) -> Result<(), Fault> {
    let RestoredRow { table, key, value } = row;
    if table == keys::COUNTERS && key == keys::NAMED {
        let StoredNumber(named) = from_bytes(value)?;
        let named = StoredNumber(named.saturating_add(JUMP));
        put(table, key, &to_bytes(&named));
    } else {
        put(table, key, value);
    }
    Ok(())
}
