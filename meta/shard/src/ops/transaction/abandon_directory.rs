//! Undoes `CreateDirectory` before the directory got a name. A repeat succeeds.

use eggs_proto::Refusal;
use eggs_proto::shard::AbandonDirectory;

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::{OpError, OpResult};
use crate::state::ShardState;

impl Operation for AbandonDirectory {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let record = match state.read().directory(self.dir) {
            Err(OpError::Refused(Refusal::NotFound)) => return Ok(()),
            other => other?,
        };
        if record.made_by != Some(self.transaction) {
            return Err(Refusal::Changed.into());
        }
        let names = record.entries + record.placeholders + record.reserved + record.versions;
        if names > 0 || !state.read().drafts(self.dir)?.is_empty() {
            return Err(Refusal::NotEmpty.into());
        }
        state.remove_inode(self.dir)?;
        state.forget_tree(self.dir);
        Ok(())
    }
}
