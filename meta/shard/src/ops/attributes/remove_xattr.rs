//! Removes an extended attribute.

use eggs_proto::Refusal;
use eggs_proto::shard::RemoveXattr;

use crate::operation::{Growth, Operation, PeerRole};
use crate::prepare::PrepareContext;
use crate::result::OpResult;
use crate::state::{ShardState, StateReader, check_settable};

impl Operation for RemoveXattr {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn prepare(&self, _: StateReader<'_>, _: &PrepareContext<'_>) -> OpResult<()> {
        Ok(check_settable(&self.name)?)
    }

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        state.read().check_changeable(self.inode)?;
        state.read().inode(self.inode)?.ok_or(Refusal::NotFound)?;
        let known = state.read().xattr(self.inode, &self.name)?;
        known.ok_or(Refusal::NoAttribute)?;
        state.set_xattr(self.inode, &self.name, None)?;
        Ok(())
    }
}
