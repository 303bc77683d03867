//! Gives a locked name to an undeleted directory and removes its old version. Succeeds if the
//! transaction does not hold the lock (any more).

use eggs_proto::InvalidArgument;
use eggs_proto::shard::RestoreDentry;

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::DentryTarget;
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for RestoreDentry {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if !self.inode.is_directory() {
            return Err(InvalidArgument::Kind.into());
        }
        let mut dir = OpenDirectory::open(state, self.dir)?;
        let known = dir.get(state, &self.name)?;
        let held = known.is_some_and(|dentry| {
            let lock = dentry
                .lock
                .filter(|lock| lock.transaction == self.transaction);
            lock.is_some() && dentry.target == DentryTarget::Placeholder
        });
        if !held {
            return Ok(());
        }
        let version = state.read().version(dir.id, &self.key)?;
        if version.is_some_and(|version| version.inode == self.inode) {
            dir.set_version(state, &self.key, None)?;
        }
        dir.enter_inode(state, &self.name, self.inode)?;
        dir.close(state)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        BeginCollect, DescribeDirectory, DetachDirectory, DirectoryOutcome, LockDentry,
        LockPurpose, LockVersion, LockedDentry, OldVersion, ReleaseAction, ReleaseDentry,
        RemoveDirectory, RestoreDentry, ReviveDirectory, SetPolicy, SettleDirectory, ShardChange,
        ShardReply,
    };
    use eggs_proto::{InodeId, Policy, Refusal, StripePolicy, TransactionId};

    use crate::testing::{Answer, Bench, ROOT, T1, T2, name};

    const DONE: Answer = Ok(ShardReply::Done);
    const T3: TransactionId = TransactionId(3);

    fn revive(dir: InodeId, transaction: TransactionId) -> ShardChange {
        ShardChange::ReviveDirectory(ReviveDirectory { dir, transaction })
    }

    fn settle(dir: InodeId, outcome: DirectoryOutcome, transaction: TransactionId) -> ShardChange {
        ShardChange::SettleDirectory(SettleDirectory {
            dir,
            outcome,
            transaction,
        })
    }

    fn lock(version: &OldVersion, text: &str, transaction: TransactionId) -> ShardChange {
        ShardChange::LockVersion(LockVersion {
            dir: ROOT,
            name: name(text),
            key: version.key.clone(),
            inode: version.inode,
            transaction,
        })
    }

    fn restore(version: &OldVersion, text: &str, transaction: TransactionId) -> ShardChange {
        ShardChange::RestoreDentry(RestoreDentry {
            dir: ROOT,
            name: name(text),
            key: version.key.clone(),
            inode: version.inode,
            transaction,
        })
    }

    /// A directory with a policy, removed by transaction T1.
    fn removed() -> (Bench, InodeId, OldVersion) {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 9);
        let policy = Policy::Stripe(StripePolicy {
            stripe_bytes: 65_536,
        });
        bench.change(SetPolicy { dir, policy }).unwrap();
        let changes = [
            ShardChange::LockDentry(LockDentry {
                dir: ROOT,
                name: name("d"),
                purpose: LockPurpose::Source { expected: None },
                transaction: T1,
            }),
            ShardChange::DetachDirectory(DetachDirectory {
                dir,
                transaction: T1,
                condition: None,
            }),
            settle(dir, DirectoryOutcome::Removed, T1),
            ShardChange::ReleaseDentry(ReleaseDentry {
                dir: ROOT,
                name: name("d"),
                action: ReleaseAction::RemoveDeleted,
                transaction: T1,
            }),
        ];
        for change in changes {
            bench.serve(change).unwrap();
        }
        let version = bench.versions(ROOT).remove(0);
        (bench, dir, version)
    }

    #[test]
    fn directory_is_restored_with_its_policies_and_steps_are_idempotent() {
        let (mut bench, dir, old) = removed();
        for _ in 0..2 {
            assert_eq!(bench.serve(revive(dir, T2)), DONE);
        }
        let locked = Ok(ShardReply::DentryLocked(LockedDentry { inode: None }));
        for _ in 0..2 {
            assert_eq!(bench.serve(lock(&old, "e", T2)), locked);
        }
        assert_eq!(bench.lookup(ROOT, "e"), Err(Refusal::Locked));
        let moved = DirectoryOutcome::Moved { parent: ROOT };
        for _ in 0..2 {
            assert_eq!(bench.serve(settle(dir, moved, T2)), DONE);
        }
        for _ in 0..2 {
            assert_eq!(bench.serve(restore(&old, "e", T2)), DONE);
        }
        assert_eq!(bench.lookup(ROOT, "e"), Ok(dir));
        assert_eq!(bench.versions(ROOT), []);
        let file = bench.create_file_as(dir, "f", eggs_proto::shard::Replace::Never);
        assert!(file.is_ok());
        let asked = eggs_proto::shard::ShardQuery::Directory(DescribeDirectory { dir });
        let Ok(ShardReply::Directory(info)) = bench.query(&asked) else {
            panic!("not a directory");
        };
        assert_eq!((info.removed, info.policies.len()), (false, 1));
        assert_eq!(bench.serve(revive(dir, T3)), Err(Refusal::NoVersion));
    }

    #[test]
    fn a_barred_directory_is_not_collected_and_gets_no_entries() {
        let (mut bench, dir, old) = removed();
        bench.serve(revive(dir, T2)).unwrap();
        let remove = RemoveDirectory { dir };
        assert_eq!(bench.serve(remove.clone()), Err(Refusal::Locked));
        assert_eq!(bench.serve(revive(dir, T3)), Err(Refusal::Locked));
        let entry = bench.create_file_as(dir, "f", eggs_proto::shard::Replace::Never);
        assert_eq!(entry, Err(Refusal::Locked));
        // After the rollback, the old version is as before. The same transaction cannot bar the
        // directory again.
        assert_eq!(
            bench.serve(settle(dir, DirectoryOutcome::Removed, T2)),
            DONE
        );
        assert_eq!(bench.serve(revive(dir, T2)), Err(Refusal::NoVersion));
        assert_eq!(bench.serve(remove), DONE);
        assert_eq!(bench.serve(revive(dir, T3)), Err(Refusal::NotFound));
        assert_eq!(bench.versions(ROOT), [old]);
    }

    #[test]
    fn restore_lock_needs_a_free_name_and_an_existing_version() {
        let (mut bench, dir, old) = removed();
        bench.serve(revive(dir, T2)).unwrap();
        bench.create_file("f");
        assert_eq!(bench.serve(lock(&old, "f", T2)), Err(Refusal::Exists));
        bench.serve(lock(&old, "e", T3)).unwrap();
        assert_eq!(bench.serve(lock(&old, "e", T2)), Err(Refusal::Locked));
        let begin = BeginCollect {
            dir: ROOT,
            key: old.key.clone(),
            inode: dir,
        };
        bench.serve(begin).unwrap();
        assert_eq!(bench.serve(lock(&old, "g", T2)), Err(Refusal::NoVersion));
        // A transaction without the lock has no effect.
        assert_eq!(bench.serve(restore(&old, "e", T2)), DONE);
        assert_eq!(bench.lookup(ROOT, "e"), Err(Refusal::Locked));
    }
}
