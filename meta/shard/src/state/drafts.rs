//! Drafts: transient files that are never destroyed, but published or set aside (ADR 67).
//!
//! **Invariant:** all extents of a draft are certified.
//!
//! **Invariant:** the directory of a new file's draft is on this shard and part of the tree.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{CommittedFile, DraftEnding, DraftTerms, Replace, ShownName, VersionKey};
use eggs_proto::{
    Cookie, DRAFT_MS, DRAFTS_MAX, InodeId, InodeKind, InvalidArgument, Refusal, SHARED_TURNS,
    TRANSIENT_MS,
};

use super::{
    ArrivingContent, NameOccupant, OldContent, OpenDirectory, Replacement, ShardState, StateReader,
    shorten_note,
};
use crate::records::{
    CachedAttributes, DirectoryStatus, FileLifecycle, FileRecord, InodeRecord, ReservedName,
    TransientState,
};
use crate::result::OpResult;

/// Refuses a name that cannot get an old version. Its directory may be on another shard.
pub(crate) fn check_place(place: &EntryName) -> Result<(), Refusal> {
    match (place.dir.is_directory(), place.dir.is_read_only()) {
        (false, _) => Err(Refusal::NotDirectory),
        (true, true) => Err(Refusal::ReadOnly),
        (true, false) => Ok(()),
    }
}

impl StateReader<'_> {
    /// A draft with this cookie, also after its deadline.
    pub(crate) fn draft(self, id: InodeId, cookie: Cookie) -> OpResult<(FileRecord, DraftTerms)> {
        let file = self.file(id)?;
        if file.lifecycle.is_published() {
            return Err(Refusal::NotTransient.into());
        }
        if file.cookie().ok_or(Refusal::NotFound)? != cookie {
            return Err(Refusal::BadCookie.into());
        }
        let terms = file.draft().ok_or(Refusal::NotTransient)?.clone();
        Ok((file, terms))
    }

    /// Refuses a place or replaced file that a draft cannot have.
    pub(crate) fn check_terms(self, draft: InodeId, terms: &DraftTerms) -> OpResult<()> {
        check_place(&terms.place)?;
        match terms.replaces {
            None => self.directory(terms.place.dir)?.check_attached()?,
            Some(file) => drop(self.published_file(file)?),
        }
        for subject in terms.replaces.into_iter().chain([terms.place.dir]) {
            let drafts = self.drafts(subject)?;
            if drafts.iter().filter(|other| other.draft != draft).count() >= DRAFTS_MAX {
                return Err(InvalidArgument::List.into());
            }
        }
        Ok(())
    }

    /// A regular file that a name or an old version owns.
    pub(crate) fn published_file(self, id: InodeId) -> OpResult<FileRecord> {
        let file = self.file(id)?;
        if id.kind() != InodeKind::File {
            return Err(InvalidArgument::Kind.into());
        }
        if !file.lifecycle.is_owned() {
            return Err(Refusal::NotFound.into());
        }
        Ok(file)
    }

    /// Returns true unless a directory of this shard is removed.
    pub(crate) fn is_in_tree(self, dir: InodeId) -> OpResult<bool> {
        if dir.shard() != self.shard {
            return Ok(true);
        }
        Ok(match self.inode(dir)? {
            Some(InodeRecord::Directory(record)) => match record.status {
                DirectoryStatus::Attached | DirectoryStatus::Detaching(_) => true,
                DirectoryStatus::Removed(_) => false,
            },
            Some(InodeRecord::File(_)) | None => false,
        })
    }
}

impl ShardState<'_> {
    /// Sets the terms and the deadline of a draft. Frees a reserved name that it no longer needs.
    /// The caller then writes the file.
    pub(crate) fn renew_draft(
        &mut self,
        id: InodeId,
        file: &mut FileRecord,
        terms: DraftTerms,
    ) -> OpResult<()> {
        let FileLifecycle::Transient(transient) = &mut file.lifecycle else {
            return Err(Refusal::NotTransient.into());
        };
        let is_needed = |ReservedName { dir, name }: &ReservedName| {
            terms.replaces.is_none() && (*dir, name) == (terms.place.dir, &terms.place.name)
        };
        if !transient.reserves.as_ref().is_some_and(is_needed) {
            self.free_reserved(id, transient)?;
        }
        transient.deadline = self.steady.plus_ms(DRAFT_MS);
        transient.draft = Some(Box::new(terms));
        Ok(())
    }

    /// The content of a file changes. Its drafts were closed before that, so their deadline must
    /// not publish them. An owner that is alive states its terms again.
    pub(crate) fn outdate_drafts(&mut self, changed: InodeId) -> OpResult<()> {
        for listed in self.read().drafts(changed)? {
            let mut file = self.read().file(listed.draft)?;
            if let FileLifecycle::Transient(transient) = &mut file.lifecycle
                && let Some(terms) = &mut transient.draft
                && terms.at_deadline == DraftEnding::Show
            {
                terms.at_deadline = DraftEnding::SetAside;
                self.put_file(listed.draft, file)?;
            }
        }
        Ok(())
    }

    /// Why a draft cannot be published, if so. The error is a reason that passes.
    pub(crate) fn draft_obstacle(
        &self,
        id: InodeId,
        terms: &DraftTerms,
    ) -> OpResult<Option<Refusal>> {
        let Some(replaced) = terms.replaces else {
            let EntryName { dir, name } = &terms.place;
            let dir = OpenDirectory::open_attached(self, *dir)?;
            // A reservation keeps out only the requests that need a free name.
            let is_taken = matches!(dir.occupant(self, name)?, Some(NameOccupant::Inode(_)));
            return Ok(is_taken.then_some(Refusal::Exists));
        };
        let read = self.read();
        let file = match read.inode(replaced)? {
            Some(InodeRecord::File(file)) if file.lifecycle.is_owned() => file,
            Some(InodeRecord::File(_) | InodeRecord::Directory(_)) | None => {
                return Ok(Some(Refusal::NotFound));
            }
        };
        if self.level.permits(&SHARED_TURNS) && read.has_shared_turn(replaced, self.steady)? {
            return Err(Refusal::Locked.into());
        }
        let can_move = read.can_move(replaced, &file)? && read.can_move(id, &read.file(id)?)?;
        Ok((!can_move).then_some(Refusal::Unsupported))
    }

    /// Publishes a draft or sets it aside.
    pub(crate) fn end_draft(
        &mut self,
        id: InodeId,
        mut file: FileRecord,
        terms: &DraftTerms,
        ending: DraftEnding,
    ) -> OpResult<CommittedFile> {
        if let FileLifecycle::Transient(transient) = &mut file.lifecycle {
            self.free_reserved(id, transient)?;
        }
        match (ending, terms.replaces) {
            (DraftEnding::SetAside, _) => self.set_draft_aside(id, file, &terms.place),
            (DraftEnding::Show, None) => self.name_draft(id, file, &terms.place),
            (DraftEnding::Show, Some(replaced)) => {
                let before = self.read().published_file(replaced)?;
                let mut after = before.clone();
                let lineage = after.lineage.get_or_insert_default();
                if !lineage.is_log && before.size() > 0 && file.size() > 0 {
                    lineage.generation = lineage.generation.wrapping_add(1);
                }
                let cut_epoch = lineage.kept.map_or(0, |kept| kept.cut_epoch);
                let replacement = Replacement {
                    content: ArrivingContent {
                        from: id,
                        content: file.content,
                    },
                    place: &terms.place,
                    old: OldContent::Kept { cut_epoch },
                };
                after.attributes.mtime = file.attributes.mtime;
                after.attributes.ctime = self.now.into();
                self.clear_set_ids(&mut after.attributes, Some(&file.attributes));
                let published = self.replace_content(replaced, &before, after, replacement)?;
                self.remove_capabilities(replaced)?;
                self.note_content_time(replaced);
                self.outdate_drafts(replaced)?;
                Ok(published)
            }
        }
    }

    fn name_draft(
        &mut self,
        id: InodeId,
        mut file: FileRecord,
        EntryName { dir, name }: &EntryName,
    ) -> OpResult<CommittedFile> {
        let mut dir = OpenDirectory::open_attached(self, *dir)?;
        dir.replace_existing(self, name, Replace::Files)?; // at most a reservation
        file.lifecycle = FileLifecycle::NAMED;
        file.cache_owner = Some(dir.cache_owner(name));
        let cached = CachedAttributes::from_file(&file);
        self.put_file(id, file)?;
        dir.enter_with_cached(self, name, id, Some(cached))?;
        dir.close(self)?;
        Ok(CommittedFile {
            attributes: cached.to_attributes(id),
            away: None,
            shown: Some(ShownName {
                created: self.name_time,
                mtime: self.now.into(),
                ctime: self.now.into(),
            }),
        })
    }

    fn set_draft_aside(
        &mut self,
        id: InodeId,
        file: FileRecord,
        place: &EntryName,
    ) -> OpResult<CommittedFile> {
        let attributes = file.to_stat(id);
        if file.size() == 0 || !self.read().is_in_tree(place.dir)? {
            self.give_up_file(id, file, self.steady, shorten_note(place.name.to_string()))?;
            return Ok(CommittedFile {
                attributes,
                away: None,
                shown: None,
            });
        }
        let away = self.keep_version(id, file, place, None)?;
        Ok(CommittedFile {
            attributes,
            away,
            shown: None,
        })
    }

    /// Writes a file as an old version of a name.
    ///
    /// Returns the file if the name is on another shard. The file is an abandoned draft then.
    pub(super) fn keep_version(
        &mut self,
        id: InodeId,
        mut file: FileRecord,
        place: &EntryName,
        successor: Option<InodeId>,
    ) -> OpResult<Option<InodeId>> {
        if place.dir.shard() != self.shard {
            file.lifecycle = self.abandoned_lifecycle(place);
            self.put_file(id, file)?;
            return Ok(Some(id));
        }
        let mut dir = OpenDirectory::open(self, place.dir)?;
        let owner = dir.cache_owner(&place.name);
        file.lifecycle = FileLifecycle::NAMED;
        file.cache_owner = Some(owner);
        self.put_file(id, file)?;
        self.enter_version(&mut dir, id, place, successor)?;
        dir.close_untouched(self)?;
        Ok(None)
    }

    /// Adds an old version to a name. If the name refers to `successor`, the old version gets the
    /// time since which it does.
    pub(crate) fn enter_version(
        &mut self,
        dir: &mut OpenDirectory,
        id: InodeId,
        place: &EntryName,
        successor: Option<InodeId>,
    ) -> OpResult<()> {
        let now = self.next_name_time(place.dir, &place.name)?;
        let mut key = VersionKey {
            hash: place.name.hash_in(place.dir),
            name: place.name.clone(),
            created: now,
        };
        if let Some(mut dentry) = dir.get(self, &place.name)?
            && successor.is_some()
            && dentry.inode() == successor
        {
            dentry.visible_inode()?;
            std::mem::swap(&mut key.created, &mut dentry.created);
            dir.set_dentry(self, &place.name, Some(dentry))?;
        }
        let version = self.old_version(id, now);
        dir.set_version(self, &key, Some(version))?;
        Ok(())
    }

    fn abandoned_lifecycle(&self, place: &EntryName) -> FileLifecycle {
        FileLifecycle::Transient(TransientState {
            deadline: self.steady.plus_ms(DRAFT_MS),
            cookie: None,
            note: shorten_note(place.name.to_string()),
            pending_extents: 0,
            reserves: None,
            draft: Some(Box::new(DraftTerms {
                owner: 0,
                place: place.clone(),
                replaces: None,
                at_deadline: DraftEnding::SetAside,
            })),
        })
    }

    /// Publishes an abandoned draft, for an old version on another shard. A repeat succeeds.
    pub(crate) fn adopt_abandoned(&mut self, id: InodeId, place: &EntryName) -> OpResult<()> {
        let mut file = self.read().file(id)?;
        if let FileLifecycle::Published { owners: 0, .. } = file.lifecycle {
            return Ok(());
        }
        let terms = file.draft().ok_or(Refusal::NotFound)?;
        if file.cookie().is_some() || terms.place != *place {
            return Err(Refusal::Changed.into());
        }
        file.lifecycle = FileLifecycle::Published {
            owners: 0,
            links: 1,
        };
        Ok(self.put_file(id, file)?)
    }

    /// Gives up an abandoned draft whose directory is gone. Other inodes stay as they are.
    pub(crate) fn expire_abandoned(&mut self, id: InodeId) -> OpResult<()> {
        let Some(InodeRecord::File(file)) = self.read().inode(id)? else {
            return Ok(());
        };
        if let (Some(terms), None) = (file.draft(), file.cookie()) {
            let note = shorten_note(terms.place.name.to_string());
            self.give_up_file(id, file, self.steady.plus_ms(TRANSIENT_MS), note)?;
        }
        Ok(())
    }
}
