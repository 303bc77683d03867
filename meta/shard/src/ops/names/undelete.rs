//! Restores an old version of a file or symlink: it becomes a dentry again.
//!
//! **Invariant:** the collector never destroys a restored file. The order of the two decides which
//! one is refused:
//!
//! - For a file of this shard, `CollectVersion` removes the old version and marks the file in one
//!   step.
//! - For a file of another shard, `BeginCollect` marks the old version first. The mark is never
//!   removed.
//!
//! A late request finds no old version, because a name that is used again has another creation
//! time.
//!
//! The number of owners stays the same: first the old version owns the file, then the dentry.

use eggs_proto::shard::{NewDentry, UndeleteFile, VersionKey};
use eggs_proto::{InodeId, Name, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::collect::collect_version::find_version;
use crate::records::VersionRecord;
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for UndeleteFile {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<NewDentry> {
        let mut dir = OpenDirectory::open_attached(state, self.dir)?;
        let version = check_restorable(state, self.dir, &self.key, self.inode)?;
        if self.inode.is_directory() {
            return Err(Refusal::NeedsCoordinator.into());
        }
        dir.replace_existing(state, &self.name, self.replace)?;
        restore_version(state, &mut dir, &self.key, version, &self.name)?;
        dir.close(state)?;
        Ok(NewDentry {
            inode: self.inode,
            created: state.name_time,
        })
    }
}

/// Turns a restorable old version into the dentry of a free name.
pub(crate) fn restore_version(
    state: &mut ShardState<'_>,
    dir: &mut OpenDirectory,
    key: &VersionKey,
    version: VersionRecord,
    name: &Name,
) -> OpResult<()> {
    dir.set_version(state, key, None)?;
    dir.enter_target(state, name, version.target())?;
    state.restored_name(version.target())
}

/// Refuses an old version that is gone, is being collected, or does not own its inode.
pub(crate) fn check_restorable(
    state: &ShardState<'_>,
    dir: InodeId,
    key: &VersionKey,
    inode: InodeId,
) -> OpResult<VersionRecord> {
    let version = find_version(state, dir, key, inode)?;
    if version.owned && !version.collecting {
        Ok(version)
    } else {
        Err(Refusal::NoVersion.into())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        BeginCollect, CollectVersion, OldVersion, RenameDentry, Replace, ShardChange, ShardReply,
        UndeleteFile, UnlinkFile,
    };

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, name};

    fn change(version: &OldVersion, text: &str, replace: Replace) -> ShardChange {
        ShardChange::Undelete(UndeleteFile {
            dir: ROOT,
            key: version.key.clone(),
            inode: version.inode,
            name: name(text),
            replace,
        })
    }

    fn unlink(bench: &mut Bench, text: &str) -> OldVersion {
        let unlink = UnlinkFile::new(ROOT, name(text));
        bench.change(unlink).unwrap();
        let newest = bench.versions(ROOT).into_iter();
        newest.max_by_key(|version| version.removed).unwrap()
    }

    fn undelete(bench: &mut Bench, version: &OldVersion, text: &str) -> Result<InodeId, Refusal> {
        match bench.change(change(version, text, Replace::Never))? {
            ShardReply::Published(NewDentry { inode, .. }) => Ok(inode),
            other => panic!("{other:?}"),
        }
    }

    fn collect(bench: &mut Bench, version: &OldVersion) -> Answer {
        bench.serve(CollectVersion {
            dir: ROOT,
            key: version.key.clone(),
            inode: version.inode,
        })
    }

    #[test]
    fn undelete_restores_a_file_once() {
        let mut bench = Bench::new();
        let file = bench.create_big_file("a");
        let before = bench.stat(file).unwrap();
        let old = unlink(&mut bench, "a");
        assert_eq!(undelete(&mut bench, &old, "a"), Ok(file));
        assert_eq!(bench.lookup(ROOT, "a"), Ok(file));
        assert_eq!(bench.stat(file), Ok(before));
        assert_eq!(bench.versions(ROOT), []);
        let again = undelete(&mut bench, &old, "b");
        assert_eq!(again, Err(Refusal::NoVersion));
        let newer = unlink(&mut bench, "a");
        assert_ne!(newer.key, old.key);
        assert_eq!(undelete(&mut bench, &newer, "b"), Ok(file));
    }

    #[test]
    fn undelete_replaces_a_taken_name_only_if_permitted() {
        let mut bench = Bench::new();
        let first = bench.create_file("a");
        let old = unlink(&mut bench, "a");
        let second = bench.create_file("a");
        bench.create_directory("d", 1);
        let taken = undelete(&mut bench, &old, "a");
        assert_eq!(taken, Err(Refusal::Exists));
        let directory = bench.change(change(&old, "d", Replace::Files));
        assert_eq!(directory, Err(Refusal::IsDirectory));
        bench.change(change(&old, "a", Replace::Files)).unwrap();
        assert_eq!(bench.lookup(ROOT, "a"), Ok(first));
        let versions = bench.versions(ROOT);
        assert_eq!(versions.len(), 1);
        assert!(versions[0].owned && versions[0].inode == second);
    }

    #[test]
    fn of_an_undelete_and_a_collection_one_is_refused() {
        let none = Err(Refusal::NoVersion);
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let old = unlink(&mut bench, "a");
        let mut other = bench.clone();
        assert_eq!(undelete(&mut bench, &old, "a"), Ok(file));
        assert_eq!(collect(&mut bench, &old), none);
        assert_eq!(collect(&mut other, &old), Ok(ShardReply::Done));
        assert_eq!(undelete(&mut other, &old, "a"), Err(Refusal::NoVersion));
        // The same holds for a collection that arrives after the file was deleted again.
        let newer = unlink(&mut bench, "a");
        assert_eq!(collect(&mut bench, &old), none);
        assert_eq!(undelete(&mut bench, &newer, "a"), Ok(file));
    }

    #[test]
    fn undelete_refuses_marked_and_renamed_versions() {
        let mut bench = Bench::new();
        bench.create_file("a");
        let old = unlink(&mut bench, "a");
        let begin = BeginCollect {
            dir: ROOT,
            key: old.key.clone(),
            inode: old.inode,
        };
        bench.serve(begin).unwrap();
        let marked = undelete(&mut bench, &old, "a");
        assert_eq!(marked, Err(Refusal::NoVersion));
        bench.create_file("b");
        let rename = RenameDentry {
            dir: ROOT,
            source: name("b"),
            target: name("c"),
            replace: Replace::Never,
        };
        bench.change(rename).unwrap();
        let versions = bench.versions(ROOT).into_iter();
        let moved = versions.max_by_key(|version| version.removed).unwrap();
        let elsewhere = undelete(&mut bench, &moved, "b");
        assert_eq!(elsewhere, Err(Refusal::NoVersion));
    }
}
