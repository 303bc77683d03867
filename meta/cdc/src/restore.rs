//! Restores the coordinator from a backup, which was made while no transaction was running.
//!
//! Client caches may know directories that were created after the backup. So their numbers are
//! skipped.

use eggs_machine::{Fault, IdSpace, Store, StoreRead, StoredNumber, skipped_id, to_bytes};
use eggs_proto::Time;

use crate::{keys, state};

/// Returns true if there is no directory besides root, and no transaction.
pub(crate) fn is_empty(store: &dyn StoreRead) -> Result<bool, Fault> {
    let has_none = |table| state::read_rows(store, table, &[], 1).map(|rows| rows.is_empty());
    Ok(has_none(keys::TRANSACTIONS)? && has_none(keys::PARENTS)?)
}

/// Skips the numbers that a lost state may have given to directories and transactions.
pub(crate) fn skip_ids(store: &mut dyn Store, date: Time) -> Result<(), Fault> {
    let named = state::read_counter(store, keys::NAMED)?;
    let begun = state::read_counter(store, keys::BEGUN)?;
    let running = begun.saturating_sub(state::read_counter(store, keys::ENDED)?);
    let begun = skipped_id(begun, IdSpace::Wide, date);
    for (key, number) in [
        (keys::NAMED, skipped_id(named, IdSpace::Narrow, date)),
        (keys::BEGUN, begun),
        (keys::ENDED, begun - running),
    ] {
        store.put(keys::COUNTERS, key, &to_bytes(&StoredNumber(number)));
    }
    Ok(())
}
