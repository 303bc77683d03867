//! Bars an empty directory from new entries. A repeat by the same transaction succeeds, also after
//! the directory is removed.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::DetachDirectory;
use eggs_proto::{CONTENT_TIMES, InodeId, InvalidArgument, KEPT_SETTINGS, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::DirectoryStatus;
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for DetachDirectory {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if self.dir == InodeId::ROOT {
            return Err(InvalidArgument::Kind.into());
        }
        let mut record = state.read().directory(self.dir)?;
        match record.status {
            DirectoryStatus::Detaching(by) | DirectoryStatus::Removed(by)
                if by == self.transaction =>
            {
                return Ok(());
            }
            DirectoryStatus::Detaching(_) => return Err(Refusal::Locked.into()),
            DirectoryStatus::Removed(_) => return Err(Refusal::NotFound.into()),
            DirectoryStatus::Attached => {}
        }
        if let Some(condition) = &self.condition
            && (condition.dir != self.dir
                || state.read().xattr(self.dir, &condition.without)?.is_some()
                // The leader has checked this, but a client may have set a policy since.
                || (state.level.permits(&KEPT_SETTINGS)
                    && !state.read().settings(self.dir)?.is_empty())
                || (state.level.permits(&CONTENT_TIMES)
                    && (condition.expected_ctime()).is_some_and(|it| it != record.attributes.ctime)))
        {
            return Err(Refusal::Changed.into());
        }
        if !state.read().catalog(self.dir)?.snapshots.is_empty() {
            return Err(Refusal::HasSnapshots.into());
        }
        if record.entries + record.reserved > 0 && !planted(Bug::DetachIgnoresEntries) {
            return Err(Refusal::NotEmpty.into());
        }
        if !state.read().drafts(self.dir)?.is_empty() {
            return Err(Refusal::NotEmpty.into());
        }
        if record.placeholders > 0 {
            return Err(Refusal::Locked.into()); // another transaction is about to create an entry
        }
        record.status = DirectoryStatus::Detaching(self.transaction);
        state.put_directory(self.dir, record)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::cdc::RemovalCondition;
    use eggs_proto::shard::{
        CollectVersion, DescribeDirectory, DetachDirectory, DirectoryOutcome, LockDentry,
        LockPurpose, ReleaseDentry, RemoveDirectory, Replace, SetXattr, SettleDirectory,
        ShardQuery, ShardReply, UnlinkFile,
    };
    use eggs_proto::{InodeKind, TransactionId, XattrMode, XattrName};

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, T1, T2, name};

    fn detach(bench: &mut Bench, dir: InodeId, transaction: TransactionId) -> Answer {
        bench.serve(DetachDirectory {
            dir,
            transaction,
            condition: None,
        })
    }

    fn settle(
        bench: &mut Bench,
        dir: InodeId,
        outcome: DirectoryOutcome,
        transaction: TransactionId,
    ) -> Answer {
        bench.serve(SettleDirectory {
            dir,
            outcome,
            transaction,
        })
    }

    #[test]
    fn only_an_empty_directory_is_detached() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        bench.create_file_as(dir, "f", Replace::Never).unwrap();
        assert_eq!(detach(&mut bench, dir, T1), Err(Refusal::NotEmpty));
        let unlink = UnlinkFile::new(dir, name("f"));
        bench.change(unlink).unwrap();
        assert_eq!(detach(&mut bench, dir, T1), Ok(ShardReply::Done));
        assert_eq!(detach(&mut bench, dir, T1), Ok(ShardReply::Done));
        assert_eq!(detach(&mut bench, dir, T2), Err(Refusal::Locked));
        let root = detach(&mut bench, ROOT, T1);
        assert_eq!(root, Err(Refusal::Invalid(InvalidArgument::Kind)));
    }

    #[test]
    fn chmod_fails_a_removal_that_expects_the_earlier_ctime() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        let detach_seen = |bench: &mut Bench, ctime| {
            bench.serve(DetachDirectory {
                dir,
                transaction: T1,
                condition: Some(RemovalCondition::of_unchanged(dir, ctime)),
            })
        };
        let before = bench.stat(dir).unwrap().ctime;
        let change = eggs_proto::AttributeChange {
            mode: Some(0o700),
            ..Default::default()
        };
        let chmod = eggs_proto::shard::SetAttributes { inode: dir, change };
        bench.change(chmod).unwrap();
        assert_eq!(detach_seen(&mut bench, before), Err(Refusal::Changed));
        let after = bench.stat(dir).unwrap().ctime;
        assert_eq!(detach_seen(&mut bench, after), Ok(ShardReply::Done));
    }

    #[test]
    fn a_directory_that_has_changed_since_the_client_looked_stays() {
        let mut bench = Bench::new();
        let (dir, other) = (
            bench.create_directory("d", 1),
            bench.create_directory("e", 2),
        );
        let mark = XattrName::new("user.mark").unwrap();
        let detach_if = |bench: &mut Bench, dir, seen| {
            let without = mark.clone();
            let condition = Some(RemovalCondition { dir: seen, without });
            bench.serve(DetachDirectory {
                dir,
                transaction: T1,
                condition,
            })
        };
        assert_eq!(detach_if(&mut bench, dir, other), Err(Refusal::Changed));
        let set = SetXattr {
            inode: dir,
            name: mark.clone(),
            value: Vec::new(),
            mode: XattrMode::Set,
        };
        bench.change(set).unwrap();
        assert_eq!(detach_if(&mut bench, dir, dir), Err(Refusal::Changed));
        assert_eq!(detach_if(&mut bench, other, other), Ok(ShardReply::Done));
    }

    #[test]
    fn a_name_being_set_counts_and_a_detached_directory_gets_none() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        let lock = LockDentry {
            dir,
            name: name("x"),
            purpose: LockPurpose::Target {
                replace: Replace::Never,
                kind: InodeKind::File,
            },
            transaction: T2,
        };
        bench.serve(lock.clone()).unwrap();
        assert_eq!(detach(&mut bench, dir, T1), Err(Refusal::Locked));
        let release = ReleaseDentry {
            dir,
            name: name("x"),
            action: eggs_proto::shard::ReleaseAction::Keep,
            transaction: T2,
        };
        bench.serve(release).unwrap();
        assert_eq!(detach(&mut bench, dir, T1), Ok(ShardReply::Done));
        assert_eq!(bench.serve(lock), Err(Refusal::Locked));
        assert_eq!(bench.lookup(dir, "x"), Err(Refusal::NotFound));
    }

    #[test]
    fn a_removed_directory_stays_until_its_versions_are_gone() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        let remove = RemoveDirectory { dir };
        assert_eq!(bench.serve(remove.clone()), Err(Refusal::Changed));
        let early = settle(&mut bench, dir, DirectoryOutcome::Removed, T1);
        assert_eq!(early, Err(Refusal::Changed));
        bench.create_file_as(dir, "f", Replace::Never).unwrap();
        let unlink = UnlinkFile::new(dir, name("f"));
        bench.change(unlink).unwrap();
        detach(&mut bench, dir, T1).unwrap();
        assert_eq!(bench.serve(remove.clone()), Err(Refusal::Locked));
        for _ in 0..2 {
            let settled = settle(&mut bench, dir, DirectoryOutcome::Removed, T1);
            assert_eq!(settled, Ok(ShardReply::Done));
        }
        assert_eq!(detach(&mut bench, dir, T1), Ok(ShardReply::Done));
        assert_eq!(detach(&mut bench, dir, T2), Err(Refusal::NotFound));
        assert_eq!(bench.serve(remove.clone()), Err(Refusal::NotEmpty));
        let version = bench.versions(dir).remove(0);
        let collect = CollectVersion {
            dir,
            key: version.key,
            inode: version.inode,
        };
        bench.serve(collect).unwrap();
        // Normally the name would be an old version by now. Here it must be removed before the
        // directory.
        let lock = LockDentry {
            dir: ROOT,
            name: name("d"),
            purpose: LockPurpose::Source { expected: None },
            transaction: T1,
        };
        bench.serve(lock).unwrap();
        let release = ReleaseDentry {
            dir: ROOT,
            name: name("d"),
            action: eggs_proto::shard::ReleaseAction::RemoveDeleted,
            transaction: T1,
        };
        bench.serve(release).unwrap();
        let version = bench.versions(ROOT).remove(0);
        let collect = CollectVersion {
            dir: ROOT,
            key: version.key,
            inode: dir,
        };
        assert_eq!(bench.serve(collect.clone()), Err(Refusal::NotEmpty));
        assert_eq!(bench.serve(remove.clone()), Ok(ShardReply::Done));
        assert_eq!(bench.serve(remove), Ok(ShardReply::Done));
        assert_eq!(bench.serve(collect), Ok(ShardReply::Done));
        let settled = settle(&mut bench, dir, DirectoryOutcome::Removed, T1);
        assert_eq!(settled, Ok(ShardReply::Done));
    }

    #[test]
    fn a_move_changes_the_parent_and_ends_the_bar() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        let parent = bench.create_directory("p", 2);
        detach(&mut bench, dir, T1).unwrap();
        let outcome = DirectoryOutcome::Moved { parent };
        let moved = settle(&mut bench, dir, outcome, T1);
        assert_eq!(moved, Ok(ShardReply::Done));
        match bench.query(&ShardQuery::Directory(DescribeDirectory { dir })) {
            Ok(ShardReply::Directory(info)) => {
                assert!(info.parent == parent && !info.removed);
            }
            other => panic!("{other:?}"),
        }
        assert!(bench.create_file_as(dir, "f", Replace::Never).is_ok());
        let root = settle(&mut bench, ROOT, outcome, T1);
        assert_eq!(root, Err(Refusal::Invalid(InvalidArgument::Kind)));
    }
}
