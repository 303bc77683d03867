//! Takes a file or a delete marker off the list of versions of a name, and restores the version
//! that becomes the newest one. `state/version_list.rs` finds both.
//!
//! A discarded file stays an owned version, so that a user can restore it. Its age starts anew.

use eggs_proto::shard::{DiscardVersion, VersionKey, VersionKind};
use eggs_proto::{Refusal, Time};

use super::undelete::restore_version;
use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::collect::collect_version::find_version;
use crate::records::VersionRecord;
use crate::result::OpResult;
use crate::state::{DiscardPlan, DiscardTarget, OpenDirectory, ShardState, VersionOwnership};

impl Operation for DiscardVersion {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut dir = OpenDirectory::open(state, self.dir)?;
        let DiscardPlan { target, successor } = state.read().plan_discard(&self)?;
        state.next_name_time(self.dir, &self.name)?;
        let mut changes_name = false;
        match target {
            DiscardTarget::Current { search_end } => {
                discard_current(state, &mut dir, &self, search_end)?;
                changes_name = true;
            }
            DiscardTarget::Old((key, record)) => {
                let left = (!record.kind.is_marker()).then(|| as_discarded(record, state));
                dir.set_version(state, &key, left)?;
            }
        }
        if let Some((key, record)) = successor
            && dir.occupant(state, &self.name)?.is_none()
        {
            dir.record.check_attached()?;
            restore_version(state, &mut dir, &key, record, &self.name)?;
            changes_name = true;
        }
        if changes_name {
            dir.close(state)
        } else {
            dir.close_untouched(state)
        }
    }
}

/// Unlinks the current file, and marks its old version as discarded.
fn discard_current(
    state: &mut ShardState<'_>,
    dir: &mut OpenDirectory,
    request: &DiscardVersion,
    search_end: Time,
) -> OpResult<()> {
    let dentry = dir.get(state, &request.name)?.ok_or(Refusal::NoVersion)?;
    dir.move_to_version(state, &request.name, VersionOwnership::Owned)?;
    let key = VersionKey {
        hash: request.name.hash_in(dir.id),
        name: request.name.clone(),
        created: dentry.created,
    };
    let record = VersionRecord {
        search_end: Some(search_end),
        ..as_discarded(find_version(state, dir.id, &key, request.inode)?, state)
    };
    dir.set_version(state, &key, Some(record))
}

fn as_discarded(record: VersionRecord, state: &ShardState<'_>) -> VersionRecord {
    VersionRecord {
        kind: VersionKind::Discarded,
        removed_steady: state.steady.max(record.removed_steady), // an expired file stays longer
        ..record
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::InodeId;
    use eggs_proto::shard::{BeginCollect, OldVersion, Replace, ShardChange, UndeleteFile};

    use super::*;
    use crate::ops::names::mark_deleted::tests::mark;
    use crate::quota_charge;
    use crate::testing::{Bench, ROOT, name};

    fn write(bench: &mut Bench) -> InodeId {
        bench.create_file_as(ROOT, "a", Replace::Files).unwrap()
    }

    fn request(inode: InodeId, since: Time) -> ShardChange {
        ShardChange::DiscardVersion(DiscardVersion {
            dir: ROOT,
            name: name("a"),
            inode,
            since,
        })
    }

    /// Returns what the name stands for afterwards.
    fn discard(bench: &mut Bench, inode: InodeId) -> Result<Option<InodeId>, Refusal> {
        bench.change(request(inode, Time(0)))?;
        Ok(bench.lookup(ROOT, "a").ok())
    }

    fn version_of(bench: &Bench, inode: InodeId) -> OldVersion {
        let mut all = bench.versions(ROOT).into_iter();
        all.find(|old| old.inode == inode).unwrap()
    }

    #[test]
    fn discarding_the_newest_entry_restores_the_next_version() {
        let mut bench = Bench::new();
        let [first, second] = [write(&mut bench), write(&mut bench)];
        let markers = [None, None].map(|expected| mark(&mut bench, expected).unwrap());
        let third = write(&mut bench);
        assert_eq!(discard(&mut bench, third), Ok(None));
        assert_eq!(discard(&mut bench, markers[1]), Ok(None));
        assert_eq!(discard(&mut bench, markers[0]), Ok(Some(second)));
        assert_eq!(discard(&mut bench, second), Ok(Some(first)));
        assert_eq!(discard(&mut bench, first), Ok(None));
        for inode in [first, third, markers[0]] {
            assert_eq!(discard(&mut bench, inode), Err(Refusal::NoVersion));
        }
        let kinds = bench.versions(ROOT).into_iter().map(|old| old.kind);
        assert_eq!(kinds.collect::<Vec<_>>(), [VersionKind::Discarded; 3]);
    }

    #[test]
    fn discarded_older_version_gets_a_new_age_and_stays_restorable() {
        let mut bench = Bench::new();
        let [first, second] = [write(&mut bench), write(&mut bench)];
        let marker = mark(&mut bench, None).unwrap();
        let before = version_of(&bench, second);
        assert_eq!(discard(&mut bench, second), Ok(None));
        let after = version_of(&bench, second);
        assert!(after.removed_steady > before.removed_steady);
        assert_eq!((after.removed, after.owned), (before.removed, true));
        assert_eq!(discard(&mut bench, marker), Ok(Some(first)));
        let undelete = UndeleteFile {
            dir: ROOT,
            key: after.key,
            inode: second,
            name: name("b"),
            replace: Replace::Never,
        };
        bench.change(undelete).unwrap();
        assert_eq!(bench.lookup(ROOT, "b"), Ok(second));
    }

    #[test]
    fn discard_restores_no_unlisted_version() {
        let mut bench = Bench::new();
        let [first, second, third] = [(); 3].map(|()| write(&mut bench));
        let since = version_of(&bench, second).removed;
        let mut other = bench.clone();
        other.change(request(third, since)).unwrap();
        assert_eq!(other.lookup(ROOT, "a"), Err(Refusal::NotFound));
        let begin = BeginCollect {
            dir: ROOT,
            key: version_of(&bench, second).key,
            inode: second,
        };
        bench.serve(begin).unwrap();
        assert_eq!(discard(&mut bench, third), Ok(Some(first)));
        assert_eq!(discard(&mut bench, second), Ok(Some(first)));
    }

    #[test]
    fn a_search_skips_the_discarded_versions_in_one_step() {
        let mut bench = Bench::new();
        let files = [(); 5].map(|()| write(&mut bench));
        let oldest = version_of(&bench, files[0]).key.created;
        for file in files[1..].iter().rev() {
            discard(&mut bench, *file).unwrap();
        }
        let read = crate::state::StateReader::new(ROOT.shard(), &bench.store);
        let newest = read.version(ROOT, &version_of(&bench, files[1]).key);
        let search_end = newest.unwrap().unwrap().search_end;
        assert_eq!(search_end, Some(oldest.plus_ms(1)));
        assert_eq!(bench.lookup(ROOT, "a"), Ok(files[0]));
    }

    #[test]
    fn a_restored_version_is_charged_to_the_quota() {
        let mut bench = Bench::new();
        let charge = |bench: &Bench, inode| {
            let found = quota_charge(ROOT.shard(), &bench.store, &request(inode, Time(0)));
            found.unwrap().map(|(_, it)| (it.bytes, it.files))
        };
        let [first, second] = [write(&mut bench), write(&mut bench)];
        assert_eq!(charge(&bench, second), None);
        let marker = mark(&mut bench, None).unwrap();
        assert_eq!(charge(&bench, first), None);
        assert_eq!(charge(&bench, marker), Some((7, 1)));
    }
}
