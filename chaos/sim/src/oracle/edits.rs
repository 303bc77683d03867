//! Commits, drafts and locks as they change.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    CommitContent, ContentChange, DraftEnding, DraftTerms, InodePage, KeepOld, LastContent,
    LockKind, LockRange, LockSpace, LookupName, NewContent, PageEdit, SaveDraft, SetLocks,
    ShardQuery, ShardReply, StatInode, TransientPage, VisitFiles, VisitTransients,
};
use eggs_proto::{
    ContentStamp, DRAFT_MS, InodeId, InodeKind, LIST_ENTRIES_MAX, LOCK_LEASE_MS, TURN_MS, Time,
};

use super::content::{size_of, slice};
use super::{KnownDraft, Part};
use crate::world::World;

impl World {
    /// The version and size that a file has in the model.
    pub(crate) fn stamp(&self, file: InodeId) -> ContentStamp {
        ContentStamp {
            version: self.oracle.versions.get(&file).copied().unwrap_or(file),
            size: (self.oracle.contents.get(&file)).map_or(0, |parts| size_of(parts)),
        }
    }

    pub(super) fn see_commit(&mut self, commit: &CommitContent, now: Time) -> Result<(), String> {
        let file = commit.file;
        let turn = LockRange::whole(LockSpace::Turn, LockKind::Exclusive);
        if self.is_locked(file, commit.client, &[turn], now) {
            return Err(format!("{file} is changed in the turn of another client"));
        }
        if let Some(access) = commit.draft {
            let draft = self.renew(file, now)?;
            draft.terms.at_deadline = access.at_deadline;
        }
        self.outdate_drafts(file);
        let before = self.stamp(file);
        let check_base = |base: Option<ContentStamp>| match base {
            Some(base) if base != before => Err(format!("{file} was {before:?}, not {base:?}")),
            Some(_) | None => Ok(()),
        };
        match &commit.change {
            ContentChange::Append(bytes) | ContentChange::AppendTo { bytes, .. } => {
                if let ContentChange::AppendTo { base, .. } = commit.change {
                    check_base(Some(base))?;
                }
                let parts = self.oracle.contents.entry(file).or_default();
                parts.push(Part::Inline(bytes.clone()));
                Ok(())
            }
            ContentChange::Extend {
                base,
                start,
                content,
            } => {
                check_base(Some(*base))?;
                let tail = self.take(content, now)?;
                self.oracle.note_displaced(file, *start);
                let parts = self.oracle.contents.entry(file).or_default();
                *parts = [slice(parts, 0..*start), tail].concat();
                Ok(())
            }
            ContentChange::Replace {
                base,
                content,
                place,
                keep,
            } => {
                check_base(*base)?;
                let parts = self.take(content, now)?;
                let old = self.replace(file, content.file, parts)?;
                match (keep, commit.draft) {
                    (KeepOld::Always, None) => self.require_kept(old, place),
                    (KeepOld::Sometimes, _) | (_, Some(_)) => Ok(()),
                }
            }
            ContentChange::Edit(edit) => {
                check_base(Some(edit.base))?;
                self.see_edit(file, edit, now)
            }
        }
    }

    fn see_edit(&mut self, file: InodeId, edit: &PageEdit, now: Time) -> Result<(), String> {
        let (new, mut start) = (self.take(&edit.content, now)?, 0);
        let old = self.oracle.contents.get(&file).cloned().unwrap_or_default();
        let mut parts = slice(&old, 0..edit.kept);
        parts.push(Part::Hole(edit.size - edit.kept));
        for range in &edit.ranges {
            let written = slice(&new, start..start + range.end - range.start);
            start += range.end - range.start;
            let (front, back) = (
                slice(&parts, 0..range.start),
                slice(&parts, range.end..edit.size),
            );
            parts = [front, written, back].concat();
        }
        let inode = edit.base.version;
        let has_copy = self
            .peek(file.shard(), &ShardQuery::Stat(StatInode { inode }))
            .is_ok();
        if !has_copy && edit.keep == KeepOld::Sometimes {
            self.coverage.hit("an edit left no old version");
            self.oracle.versions.insert(file, edit.content.file);
            self.oracle.contents.insert(file, parts);
            return Ok(());
        }
        let old = self.replace(file, edit.content.file, parts)?;
        match edit.keep {
            KeepOld::Always => self.require_kept(old, &edit.place),
            KeepOld::Sometimes => Ok(()),
        }
    }

    pub(super) fn see_saved(&mut self, save: &SaveDraft, now: Time) -> Result<(), String> {
        if save.content.file != save.file {
            self.see_transient(save.file, now)?;
            self.oracle.deadlines.remove(&save.file);
        }
        let parts = self.take(&save.content, now)?;
        self.oracle.contents.insert(save.file, parts);
        let draft = KnownDraft {
            terms: save.terms.clone(),
            deadline: now.plus_ms(DRAFT_MS),
            saved_us: self.now_us,
            closed_us: None,
        };
        self.oracle.drafts.insert(save.file, draft);
        Ok(())
    }

    pub(super) fn renew(&mut self, file: InodeId, now: Time) -> Result<&mut KnownDraft, String> {
        let draft = self.oracle.drafts.get_mut(&file);
        let draft = draft.ok_or_else(|| format!("{file} is no draft"))?;
        draft.deadline = now.plus_ms(DRAFT_MS);
        Ok(draft)
    }

    /// A draft has ended, with the wish for an ending. Its content must not be lost.
    pub(super) fn see_ended(&mut self, file: InodeId, ending: DraftEnding) -> Result<(), String> {
        let draft = self.oracle.drafts.remove(&file);
        let DraftTerms {
            place, replaces, ..
        } = draft.ok_or_else(|| format!("{file} is no draft"))?.terms;
        let (dir, name) = (place.dir, place.name.clone());
        let names = &self.oracle.names;
        let (query, may_fail) = match replaces {
            // The model does not know whether the collector has taken an old version.
            Some(inode) => (
                ShardQuery::Stat(StatInode { inode }),
                names.place(inode).is_none(),
            ),
            None => {
                let is_taken = names.get(&place).is_some() || names.reserved.contains_key(&place);
                (ShardQuery::Lookup(LookupName { dir, name }), is_taken)
            }
        };
        let is_published = match self.peek(file.shard(), &query) {
            Ok(ShardReply::Attributes(found)) => found.version == file,
            Ok(ShardReply::Dentry(found)) => found.inode == file,
            Ok(_) | Err(_) => false,
        };
        let outcome = if is_published {
            "published"
        } else {
            "set aside"
        };
        self.coverage.hit(format!("a draft was {outcome}"));
        match (is_published, ending, replaces) {
            (true, DraftEnding::Show, None) => self.oracle.names.enter(&place, file),
            (true, DraftEnding::Show, Some(replaced)) => {
                let parts = self.oracle.contents.remove(&file).unwrap_or_default();
                let old = self.replace(replaced, file, parts)?;
                self.outdate_drafts(replaced);
                self.require_kept(old, &place)
            }
            (false, DraftEnding::SetAside, _) => self.require_kept(file, &place),
            (false, DraftEnding::Show, _) if may_fail => self.require_kept(file, &place),
            (false, DraftEnding::Show, _) | (true, DraftEnding::SetAside, _) => {
                Err(format!("{file} is {outcome} instead of {ending:?}"))
            }
        }
    }

    /// No deadline may publish a draft over a later change.
    fn outdate_drafts(&mut self, changed: InodeId) {
        for draft in self.oracle.drafts.values_mut() {
            if draft.terms.replaces == Some(changed) {
                draft.terms.at_deadline = DraftEnding::SetAside;
            }
        }
    }

    pub(super) fn see_locks(
        &mut self,
        wanted: &SetLocks,
        reply: &ShardReply,
        now: Time,
    ) -> Result<(), String> {
        let is_granted = *reply == ShardReply::LockConflict(None);
        if is_granted == self.is_locked(wanted.file, wanted.client, &wanted.locks, now) {
            return Err(format!("the locks are {:?}", self.oracle.locks));
        }
        if !is_granted {
            self.coverage.hit("a lock was in the way");
            return Ok(());
        }
        let has_turn = (wanted.locks.iter()).any(|lock| lock.space == LockSpace::Turn);
        let deadline = now.plus_ms(if has_turn { TURN_MS } else { LOCK_LEASE_MS });
        let holder = (wanted.file, wanted.client);
        (self.oracle.locks).insert(holder, (deadline, wanted.locks.clone()));
        Ok(())
    }

    /// Returns true if another client has a lock that conflicts with one of these.
    fn is_locked(&self, file: InodeId, client: u64, wanted: &[LockRange], now: Time) -> bool {
        let all = self.oracle.locks.range((file, 0)..=(file, u64::MAX));
        all.filter(|((_, holder), (deadline, _))| *holder != client && now < *deadline)
            .flat_map(|(_, (_, held))| held)
            .any(|held| wanted.iter().any(|lock| lock.conflicts_with(held)))
    }

    /// A transient file gives its content away.
    fn take(&mut self, new: &NewContent, now: Time) -> Result<Vec<Part>, String> {
        self.see_transient(new.file, now)?;
        self.oracle.deadlines.remove(&new.file);
        let written = self.oracle.contents.remove(&new.file).unwrap_or_default();
        Ok(match &new.last {
            LastContent::Inline(bytes) => vec![Part::Inline(bytes.clone())],
            LastContent::Proofs(_) | LastContent::Preallocated(_) => written,
        })
    }

    /// A file gets a new version. Returns the inode that has the old content.
    fn replace(
        &mut self,
        file: InodeId,
        version: InodeId,
        parts: Vec<Part>,
    ) -> Result<InodeId, String> {
        self.oracle.versions.remove(&version);
        self.oracle.created.remove(&file); // the old version takes the time of the name
        let old = match self.oracle.versions.insert(file, version) {
            Some(old) => old,
            None => self.unknown_file(file)?,
        };
        self.oracle.follow_content(file, old);
        let before = self.oracle.contents.insert(file, parts);
        self.oracle.contents.insert(old, before.unwrap_or_default());
        if let Some(xattrs) = self.oracle.xattrs.get(&file).cloned()
            && self.is_kept(old)
        {
            self.oracle.xattrs.insert(old, xattrs);
        }
        Ok(old)
    }

    /// The new inode that the shard has chosen for the first content of a file.
    fn unknown_file(&mut self, beside: InodeId) -> Result<InodeId, String> {
        let (after, limit) = (None, LIST_ENTRIES_MAX);
        let all = self.peek(
            beside.shard(),
            &ShardQuery::VisitFiles(VisitFiles { after, limit }),
        );
        let Ok(ShardReply::Inodes(InodePage { mut inodes, .. })) = all else {
            return Err(format!("the files are {all:?}"));
        };
        let contents = &self.oracle.contents;
        inodes.retain(|inode| inode.kind() == InodeKind::File && !contents.contains_key(inode));
        // Older ones have extents that appends have displaced from snapshots.
        let newest = inodes.into_iter().max_by_key(|inode| inode.counter());
        newest.ok_or_else(|| format!("no inode has the old content of {beside}"))
    }

    /// Content must become an old version, unless it is empty or its directory is removed.
    fn require_kept(&mut self, old: InodeId, place: &EntryName) -> Result<(), String> {
        let is_due = self.stamp(old).size > 0
            && self.oracle.is_quiet()
            && self.oracle.names.attached(place.dir).is_some();
        if is_due && !self.is_kept(old) {
            return Err(format!("{old} is no old version of {place:?}"));
        }
        Ok(())
    }

    /// Returns true if a file has an owner, or waits to be set aside on another shard.
    fn is_kept(&mut self, file: InodeId) -> bool {
        let (after, limit) = (None, LIST_ENTRIES_MAX);
        let all = self.peek(
            file.shard(),
            &ShardQuery::VisitTransients(VisitTransients { after, limit }),
        );
        let Ok(ShardReply::Transients(TransientPage { transients, .. })) = all else {
            return false;
        };
        match transients.iter().find(|info| info.file == file) {
            Some(info) => info.draft.is_some(),
            None => {
                let stat = self.peek(file.shard(), &ShardQuery::Stat(StatInode { inode: file }));
                stat.is_ok() && !self.is_held(file)
            }
        }
    }
}
