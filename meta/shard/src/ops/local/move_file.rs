//! Moves a file between two directories of one shard.

use eggs_proto::Refusal;
use eggs_proto::shard::{LockPurpose, MoveFile, NewDentry, ReleaseAction, Replace};

use super::{lock_name, release_name};
use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for MoveFile {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Option<NewDentry>> {
        let Self {
            source,
            target,
            replace,
        } = self;
        if replace == Replace::Exchange || source.dir == target.dir {
            return Err(Refusal::NeedsCoordinator.into());
        }
        let found = lock_name(state, &source, LockPurpose::Source { expected: None })?;
        let file = found.filter(|inode| !state.read().is_child(*inode));
        let inode = file.ok_or(Refusal::NeedsCoordinator)?;
        let kind = inode.kind();
        lock_name(state, &target, LockPurpose::Target { replace, kind })?;
        state.next_name_time(source.dir, &source.name)?; // both names get the same time
        release_name(state, target, ReleaseAction::Set { inode })?;
        release_name(state, source, ReleaseAction::RemoveMoved)?;
        let created = state.name_time;
        Ok(Some(NewDentry { inode, created }))
    }
}
