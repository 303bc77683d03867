//! Releases a locked dentry, with or without a change. Succeeds if the transaction does not hold
//! the lock (any more).
//!
//! If the dentry changes, the old inode becomes an old version. The old version owns an inode that
//! is replaced. It does not own one that is moved or exchanged, because that inode has another
//! name.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{ReleaseAction, ReleaseDentry};
use eggs_proto::{InvalidArgument, Name, ReferenceId, TransactionId};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{DentryRecord, DentryTarget, LockedFor};
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState, VersionOwnership};

impl Operation for ReleaseDentry {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut dir = OpenDirectory::open(state, self.dir)?;
        let Some(dentry) = dir.get(state, &self.name)? else {
            return Ok(());
        };
        let Some(lock) = dentry
            .lock
            .filter(|lock| lock.transaction == self.transaction)
        else {
            return Ok(());
        };
        match self.action {
            ReleaseAction::Keep => {
                let created = match planted(Bug::RollbackWithWrongCreationTime) {
                    false => dentry.created,
                    true => state.now,
                };
                let unlocked = DentryRecord {
                    lock: None,
                    created,
                    ..dentry
                };
                let stays = dentry.target != DentryTarget::Placeholder;
                dir.set_dentry(state, &self.name, stays.then_some(unlocked))?;
                dir.close_untouched(state)?;
            }
            ReleaseAction::Set { inode } => {
                remove_name(
                    state,
                    &mut dir,
                    &self.name,
                    ownership_when_set(lock.purpose),
                )?;
                state.add_owner(inode)?;
                dir.enter_inode(state, &self.name, inode)?;
                dir.close(state)?;
            }
            ReleaseAction::RemoveMoved => {
                remove_name(state, &mut dir, &self.name, VersionOwnership::Elsewhere)?;
                dir.close(state)?;
            }
            ReleaseAction::RemoveDeleted => {
                // A file is only removed here by a rename that has linked it under its new name.
                let target = linked_target(state, dentry.target, self.transaction);
                if target != dentry.target {
                    dir.set_dentry(state, &self.name, Some(DentryRecord { target, ..dentry }))?;
                }
                remove_name(state, &mut dir, &self.name, VersionOwnership::Owned)?;
                dir.close(state)?;
            }
            ReleaseAction::SetLink { file } => {
                let reference = ReferenceId::of_target(self.transaction);
                remove_name(state, &mut dir, &self.name, VersionOwnership::Owned)?;
                let target = state.take_reference(file, reference)?;
                dir.enter_target(state, &self.name, target)?;
                dir.close(state)?;
            }
            ReleaseAction::SetAside { file, successor } => {
                if file.is_directory() || file.shard() == state.shard {
                    return Err(InvalidArgument::Kind.into());
                }
                let unlocked = DentryRecord {
                    lock: None,
                    ..dentry
                };
                let stays = dentry.target != DentryTarget::Placeholder;
                dir.set_dentry(state, &self.name, stays.then_some(unlocked))?;
                let place = EntryName::new(self.dir, self.name);
                state.enter_version(&mut dir, file, &place, successor)?;
                dir.close_untouched(state)?;
            }
            ReleaseAction::KeepLinked => {
                let linked = DentryRecord {
                    lock: None,
                    target: linked_target(state, dentry.target, self.transaction),
                    ..dentry
                };
                let stays = dentry.target != DentryTarget::Placeholder;
                dir.set_dentry(state, &self.name, stays.then_some(linked))?;
                dir.close_untouched(state)?;
            }
        }
        Ok(())
    }
}

/// The target of the source of a link. If that name had no reference to a file of another shard,
/// `AddReference` has given it one.
fn linked_target(
    state: &ShardState<'_>,
    target: DentryTarget,
    link: TransactionId,
) -> DentryTarget {
    match target {
        DentryTarget::Inode(file) if !file.is_directory() && file.shard() != state.shard => {
            DentryTarget::Reference(file, ReferenceId::of_source(link))
        }
        target => target,
    }
}

fn ownership_when_set(purpose: LockedFor) -> VersionOwnership {
    match purpose {
        LockedFor::Target => VersionOwnership::Owned,
        LockedFor::Source | LockedFor::Exchange => VersionOwnership::Elsewhere,
    }
}

fn remove_name(
    state: &mut ShardState<'_>,
    dir: &mut OpenDirectory,
    name: &Name,
    ownership: VersionOwnership,
) -> OpResult<()> {
    let inode = dir.get(state, name)?.and_then(|dentry| dentry.inode());
    dir.move_to_version(state, name, ownership)?;
    match (ownership, inode) {
        (VersionOwnership::Elsewhere, Some(inode)) => state.remove_owner(inode),
        (VersionOwnership::Elsewhere, None) | (VersionOwnership::Owned, _) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{LockDentry, LockPurpose, NewTransient, Replace, ShardReply};
    use eggs_proto::{InodeId, InodeKind, Refusal};

    use super::*;
    use crate::testing::{Bench, ROOT, T1, T2, name};

    fn lock_source(bench: &mut Bench, dir: InodeId, text: &str) {
        let purpose = LockPurpose::Source { expected: None };
        lock(bench, dir, text, purpose);
    }

    fn lock_target(bench: &mut Bench, dir: InodeId, text: &str, replace: Replace) {
        let kind = InodeKind::File;
        lock(bench, dir, text, LockPurpose::Target { replace, kind });
    }

    fn lock(bench: &mut Bench, dir: InodeId, text: &str, purpose: LockPurpose) {
        bench
            .serve(LockDentry {
                dir,
                name: name(text),
                purpose,
                transaction: T1,
            })
            .unwrap();
    }

    /// Releases twice, because a repeat must succeed.
    fn release(bench: &mut Bench, dir: InodeId, text: &str, action: ReleaseAction) {
        for _ in 0..2 {
            let change = ReleaseDentry {
                dir,
                name: name(text),
                action,
                transaction: T1,
            };
            assert_eq!(bench.serve(change), Ok(ShardReply::Done));
        }
    }

    #[test]
    fn a_rename_across_directories_of_one_shard_keeps_one_owner() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        let inode = bench.create_file("a");
        let replaced = bench.create_file_as(dir, "b", Replace::Never).unwrap();
        lock_source(&mut bench, ROOT, "a");
        lock_target(&mut bench, dir, "b", Replace::Files);
        release(&mut bench, dir, "b", ReleaseAction::Set { inode });
        release(&mut bench, ROOT, "a", ReleaseAction::RemoveMoved);
        assert_eq!(bench.lookup(dir, "b"), Ok(inode));
        assert_eq!(bench.lookup(ROOT, "a"), Err(Refusal::NotFound));
        assert!(!bench.versions(ROOT)[0].owned);
        let left = bench.versions(dir);
        assert!(left[0].owned && left[0].inode == replaced);
    }

    #[test]
    fn a_deleted_name_leaves_an_owned_version() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        lock_source(&mut bench, ROOT, "d");
        release(&mut bench, ROOT, "d", ReleaseAction::RemoveDeleted);
        let versions = bench.versions(ROOT);
        assert!(versions.len() == 1 && versions[0].owned && versions[0].inode == dir);
    }

    /// A rename goes on as a link if its source has other names. Another rename may replace that
    /// source just then, with a file that has none.
    #[test]
    fn a_rename_by_link_leaves_its_reference_with_the_version() {
        let mut bench = Bench::new();
        let inode = InodeId::new(InodeKind::File, eggs_proto::ShardId(9), 1);
        lock_target(&mut bench, ROOT, "a", Replace::Files);
        release(&mut bench, ROOT, "a", ReleaseAction::Set { inode });
        lock(&mut bench, ROOT, "a", LockPurpose::Link { expected: None });
        release(&mut bench, ROOT, "a", ReleaseAction::RemoveDeleted);
        let reference = bench.versions(ROOT)[0].reference;
        assert_eq!(reference, Some(ReferenceId::of_source(T1)));
    }

    #[test]
    fn an_exchange_leaves_both_inodes_alive() {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        let a = bench.create_file("a");
        let b = bench.create_file_as(dir, "b", Replace::Never).unwrap();
        lock_source(&mut bench, ROOT, "a");
        lock_target(&mut bench, dir, "b", Replace::Exchange);
        release(&mut bench, dir, "b", ReleaseAction::Set { inode: a });
        release(&mut bench, ROOT, "a", ReleaseAction::Set { inode: b });
        assert_eq!(bench.lookup(dir, "b"), Ok(a));
        assert_eq!(bench.lookup(ROOT, "a"), Ok(b));
        assert!(!bench.versions(ROOT)[0].owned && !bench.versions(dir)[0].owned);
    }

    #[test]
    fn foreign_release_is_ignored_and_keep_only_unlocks() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let before = bench.stat(ROOT).unwrap();
        lock_source(&mut bench, ROOT, "a");
        let foreign = ReleaseDentry {
            dir: ROOT,
            name: name("a"),
            action: ReleaseAction::RemoveDeleted,
            transaction: T2,
        };
        assert_eq!(bench.serve(foreign), Ok(ShardReply::Done));
        assert_eq!(bench.lookup(ROOT, "a"), Err(Refusal::Locked));
        release(&mut bench, ROOT, "a", ReleaseAction::Keep);
        assert_eq!(bench.lookup(ROOT, "a"), Ok(file));
        assert_eq!(bench.stat(ROOT).unwrap(), before);
    }

    #[test]
    fn name_cannot_be_set_to_an_unpublished_local_file() {
        let mut bench = Bench::new();
        let NewTransient { file: inode, .. } = bench.create_transient();
        lock_target(&mut bench, ROOT, "a", Replace::Never);
        let set = ReleaseDentry {
            dir: ROOT,
            name: name("a"),
            action: ReleaseAction::Set { inode },
            transaction: T1,
        };
        assert_eq!(bench.serve(set), Err(Refusal::NotFound));
    }
}
