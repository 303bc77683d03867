//! Removes an old version. If it owns a file of this shard, the file expires.
//!
//! The collector must first remove an old version's directory. For a file of another shard, it must
//! first mark the old version with `BeginCollect`. Undelete refuses marked old versions.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{CollectVersion, VersionKey};
use eggs_proto::{InodeId, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{FileLifecycle, VersionRecord};
use crate::result::OpResult;
use crate::state::{OpenDirectory, References, ShardState, shorten_note};

impl Operation for CollectVersion {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut dir = OpenDirectory::open(state, self.dir)?;
        let version = find_version(state, dir.id, &self.key, self.inode)?;
        if version.owned || planted(Bug::CollectIgnoresOwnership) {
            let here = self.inode.shard() == state.shard;
            match (self.inode.is_directory(), here) {
                (true, true) if state.read().inode(self.inode)?.is_some() => {
                    return Err(Refusal::NotEmpty.into());
                }
                // The collector knows whether a directory of another shard is removed.
                (true, true | false) => {}
                (false, true) => release_file(state, &self.key, self.inode)?,
                (false, false) if version.collecting => {}
                (false, false) => return Err(Refusal::NoVersion.into()),
            }
        }
        dir.set_version(state, &self.key, None)?;
        dir.close_untouched(state)?;
        Ok(())
    }
}

/// The old version of this name and inode.
pub(crate) fn find_version(
    state: &ShardState<'_>,
    dir: InodeId,
    key: &VersionKey,
    inode: InodeId,
) -> OpResult<VersionRecord> {
    match state.read().version(dir, key)? {
        Some(version) if version.inode == inode => Ok(version),
        Some(_) | None => Err(Refusal::NoVersion.into()),
    }
}

/// Marks the file for destruction, unless another name owns it too.
///
/// A rename across directories has two owners after it has set the target and before it removes the
/// source. The collection then has to wait, because removing the source only subtracts one owner.
fn release_file(state: &mut ShardState<'_>, key: &VersionKey, inode: InodeId) -> OpResult<()> {
    let file = state.read().file(inode)?;
    state.read().check_closed(inode, state.steady)?;
    match file.lifecycle {
        FileLifecycle::CrossLinked {
            owners,
            away,
            names,
        } => {
            let left = References {
                owners: owners.saturating_sub(1),
                away,
                names,
            };
            state.leave_references(inode, file, left, &key.name.to_string())
        }
        FileLifecycle::Published { owners, .. } if owners > 1 => Err(Refusal::Locked.into()),
        FileLifecycle::Published { .. } => {
            let note = shorten_note(key.name.to_string());
            Ok(state.give_up_file(inode, file, state.steady, note)?)
        }
        FileLifecycle::Transient(_) | FileLifecycle::Held { .. } => Ok(()), // given up already
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        BeginCollect, CollectVersion, CreateSymlink, LockDentry, LockPurpose, NewTransient,
        OldVersion, ReleaseAction, ReleaseDentry, RenameDentry, Replace, ShardChange, ShardReply,
        UnlinkFile,
    };
    use eggs_proto::{Cookie, InodeKind, ShardId};

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, T1, name};

    fn collect(bench: &mut Bench, version: &OldVersion) -> Answer {
        bench.serve(CollectVersion {
            dir: ROOT,
            key: version.key.clone(),
            inode: version.inode,
        })
    }

    fn unlink(bench: &mut Bench, text: &str) {
        let change = UnlinkFile::new(ROOT, name(text));
        bench.change(change).unwrap();
    }

    #[test]
    fn a_collected_file_is_destroyed_and_its_blocks_are_garbage() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        unlink(&mut bench, "a");
        let versions = bench.versions(ROOT);
        let mut other = versions[0].clone();
        other.inode = bench.create_file("b");
        assert_eq!(collect(&mut bench, &other), Err(Refusal::NoVersion));
        assert_eq!(collect(&mut bench, &versions[0]), Ok(ShardReply::Done));
        let again = collect(&mut bench, &versions[0]);
        assert_eq!(again, Err(Refusal::NoVersion));
        assert_eq!(bench.versions(ROOT), []);
        let published = bench.publish_over(
            NewTransient {
                file,
                cookie: Cookie(0),
            },
            "c",
        );
        assert_eq!(published, Err(Refusal::BadCookie));
        assert_eq!(bench.destroy(file), Ok(1));
        assert_eq!(bench.garbage().len(), 6);
    }

    #[test]
    fn a_symlink_is_collected_like_a_file() {
        let mut bench = Bench::new();
        let change = CreateSymlink {
            dir: ROOT,
            name: name("s"),
            target: b"x".to_vec(),
            attributes: crate::testing::NEW,
        };
        bench.change(change).unwrap();
        let inode = bench.lookup(ROOT, "s").unwrap();
        unlink(&mut bench, "s");
        let versions = bench.versions(ROOT);
        assert_eq!(collect(&mut bench, &versions[0]), Ok(ShardReply::Done));
        assert_eq!(bench.destroy(inode), Ok(1));
        assert_eq!(bench.stat(inode), Err(Refusal::NotFound));
    }

    #[test]
    fn collecting_an_unowned_version_keeps_the_inode() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let change = RenameDentry {
            dir: ROOT,
            source: name("a"),
            target: name("b"),
            replace: Replace::Never,
        };
        bench.change(change).unwrap();
        let versions = bench.versions(ROOT);
        assert_eq!(collect(&mut bench, &versions[0]), Ok(ShardReply::Done));
        assert_eq!(bench.lookup(ROOT, "b"), Ok(file));
    }

    #[test]
    fn a_file_that_is_still_being_moved_is_not_collected() {
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let source = LockPurpose::Source { expected: None };
        let target = LockPurpose::Target {
            replace: Replace::Never,
            kind: InodeKind::File,
        };
        for (text, purpose) in [("a", source), ("b", target)] {
            let lock = LockDentry {
                dir: ROOT,
                name: name(text),
                purpose,
                transaction: T1,
            };
            bench.serve(lock).unwrap();
        }
        let release = |text, action| {
            ShardChange::ReleaseDentry(ReleaseDentry {
                dir: ROOT,
                name: name(text),
                action,
                transaction: T1,
            })
        };
        let set = ReleaseAction::Set { inode: file };
        bench.serve(release("b", set)).unwrap();
        unlink(&mut bench, "b");
        let versions = bench.versions(ROOT);
        assert_eq!(collect(&mut bench, &versions[0]), Err(Refusal::Locked));
        bench
            .serve(release("a", ReleaseAction::RemoveMoved))
            .unwrap();
        assert_eq!(collect(&mut bench, &versions[0]), Ok(ShardReply::Done));
        assert_eq!(bench.destroy(file), Ok(1));
    }

    #[test]
    fn a_file_of_another_shard_must_be_marked_first() {
        let mut bench = Bench::new();
        let inode = InodeId::new(InodeKind::File, ShardId(9), 1);
        let lock = LockDentry {
            dir: ROOT,
            name: name("f"),
            purpose: LockPurpose::Target {
                replace: Replace::Never,
                kind: InodeKind::File,
            },
            transaction: T1,
        };
        bench.serve(lock).unwrap();
        let set = ReleaseDentry {
            dir: ROOT,
            name: name("f"),
            action: ReleaseAction::Set { inode },
            transaction: T1,
        };
        bench.serve(set).unwrap();
        unlink(&mut bench, "f");
        let versions = bench.versions(ROOT);
        let early = collect(&mut bench, &versions[0]);
        assert_eq!(early, Err(Refusal::NoVersion));
        let begin = BeginCollect {
            dir: ROOT,
            key: versions[0].key.clone(),
            inode,
        };
        assert_eq!(bench.serve(begin.clone()), Ok(ShardReply::Done));
        assert_eq!(bench.serve(begin), Ok(ShardReply::Done));
        assert!(bench.versions(ROOT)[0].collecting);
        assert_eq!(collect(&mut bench, &versions[0]), Ok(ShardReply::Done));
    }
}
