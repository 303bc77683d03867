//! Which changes a retention lock could forbid (ADR 82). The leader checks them against the locks
//! above their directories.
//!
//! A lock forbids all changes of stored content, appends included. The shard cannot verify the
//! bytes that an append stores anew, and the client chooses where replaced content is kept.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::retention::RetentionDemand;
use eggs_proto::shard::{
    BeginCollect, CollectVersion, DraftEnding, ShardChange as C, SnapshotUpdate, UpdateSnapshot,
};
use eggs_proto::snapshot::{SnapshotInfo, SnapshotOrigin};
use eggs_proto::{ShardId, Time, server_change, transient_write};

use crate::draft_terms;
use crate::records::InodeRecord;
use crate::state::StateReader;

/// Returns what a change would destroy; `None` if no lock can forbid it.
pub fn lock_demand(
    shard: ShardId,
    store: &dyn StoreRead,
    change: &C,
    steady: Time,
) -> Result<Option<RetentionDemand>, Fault> {
    let read = StateReader::new(shard, store);
    let replaced_by = |draft| draft_terms(shard, store, draft).map(|terms| terms?.replaces);
    let rewritten = match change {
        C::BeginCollect(BeginCollect { dir, key, inode })
        | C::CollectVersion(CollectVersion { dir, key, inode }) => {
            let found = read.version(*dir, key)?;
            // A marked old version is past saving. So is a directory, which is removed first.
            let is_last_step = inode.is_directory() && matches!(change, C::CollectVersion(_));
            if is_last_step || found.is_some_and(|found| found.collecting) {
                return Ok(None);
            }
            // A change that is not applied yet may be about to create a missing old version.
            let age_ms = found.map_or(0, |found| steady.ms_since(found.removed_steady));
            return Ok(Some(RetentionDemand::Erases { dir: *dir, age_ms }));
        }
        C::UpdateSnapshot(_) => {
            // A mirror replaces its own snapshots all the time. Their content stays in old
            // versions.
            let deleted = deleted_snapshot(shard, store, change)?;
            let deleted = deleted.filter(|info| info.origin != SnapshotOrigin::Mirror);
            return Ok(deleted.map(|info| RetentionDemand::Erases {
                dir: info.id.tree,
                age_ms: steady.ms_since(info.created_steady),
            }));
        }
        C::Commit(commit) if commit.draft.is_some() => replaced_by(commit.file)?,
        C::Commit(commit) => Some(commit.file),
        C::SaveDraft(save) => save.terms.replaces,
        C::RenewDraft(renew) => renew.terms.replaces,
        C::EndDraft(end) => match end.ending {
            DraftEnding::Show => replaced_by(end.file)?,
            DraftEnding::SetAside => None,
        },
        // A file that loses its name becomes an old version.
        C::Publish(_)
        | C::CreateFile(_)
        | C::Symlink(_)
        | C::Unlink(_)
        | C::ExpireFile(_)
        | C::HardLink(_)
        | C::Rename(_)
        | C::Undelete(_)
        | C::Delegation(_)
        | C::Delegate(_)
        | eggs_proto::local_transaction!()
        | C::MarkDeleted(_)
        | C::DiscardVersion(_) => None,
        transient_write!()
        | server_change!()
        | C::BeginSnapshot(_)
        | C::ScheduleSnapshots(_)
        | C::ScheduleThinned(_)
        | C::FreezeInodes(_)
        | C::FreezeAndClean(_)
        | C::RecordEntries(_)
        | C::StoreDigests(_)
        | C::ReserveName(_)
        | C::SetLocks(_)
        | C::SetAttributes(_)
        | C::SetXattr(_)
        | C::RemoveXattr(_)
        | C::SetPolicy(_)
        | C::ClearPolicy(_) => None,
    };
    let record = rewritten.map(|file| read.inode(file)).transpose()?;
    Ok(match record.flatten() {
        Some(InodeRecord::File(file)) if file.lifecycle.is_owned() && file.size() > 0 => {
            let parents = file.directories().collect();
            Some(RetentionDemand::Rewrites { parents })
        }
        Some(InodeRecord::File(_) | InodeRecord::Directory(_)) | None => None,
    })
}

/// Returns the published snapshot that a change would delete.
pub fn deleted_snapshot(
    shard: ShardId,
    store: &dyn StoreRead,
    change: &C,
) -> Result<Option<SnapshotInfo>, Fault> {
    let C::UpdateSnapshot(UpdateSnapshot {
        snapshot,
        update: SnapshotUpdate::Delete | SnapshotUpdate::DeleteHeld,
    }) = change
    else {
        return Ok(None);
    };
    let catalog = StateReader::new(shard, store).catalog(snapshot.tree)?;
    Ok(catalog.published().find(|it| it.id == *snapshot).cloned())
}

#[cfg(test)]
mod tests {
    use eggs_proto::Refusal;
    use eggs_proto::shard::{ContentChange, EndDraft, OldVersion, RenewDraft, UnlinkFile};

    use super::*;
    use crate::testing::{Bench, ROOT, commit, name, place, terms};

    fn demand(bench: &Bench, change: impl Into<C>, steady: Time) -> Option<RetentionDemand> {
        lock_demand(ROOT.shard(), &bench.store, &change.into(), steady).unwrap()
    }

    fn unlink(bench: &mut Bench) -> OldVersion {
        let unlink = UnlinkFile::new(ROOT, name("a"));
        bench.change(unlink).unwrap();
        bench.versions(ROOT).remove(0)
    }

    #[test]
    fn a_purge_is_for_operators_and_states_the_age_of_the_version() {
        let mut bench = Bench::new();
        let (dir, inode) = (ROOT, bench.create_file("a"));
        let OldVersion {
            key,
            removed_steady,
            ..
        } = unlink(&mut bench);
        let later = removed_steady.plus_ms(7);
        let purge = BeginCollect {
            dir,
            key: key.clone(),
            inode,
        };
        let collect = CollectVersion { dir, key, inode };
        let erases = |age_ms| Some(RetentionDemand::Erases { dir, age_ms });
        assert_eq!(demand(&bench, purge.clone(), later), erases(7));
        assert_eq!(demand(&bench, collect.clone(), later), erases(7));
        assert_eq!(bench.change(purge.clone()), Err(Refusal::Forbidden));
        bench.serve(purge.clone()).unwrap();
        assert_eq!(demand(&bench, collect.clone(), later), None);
        bench.serve(collect).unwrap();
        assert_eq!(demand(&bench, purge, later), erases(0));
    }

    #[test]
    fn a_rewrite_concerns_the_directory_of_the_file_and_not_the_place_that_the_client_names() {
        let mut bench = Bench::new();
        let (stored, mut elsewhere) = (bench.create_file("a"), place("a"));
        elsewhere.dir = bench.create_directory("d", 9);
        let (content, terms) = (bench.inline_content(b"new"), terms(elsewhere, Some(stored)));
        bench.save(&content, terms.clone()).unwrap();
        let (file, cookie) = (content.file, content.cookie);
        let end = |ending| EndDraft {
            file,
            cookie,
            ending,
            new_name: None,
            is_unrecalled: false,
        };
        let append = C::from(commit(stored, ContentChange::Append(vec![1])));
        let renew = RenewDraft {
            file,
            cookie,
            terms,
        };
        let rewrites = Some(RetentionDemand::Rewrites {
            parents: vec![ROOT],
        });
        for change in [append.clone(), renew.into(), end(DraftEnding::Show).into()] {
            assert_eq!(demand(&bench, change, Time(0)), rewrites);
        }
        assert_eq!(demand(&bench, end(DraftEnding::SetAside), Time(0)), None);
        unlink(&mut bench);
        assert_eq!(demand(&bench, append, Time(0)), rewrites, "an old version");
    }
}
