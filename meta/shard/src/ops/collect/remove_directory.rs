//! Destroys a removed directory once it has no dentries and no old versions. A repeat succeeds.

use eggs_proto::Refusal;
use eggs_proto::shard::RemoveDirectory;

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::DirectoryStatus;
use crate::result::{OpError, OpResult};
use crate::state::ShardState;

impl Operation for RemoveDirectory {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let record = match state.read().directory(self.dir) {
            Err(OpError::Refused(Refusal::NotFound)) => return Ok(()),
            other => other?,
        };
        match record.status {
            DirectoryStatus::Attached => return Err(Refusal::Changed.into()),
            DirectoryStatus::Detaching(_) => return Err(Refusal::Locked.into()),
            DirectoryStatus::Removed(_) => {}
        }
        if record.entries + record.placeholders + record.reserved + record.versions > 0 {
            return Err(Refusal::NotEmpty.into());
        }
        state.remove_inode(self.dir)?;
        state.forget_tree(self.dir);
        Ok(())
    }
}
