//! What a change adds to the directory in which it happens. The leader checks it against the quotas
//! above the directory.
//!
//! Files count when they become visible. A file that is being written has no certain directory yet,
//! so its extents are not charged. A draft is checked whenever it is saved, because its end cannot
//! be refused.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::shard::{
    CommitContent, ContentChange, CreateSymlink, DiscardVersion, DraftTerms, HardLink, LastContent,
    PublishTarget, Replace, ShardChange as C,
};
use eggs_proto::{
    DELEGATION_CHANGES_MAX, InodeId, Name, QuotaCharge, QuotaRule, ShardId, server_change,
    transient_write,
};
use std::collections::BTreeMap;

use crate::records::InodeRecord;
use crate::result::split_refusal;
use crate::state::{StateReader, bytes_of};

/// Returns what a client's change adds to a directory; `None` if it adds nothing.
///
/// A file that replaces another one only adds the difference. So replacing works in a full
/// directory if the new file is not larger, unless the quota counts old versions.
pub fn quota_charge(
    shard: ShardId,
    store: &dyn StoreRead,
    change: &C,
) -> Result<Option<(InodeId, QuotaCharge)>, Fault> {
    let read = StateReader::new(shard, store);
    let (dir, bytes, replaced) = match change {
        C::CreateFile(new) => {
            let replaced = read.replaced_bytes(new.dir, &new.name, new.replace)?;
            (new.dir, new.content.len() as u128, replaced)
        }
        C::Publish(publish) => {
            let bytes = read.completed_bytes(publish.file, &publish.content)?;
            match &publish.target {
                PublishTarget::Name { dir, name, replace } => {
                    (*dir, bytes, read.replaced_bytes(*dir, name, *replace)?)
                }
                PublishTarget::Version { dir, name, .. } => (
                    *dir,
                    bytes,
                    read.replaced_bytes(*dir, name, Replace::Files)?,
                ),
            }
        }
        C::Commit(commit) => return read.commit_charge(commit),
        C::MakeSubdirectory(make) => (make.entry.dir, 0, None),
        C::SaveDraft(save) => {
            let bytes = read.completed_bytes(save.content.file, &save.content.last)?;
            read.draft_charge(&save.terms, bytes)?
        }
        C::Symlink(CreateSymlink { dir, .. }) => (*dir, 0, None),
        C::HardLink(HardLink { dir, file, .. }) => (*dir, read.charged_bytes(*file)?, None),
        C::Undelete(old) => {
            let replaced = read.replaced_bytes(old.dir, &old.name, old.replace)?;
            (old.dir, read.charged_bytes(old.inode)?, replaced)
        }
        C::DiscardVersion(discard) => match read.discard_charge(discard)? {
            Some(change) => change,
            None => return Ok(None),
        },
        transient_write!()
        | server_change!()
        | eggs_proto::snapshot_change!()
        | C::ReserveName(_)
        | C::Delegate(_)
        | C::Delegation(_)
        | C::RemoveSubdirectory(_)
        | C::MoveFile(_)
        | C::SetLocks(_)
        | C::RenewDraft(_)
        | C::EndDraft(_)
        | C::Unlink(_)
        | C::ExpireFile(_)
        | C::MarkDeleted(_)
        | C::Rename(_)
        | C::SetAttributes(_)
        | C::SetXattr(_)
        | C::RemoveXattr(_)
        | C::SetPolicy(_)
        | C::ClearPolicy(_)
        | C::BeginCollect(_)
        | C::CollectVersion(_) => return Ok(None),
    };
    let mut charge = QuotaCharge::of_file(bytes, replaced);
    if matches!(change, C::Undelete(_) | C::DiscardVersion(_)) {
        charge.old_bytes = 0; // the restored file has counted as an old version
    }
    Ok((!charge.is_empty()).then_some((dir, charge)))
}

/// Like [`quota_charge`], and also for the batch of a delegation. What that adds to a new directory
/// counts in the nearest one that exists.
pub fn quota_charges(
    shard: ShardId,
    store: &dyn StoreRead,
    change: &C,
) -> Result<BTreeMap<InodeId, QuotaCharge>, Fault> {
    let C::Delegation(batch) = change else {
        return Ok(BTreeMap::from_iter(quota_charge(shard, store, change)?));
    };
    let (mut sums, mut existing) = (BTreeMap::new(), BTreeMap::new());
    for change in batch.changes.iter().take(DELEGATION_CHANGES_MAX) {
        let dir = *existing.get(&change.dir).unwrap_or(&change.dir);
        existing.extend(change.made_directory().map(|made| (made, dir)));
        if let Some((_, charge)) = quota_charge(shard, store, &change.clone().into_request())? {
            let sum: &mut QuotaCharge = sums.entry(dir).or_default();
            *sum = sum.plus(charge);
        }
    }
    Ok(sums)
}

/// Returns how quotas judge a change. A mount has accepted all that it sends with a delegation.
pub const fn quota_rule(change: &C) -> QuotaRule {
    match change {
        C::Commit(commit) => commit.quota,
        C::SaveDraft(save) => save.quota,
        C::Publish(publish) => publish.quota,
        C::Delegation(_) => QuotaRule::Accepted,
        _answered_in_its_call => QuotaRule::Strict,
    }
}

/// A directory, the bytes of a file in it, and those of the file that it replaces.
type SizeChange = (InodeId, u128, Option<u128>);

impl StateReader<'_> {
    /// What a commit adds; `None` if the shard knows no directory that counts the file.
    fn commit_charge(
        self,
        commit: &CommitContent,
    ) -> Result<Option<(InodeId, QuotaCharge)>, Fault> {
        let Some(InodeRecord::File(file)) = self.inode(commit.file)? else {
            return Ok(None);
        };
        let before = file.content_bytes();
        let after = match &commit.change {
            ContentChange::Append(bytes) | ContentChange::AppendTo { bytes, .. } => {
                before + bytes.len() as u128
            }
            ContentChange::Extend { start, content, .. } => {
                u128::from(*start) + self.completed_bytes(content.file, &content.last)?
            }
            ContentChange::Replace { content, .. } => {
                self.completed_bytes(content.file, &content.last)?
            }
            ContentChange::Edit(edit) => edit.size.into(),
        };
        let added = match commit.change {
            ContentChange::Append(_)
            | ContentChange::AppendTo { .. }
            | ContentChange::Extend { .. } => after.saturating_sub(before),
            ContentChange::Replace { .. } | ContentChange::Edit(_) => after,
        };
        let (dir, charge) = if let Some(terms) = file.draft() {
            let (dir, bytes, replaced) = self.draft_charge(terms, after)?;
            (Some(dir), QuotaCharge::of_file(bytes, replaced))
        } else {
            // A file without a name grows as an old version.
            let named = file.charged_directory();
            let bytes = named.map_or(0, |_| after.saturating_sub(before));
            let dir = named.or_else(|| file.directories().next());
            (
                dir,
                QuotaCharge {
                    bytes,
                    files: 0,
                    old_bytes: added - bytes,
                },
            )
        };
        Ok(dir.filter(|_| !charge.is_empty()).map(|dir| (dir, charge)))
    }

    /// What a discard changes; `None` if it restores no version.
    fn discard_charge(self, discard: &DiscardVersion) -> Result<Option<SizeChange>, Fault> {
        let plan = split_refusal(self.plan_discard(discard))?.ok();
        let Some((_, restored)) = plan.and_then(|plan| plan.successor) else {
            return Ok(None);
        };
        let bytes = self.charged_bytes(restored.inode)?;
        let replaced = self.replaced_bytes(discard.dir, &discard.name, Replace::Files)?;
        Ok(Some((discard.dir, bytes, replaced)))
    }

    /// What publishing a draft of this size would change.
    fn draft_charge(self, terms: &DraftTerms, bytes: u128) -> Result<SizeChange, Fault> {
        let replaced = terms.replaces.map(|file| self.charged_bytes(file));
        Ok((terms.place.dir, bytes, replaced.transpose()?))
    }

    fn completed_bytes(self, file: InodeId, last: &LastContent) -> Result<u128, Fault> {
        let added = match last {
            LastContent::Inline(bytes) => bytes.len() as u128,
            LastContent::Preallocated(preallocated) => preallocated.size.into(),
            LastContent::Proofs(_) => 0,
        };
        Ok(added + self.charged_bytes(file)?)
    }

    /// The bytes of the file that a new one replaces; `None` if it replaces none.
    fn replaced_bytes(
        self,
        dir: InodeId,
        name: &Name,
        replace: Replace,
    ) -> Result<Option<u128>, Fault> {
        match replace {
            Replace::Never => return Ok(None),
            Replace::Files | Replace::Exchange => {}
        }
        let inode = self.dentry(dir, name)?.and_then(|dentry| dentry.inode());
        let Some(inode) = inode.filter(|inode| !inode.is_directory()) else {
            return Ok(None);
        };
        if inode.shard() == self.shard {
            return self.charged_bytes(inode).map(Some);
        }
        let known = self.tree_child(dir, inode)?;
        Ok(Some(
            known.map_or(0, |child| child.totals_for(inode).current.bytes),
        ))
    }

    /// The bytes of a file of this shard.
    fn charged_bytes(self, inode: InodeId) -> Result<u128, Fault> {
        let record = self.inode(inode)?;
        Ok(record.map_or(0, |record| bytes_of(&record).current.bytes))
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::Refusal;
    use eggs_proto::shard::{CreateFile, NewTransient, Publish, UndeleteFile, UnlinkFile};

    use super::*;
    use crate::testing::{Bench, NEW, ROOT, name};

    fn create(text: &str, replace: Replace, bytes: usize) -> C {
        C::CreateFile(CreateFile {
            dir: ROOT,
            name: name(text),
            replace,
            attributes: NEW,
            content: vec![7; bytes],
        })
    }

    /// What a change adds: bytes and files.
    fn charge(bench: &Bench, change: &C) -> Option<(u128, u64)> {
        let charge = quota_charge(ROOT.shard(), &bench.store, change).unwrap();
        charge.map(|(dir, charge)| {
            assert_eq!(dir, ROOT);
            (charge.bytes, charge.files)
        })
    }

    #[test]
    fn commits_and_drafts_are_charged_their_growth() {
        use crate::testing::{commit, place, replace, terms};
        use eggs_proto::shard::{DraftAccess, DraftEnding, KeepOld, SaveDraft};

        let mut bench = Bench::new();
        let file = bench.create_file("a");
        let append = |file| commit(file, ContentChange::Append(vec![1; 2]));
        assert_eq!(charge(&bench, &append(file).into()), Some((2, 0)));
        let content = bench.inline_content(&[1; 10]);
        let change = replace(content.clone(), place("a"), KeepOld::Always);
        assert_eq!(charge(&bench, &commit(file, change).into()), Some((3, 0)));
        let save = |replaces| SaveDraft {
            file: content.file,
            cookie: content.cookie,
            content: content.clone(),
            attributes: NEW,
            ctime: None,
            terms: terms(place("b"), replaces),
            quota: QuotaRule::Strict,
        };
        assert_eq!(charge(&bench, &save(None).into()), Some((10, 1)));
        assert_eq!(charge(&bench, &save(Some(file)).into()), Some((3, 0)));
        bench.change(save(Some(file))).unwrap();
        let mut more = append(content.file);
        more.draft = Some(DraftAccess {
            cookie: content.cookie,
            at_deadline: DraftEnding::Show,
        });
        assert_eq!(charge(&bench, &more.into()), Some((5, 0)));
    }

    #[test]
    fn a_replaced_file_makes_room_for_the_new_one() {
        let mut bench = Bench::new();
        assert_eq!(
            charge(&bench, &create("a", Replace::Files, 10)),
            Some((10, 1))
        );
        bench.change(create("a", Replace::Files, 10)).unwrap();
        let again = |bytes| charge(&bench, &create("a", Replace::Files, bytes));
        assert_eq!(
            [again(0), again(10), again(11)],
            [None, Some((0, 0)), Some((1, 0))]
        );
        let larger = quota_charge(ROOT.shard(), &bench.store, &create("a", Replace::Files, 11));
        assert_eq!(larger.unwrap().unwrap().1.old_bytes, 10);
        let refused_anyway = create("a", Replace::Never, 1);
        assert_eq!(charge(&bench, &refused_anyway), Some((1, 1)));
    }

    #[test]
    fn written_file_is_charged_at_publish() {
        let mut bench = Bench::new();
        let NewTransient { file, cookie } = bench.create_transient();
        bench.add_extent(NewTransient { file, cookie }, 0).unwrap();
        let publish = |dir, content| {
            C::Publish(Publish {
                file,
                cookie,
                content,
                target: PublishTarget::Name {
                    dir,
                    name: name("a"),
                    replace: Replace::Never,
                },
                attributes: NEW,
                ctime: None,
                quota: eggs_proto::QuotaRule::Strict,
            })
        };
        let proofs = LastContent::Proofs(Vec::new());
        let size = u128::from(crate::testing::EXTENT_SIZE);
        assert_eq!(charge(&bench, &publish(ROOT, proofs)), Some((size, 1)));
        let NewTransient { file, cookie } = bench.create_transient();
        let C::Publish(publish) = publish(ROOT, LastContent::Inline(vec![1; 5])) else {
            unreachable!()
        };
        let publish = C::Publish(Publish {
            file,
            cookie,
            ..publish
        });
        assert_eq!(charge(&bench, &publish), Some((5, 1)));
    }

    #[test]
    fn deleting_is_free_and_restoring_is_not() {
        let mut bench = Bench::new();
        bench.change(create("a", Replace::Never, 10)).unwrap();
        let unlink = UnlinkFile::new(ROOT, name("a"));
        assert_eq!(charge(&bench, &unlink.clone().into()), None);
        bench.change(unlink).unwrap();
        assert_eq!(bench.lookup(ROOT, "a"), Err(Refusal::NotFound));
        let version = bench.versions(ROOT).remove(0);
        let undelete = C::Undelete(UndeleteFile {
            dir: ROOT,
            key: version.key,
            inode: version.inode,
            name: name("a"),
            replace: Replace::Never,
        });
        assert_eq!(charge(&bench, &undelete), Some((10, 1)));
    }
}
