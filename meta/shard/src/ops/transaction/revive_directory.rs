//! Protects a removed directory from collection, so that a transaction can undelete it. It still
//! accepts no entries. A repeat by the same transaction succeeds.
//!
//! **Invariant:** `RemoveDirectory` refuses a directory that is barred or attached. The collector
//! removes a directory before its old version, so the old version stays, too.
//!
//! `SettleDirectory` ends the bar. `Moved` attaches the directory, and `Removed` makes it an
//! old version again.

use eggs_proto::Refusal;
use eggs_proto::shard::ReviveDirectory;

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::DirectoryStatus;
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for ReviveDirectory {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut record = state.read().directory(self.dir)?;
        match record.status {
            DirectoryStatus::Detaching(by) if by == self.transaction => return Ok(()),
            DirectoryStatus::Detaching(_) => return Err(Refusal::Locked.into()),
            // Another transaction has undeleted it, or this one has rolled back.
            DirectoryStatus::Attached => return Err(Refusal::NoVersion.into()),
            DirectoryStatus::Removed(by) if by == self.transaction => {
                return Err(Refusal::NoVersion.into());
            }
            DirectoryStatus::Removed(_) => {}
        }
        record.status = DirectoryStatus::Detaching(self.transaction);
        state.put_directory(self.dir, record)?;
        Ok(())
    }
}
