//! Marks a file for destruction whose old version is on another shard and is being collected. A
//! repeat succeeds.
//!
//! Refuses a file that a dentry of this shard owns. The old version of another shard cannot own it.

use eggs_proto::Refusal;
use eggs_proto::shard::AbortForeign;

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::FileLifecycle;
use crate::result::{OpError, OpResult};
use crate::state::ShardState;

impl Operation for AbortForeign {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let file = match state.read().file(self.inode) {
            Err(OpError::Refused(Refusal::NotFound)) => return Ok(()),
            other => other?,
        };
        match file.lifecycle {
            FileLifecycle::Published { owners: 0, .. } => {
                state.read().check_closed(self.inode, state.steady)?;
                Ok(state.give_up_file(self.inode, file, state.steady, String::new())?)
            }
            FileLifecycle::Held { .. } => Ok(()),
            FileLifecycle::Published { .. } | FileLifecycle::CrossLinked { .. } => {
                Err(Refusal::NoVersion.into())
            }
            FileLifecycle::Transient(transient) if transient.cookie.is_none() => Ok(()),
            FileLifecycle::Transient(_) => Err(Refusal::NoVersion.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        AbortForeign, LockDentry, LockPurpose, NewTransient, ReleaseAction, ReleaseDentry,
        ShardReply,
    };
    use eggs_proto::{InodeId, InodeKind, ShardId};

    use super::*;
    use crate::testing::{Bench, ROOT, T1, name};

    #[test]
    fn only_a_file_that_moved_away_is_aborted() {
        let mut bench = Bench::new();
        let inode = bench.create_file("a");
        let abort = AbortForeign { inode };
        let refused = bench.serve(abort.clone());
        assert_eq!(refused, Err(Refusal::NoVersion));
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
        assert_eq!(bench.serve(abort.clone()), Ok(ShardReply::Done));
        assert_eq!(bench.serve(abort.clone()), Ok(ShardReply::Done));
        assert_eq!(bench.destroy(inode), Ok(1));
        assert_eq!(bench.serve(abort), Ok(ShardReply::Done));
    }

    #[test]
    fn abort_refuses_transient_files_and_other_shards() {
        let mut bench = Bench::new();
        let NewTransient { file: inode, .. } = bench.create_transient();
        let refused = bench.serve(AbortForeign { inode });
        assert_eq!(refused, Err(Refusal::NoVersion));
        let inode = InodeId::new(InodeKind::File, ShardId(3), 1);
        let refused = bench.serve(AbortForeign { inode });
        assert_eq!(refused, Err(Refusal::WrongShard));
    }
}
