//! Restores an old version of a file or symlink: its owned snapshot becomes a current dentry.
//!
//! **Invariant:** the collector never destroys a restored file. The order of the two decides which
//! one is refused:
//!
//! - For a file of this shard, `CollectSnapshot` removes the snapshot and marks the file in one
//!   step.
//! - For a file of another shard, `BeginCollect` marks the snapshot first. The mark is never
//!   removed.
//!
//! A late request finds no snapshot, because a name that is used again has another creation time.
//!
//! The number of owners stays the same: first the snapshot owns the file, then the dentry.

use eggs_proto::shard::{NewDentry, SnapshotKey, UndeleteFile};
use eggs_proto::{InodeId, Name, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::collect::collect_snapshot::find_version;
use crate::records::SnapshotRecord;
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for UndeleteFile {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<NewDentry> {
        let mut dir = OpenDirectory::open_attached(state, self.dir)?;
        let snapshot = check_restorable(state, self.dir, &self.key, self.inode)?;
        if self.inode.is_directory() {
            return Err(Refusal::NeedsCoordinator.into());
        }
        dir.replace_existing(state, &self.name, self.replace)?;
        restore_snapshot(state, &mut dir, &self.key, snapshot, &self.name)?;
        dir.close(state)?;
        Ok(NewDentry {
            inode: self.inode,
            created: state.name_time,
        })
    }
}

/// Turns a restorable snapshot into the dentry of a free name.
pub(crate) fn restore_snapshot(
    state: &mut ShardState<'_>,
    dir: &mut OpenDirectory,
    key: &SnapshotKey,
    snapshot: SnapshotRecord,
    name: &Name,
) -> OpResult<()> {
    dir.set_snapshot(state, key, None)?;
    dir.enter_target(state, name, snapshot.target())?;
    state.restored_name(snapshot.target())
}

/// Refuses a snapshot that is gone, is being collected, or does not own its inode.
pub(crate) fn check_restorable(
    state: &ShardState<'_>,
    dir: InodeId,
    key: &SnapshotKey,
    inode: InodeId,
) -> OpResult<SnapshotRecord> {
    let snapshot = find_version(state, dir, key, inode)?;
    if snapshot.owned && !snapshot.collecting {
        Ok(snapshot)
    } else {
        Err(Refusal::NoSnapshot.into())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{
        BeginCollect, CollectSnapshot, RenameDentry, Replace, ShardChange, ShardReply, Snapshot,
        UndeleteFile, UnlinkFile,
    };

    use super::*;
    use crate::testing::{Answer, Bench, ROOT, name};

    fn change(snapshot: &Snapshot, text: &str, replace: Replace) -> ShardChange {
        ShardChange::Undelete(UndeleteFile {
            dir: ROOT,
            key: snapshot.key.clone(),
            inode: snapshot.inode,
            name: name(text),
            replace,
        })
    }

    fn unlink(bench: &mut Bench, text: &str) -> Snapshot {
        let unlink = UnlinkFile {
            dir: ROOT,
            name: name(text),
            expected: None,
        };
        bench.change(unlink).unwrap();
        let newest = bench.snapshots(ROOT).into_iter();
        newest.max_by_key(|snapshot| snapshot.removed).unwrap()
    }

    fn undelete(bench: &mut Bench, snapshot: &Snapshot, text: &str) -> Result<InodeId, Refusal> {
        match bench.change(change(snapshot, text, Replace::Never))? {
            ShardReply::Linked(NewDentry { inode, .. }) => Ok(inode),
            other => panic!("{other:?}"),
        }
    }

    fn collect(bench: &mut Bench, snapshot: &Snapshot) -> Answer {
        bench.serve(CollectSnapshot {
            dir: ROOT,
            key: snapshot.key.clone(),
            inode: snapshot.inode,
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
        assert_eq!(bench.snapshots(ROOT), []);
        let again = undelete(&mut bench, &old, "b");
        assert_eq!(again, Err(Refusal::NoSnapshot));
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
        let snapshots = bench.snapshots(ROOT);
        assert_eq!(snapshots.len(), 1);
        assert!(snapshots[0].owned && snapshots[0].inode == second);
    }

    #[test]
    fn of_an_undelete_and_a_collection_one_is_refused() {
        let none = Err(Refusal::NoSnapshot);
        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let old = unlink(&mut bench, "a");
        let mut other = bench.clone();
        assert_eq!(undelete(&mut bench, &old, "a"), Ok(file));
        assert_eq!(collect(&mut bench, &old), none);
        assert_eq!(collect(&mut other, &old), Ok(ShardReply::Done));
        assert_eq!(undelete(&mut other, &old, "a"), Err(Refusal::NoSnapshot));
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
        assert_eq!(marked, Err(Refusal::NoSnapshot));
        bench.create_file("b");
        let rename = RenameDentry {
            dir: ROOT,
            source: name("b"),
            target: name("c"),
            replace: Replace::Never,
        };
        bench.change(rename).unwrap();
        let snapshots = bench.snapshots(ROOT).into_iter();
        let moved = snapshots.max_by_key(|snapshot| snapshot.removed).unwrap();
        let elsewhere = undelete(&mut bench, &moved, "b");
        assert_eq!(elsewhere, Err(Refusal::NoSnapshot));
    }
}
