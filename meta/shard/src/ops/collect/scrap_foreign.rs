//! Marks a file for destruction whose snapshot is on another shard and is being collected. A repeat
//! succeeds.
//!
//! Refuses a file that a dentry of this shard owns. The snapshot of another shard cannot own it.

use eggs_proto::Refusal;
use eggs_proto::shard::ScrapForeign;

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::FileLifecycle;
use crate::result::{OpError, OpResult};
use crate::state::ShardState;

impl Operation for ScrapForeign {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut file = match state.read().file(self.inode) {
            Err(OpError::Refused(Refusal::NotFound)) => return Ok(()),
            other => other?,
        };
        match file.lifecycle {
            FileLifecycle::Linked { owners: 0, .. } => {
                file.expire(state.steady, String::new());
                state.put_file(self.inode, file)?;
                Ok(())
            }
            FileLifecycle::Linked { .. } | FileLifecycle::CrossLinked { .. } => {
                Err(Refusal::NoSnapshot.into())
            }
            FileLifecycle::Transient(transient) if transient.cookie.is_none() => Ok(()),
            FileLifecycle::Transient(_) => Err(Refusal::NoSnapshot.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        LockDentry, LockPurpose, NewTransient, ReleaseAction, ReleaseDentry, ScrapForeign,
        ShardReply,
    };
    use eggs_proto::{InodeId, InodeKind, ShardId};

    use super::*;
    use crate::testing::{Bench, ROOT, T1, name};

    #[test]
    fn only_a_file_that_moved_away_is_scrapped() {
        let mut bench = Bench::new();
        let inode = bench.create_file("a");
        let scrap = ScrapForeign { inode };
        let refused = bench.serve(scrap.clone());
        assert_eq!(refused, Err(Refusal::NoSnapshot));
        let purpose = LockPurpose::Source { expected: None };
        let (dir, name, transaction) = (ROOT, name("a"), T1);
        let lock = LockDentry {
            dir,
            name: name.clone(),
            purpose,
            transaction,
        };
        bench.serve(lock).unwrap();
        let action = ReleaseAction::RemoveMoved;
        let release = ReleaseDentry {
            dir,
            name,
            action,
            transaction,
        };
        bench.serve(release).unwrap();
        assert_eq!(bench.serve(scrap.clone()), Ok(ShardReply::Done));
        assert_eq!(bench.serve(scrap.clone()), Ok(ShardReply::Done));
        assert_eq!(bench.destroy(inode), Ok(1));
        assert_eq!(bench.serve(scrap), Ok(ShardReply::Done));
    }

    #[test]
    fn abort_refuses_transient_files_and_other_shards() {
        let mut bench = Bench::new();
        let NewTransient { file: inode, .. } = bench.create_transient();
        let refused = bench.serve(ScrapForeign { inode });
        assert_eq!(refused, Err(Refusal::NoSnapshot));
        let inode = InodeId::new(InodeKind::File, ShardId(3), 1);
        let refused = bench.serve(ScrapForeign { inode });
        assert_eq!(refused, Err(Refusal::WrongShard));
    }
}
