//! Transactions within one shard (ADR 105). Each takes the steps of the coordinator in one command.
//! A refusal undoes the whole command, so they need no rollback.

mod make_subdirectory;
mod move_file;
mod remove_subdirectory;
#[cfg(test)]
mod tests;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{LockDentry, LockPurpose, ReleaseAction, ReleaseDentry};
use eggs_proto::{InodeId, Refusal, TransactionId};

use crate::operation::Operation;
use crate::result::{OpError, OpResult};
use crate::state::ShardState;

/// Locks a name, and returns its inode. A file with other names needs the coordinator.
fn lock_name(
    state: &mut ShardState<'_>,
    entry: &EntryName,
    purpose: LockPurpose,
) -> OpResult<Option<InodeId>> {
    let lock = LockDentry {
        dir: entry.dir,
        name: entry.name.clone(),
        purpose,
        transaction: TransactionId::LOCAL,
    };
    match lock.apply(state, ()) {
        Err(OpError::Refused(Refusal::CrossDirectory)) => Err(Refusal::NeedsCoordinator.into()),
        locked => Ok(locked?.inode),
    }
}

fn release_name(
    state: &mut ShardState<'_>,
    entry: EntryName,
    action: ReleaseAction,
) -> OpResult<()> {
    let release = ReleaseDentry {
        dir: entry.dir,
        name: entry.name,
        action,
        transaction: TransactionId::LOCAL,
    };
    release.apply(state, ())
}
