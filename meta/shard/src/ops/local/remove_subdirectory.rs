//! Removes an empty directory of which the coordinator has no record.

use eggs_proto::shard::{
    DetachDirectory, DirectoryOutcome, LockPurpose, ReleaseAction, RemoveSubdirectory,
    SettleDirectory,
};
use eggs_proto::{Refusal, Time, TransactionId};

use super::{lock_name, release_name};
use crate::operation::{Growth, Operation, PeerRole};
use crate::queries::list::read_page;
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for RemoveSubdirectory {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Time> {
        let (dir, transaction) = (self.dir, TransactionId::LOCAL);
        let found = lock_name(state, &self.entry, LockPurpose::Source { expected: None })?;
        if found != Some(dir) || dir.shard() != state.shard {
            return Err(Refusal::NeedsCoordinator.into());
        }
        let record = state.read().directory(dir)?;
        if record.is_coordinated {
            return Err(Refusal::NeedsCoordinator.into());
        }
        if record.entries > 0 {
            // For clients, a locked name may be gone already. Then this refuses with `Locked`.
            read_page(state.read(), dir, None, 1)?;
        }
        let detach = DetachDirectory {
            dir,
            transaction,
            condition: self.condition,
        };
        detach.apply(state, ())?;
        let settle = SettleDirectory {
            dir,
            outcome: DirectoryOutcome::Removed,
            transaction,
        };
        settle.apply(state, ())?;
        release_name(state, self.entry, ReleaseAction::RemoveDeleted)?;
        Ok(state.name_time)
    }
}
