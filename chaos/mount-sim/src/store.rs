//! Executes the steps of the core, as `client/fuse/src/store.rs` does.

use eggs_open_file::{ByteSource, ChangedBytes, FileStep, StepOutcome};
use eggs_proto::shard::{
    AddInline, CommitContent, ContentChange, CreateFile, CreateTransient, DraftAccess, DraftFate,
    DraftTerms, EndDraft, KeepOld, LastContent, LockKind, LockRange, LockSpace, NewContent,
    NewTransient, RenewDraft, Replace, SaveDraft, SetLocks,
};
use eggs_proto::{
    Attributes, ContentStamp, INLINE_BYTES_MAX, InodeId, NewAttributes, PAGE_BYTES, QuotaRule,
    Refusal,
};

use crate::cluster::{SimError, SimResult, StoredContent, place};
use crate::mount::{FileState, LockedFile, SimMount};
use crate::plan::PlantedBug;

const ATTRIBUTES: NewAttributes = NewAttributes {
    mode: 0o644,
    uid: 0,
    gid: 0,
    mtime: None,
    atime: None,
};

impl SimMount {
    /// Executes all steps that are due.
    pub async fn settle(&self, file: &mut LockedFile) -> SimResult<()> {
        let mut result = Ok(());
        while let Some(step) = file.core.next_step() {
            let executed = Box::pin(self.execute(file, &step)).await;
            self.note(|| match &executed {
                Ok(done) => format!("  {}: {step:?} has {} bytes", file.node.id, done.size),
                Err(error) => format!("  {}: {step:?} fails with {error:?}", file.node.id),
            });
            let outcome = judge(executed, &step, file.draft.is_some());
            if outcome == StepOutcome::NameTaken {
                file.closing = None; // the other host may have to recall this one
                self.world
                    .oracle
                    .borrow_mut()
                    .raced
                    .insert((self.id, file.node.id));
            }
            if !file.core.finish_step(&step, outcome) {
                result = Err(SimError::NotStored);
            }
            file.note_state();
        }
        if let Some(turn) = file.turn.take() {
            let _expires_otherwise = self.set_locks(file.inode, turn, Vec::new()).await;
        }
        result
    }

    async fn execute(&self, file: &mut FileState, step: &FileStep) -> SimResult<ContentStamp> {
        let stored = match step.clone() {
            FileStep::SaveDraft(fate) => self.save_draft(file, fate).await?,
            FileStep::Publish => unreachable!("only the mounts of `loans.rs` borrow"),
            FileStep::RenewDraft(fate) => {
                file.draft
                    .as_mut()
                    .ok_or(SimError::NotStored)?
                    .terms
                    .at_deadline = fate;
                self.world.change(self.id, file.saved_draft()).await?;
                return Ok(file.stored().stamp);
            }
            FileStep::EndDraft(fate) => self.end_draft(file, fate).await?,
            FileStep::FindDraft => return self.find_draft(file).await,
            FileStep::Append(range, fate) => {
                let bytes = file.written[range.start as usize..range.end as usize].to_vec();
                self.append(file, fate, bytes).await?
            }
            FileStep::Extend(range) => {
                let bytes = &file.written[range.start as usize..range.end as usize];
                let bytes = bytes.to_vec();
                self.extend(file, bytes).await?
            }
            FileStep::ReplaceDraft(fate) => {
                let (base, bytes) = (file.stored().stamp, self.content(file).await?);
                self.replace(file, Some(fate), base, bytes, KeepOld::Sometimes)
                    .await?
            }
            FileStep::Replace(_) if self.world.plan.plants(PlantedBug::EditMakesInode) => {
                let made = self.create_file(file.name, Replace::Files, self.content(file).await?);
                self.world.stat(self.id, made.await?).await?
            }
            FileStep::Replace(keep) => {
                let (base, bytes) = (file.stored().stamp, self.content(file).await?);
                self.replace(file, None, base, bytes, keep).await?
            }
            FileStep::Merge(stamp) => {
                let current = StoredContent {
                    file: file.inode,
                    cookie: None,
                    stamp,
                };
                let below = self.world.fetch(self.id, current).await?;
                let merged = lay_over(file.core.unshown(), &self.content(file).await?, &below);
                self.replace(file, None, stamp, merged, KeepOld::Always)
                    .await?
            }
            FileStep::FetchCurrent => {
                let turn = *file.turn.get_or_insert_with(|| self.world.number());
                let all = LockRange::whole(LockSpace::Turn, LockKind::Exclusive);
                while !self.set_locks(file.inode, turn, vec![all]).await? {
                    self.world.sleep(20).await;
                }
                return Ok(self.world.stat(self.id, file.inode).await?.content());
            }
            FileStep::Join => return self.join(file).await,
            FileStep::Touch => return Ok(self.world.stat(self.id, file.inode).await?.content()),
            FileStep::Reload => {
                let current = self.world.stat(self.id, file.inode).await?;
                file.links = current.links;
                current
            }
        };
        let draft = file
            .draft
            .as_ref()
            .filter(|_| !matches!(step, FileStep::EndDraft(_)));
        let cookie = draft.map(|draft| draft.cookie);
        file.base = Some(StoredContent {
            cookie,
            ..StoredContent::of(&stored)
        });
        Ok(stored.content())
    }

    /// What the processes of this mount see.
    pub async fn content(&self, file: &FileState) -> SimResult<Vec<u8>> {
        let unchanged = ChangedBytes::default();
        let changes = file.core.unsaved().unwrap_or(&unchanged);
        let below = match changes.kept_bytes(file.core.base_size()) {
            0 => Vec::new(),
            _ => self.world.fetch(self.id, file.stored()).await?,
        };
        Ok(lay_over(changes, &file.written, &below))
    }

    async fn save_draft(
        &self,
        file: &mut FileState,
        at_deadline: DraftFate,
    ) -> SimResult<Attributes> {
        let replaces = (!file.core.is_new()).then_some(file.inode);
        let terms = DraftTerms {
            owner: self.id,
            place: place(file.name),
            replaces,
            at_deadline,
        };
        let content = self.upload(self.content(file).await?).await?;
        let own = file.transient.as_ref().map(|own| (own.file, own.cookie));
        let (draft, cookie) = own.unwrap_or((content.file, content.cookie));
        let save = SaveDraft {
            file: draft,
            cookie,
            content,
            attributes: ATTRIBUTES,
            ctime: None,
            terms: terms.clone(),
            quota: QuotaRule::Strict,
        };
        let saved = self.world.change(self.id, save).await?;
        (file.transient, file.inode) = (None, replaces.unwrap_or(draft));
        file.draft = Some(RenewDraft {
            file: draft,
            cookie,
            terms,
        });
        Ok(saved)
    }

    async fn end_draft(&self, file: &mut FileState, fate: DraftFate) -> SimResult<Attributes> {
        let RenewDraft {
            file: draft,
            cookie,
            terms,
        } = file.saved_draft();
        let new_name = terms.replaces.is_none().then_some(terms.place);
        let end = EndDraft {
            file: draft,
            cookie,
            fate,
            new_name,
        };
        let ended = self.world.change(self.id, end).await?.attributes;
        if fate == DraftFate::Show {
            file.inode = ended.inode;
        }
        Ok(ended)
    }

    /// The bytes are those that this mount has saved, whatever other hosts have done since.
    async fn find_draft(&self, file: &mut FileState) -> SimResult<ContentStamp> {
        let mut base = StoredContent {
            cookie: None,
            ..file.stored()
        };
        match self.world.fetch(self.id, base).await {
            Err(SimError::Refused(_)) => (base.file, base.stamp.version) = (file.inode, base.file),
            found => drop(found?),
        }
        Ok(file.base.insert(base).stamp)
    }

    async fn join(&self, file: &mut FileState) -> SimResult<ContentStamp> {
        let found = match self.world.look_up(self.id, file.name).await? {
            Some(found) => found,
            None => return Err(Refusal::Changed.into()),
        };
        file.inode = found.inode;
        Ok(found.content())
    }

    /// Like the library, sometimes stores the end of the file anew.
    async fn append(
        &self,
        file: &mut FileState,
        fate: Option<DraftFate>,
        bytes: Vec<u8>,
    ) -> SimResult<Attributes> {
        loop {
            let change = if self.world.dice.percent(80) {
                ContentChange::Append(bytes.clone())
            } else if fate.is_some() {
                self.extension(file.stored(), &bytes).await?
            } else {
                let current = self.world.stat(self.id, file.inode).await?;
                self.extension(StoredContent::of(&current), &bytes).await?
            };
            match self.commit(file, fate, change).await {
                Err(SimError::Refused(Refusal::Changed | Refusal::Unsupported)) => {}
                appended => return appended,
            }
        }
    }

    /// Like the library, first tries to keep the bytes in the metadata.
    async fn extend(&self, file: &mut FileState, bytes: Vec<u8>) -> SimResult<Attributes> {
        if file.stored().stamp.size > 0 {
            let (base, bytes) = (file.stored().stamp, bytes.clone());
            let change = ContentChange::AppendTo { base, bytes };
            match self.commit(file, None, change).await {
                Err(SimError::Refused(Refusal::Unsupported)) => {}
                appended => return appended,
            }
        }
        let change = self.extension(file.stored(), &bytes).await?;
        self.commit(file, None, change).await
    }

    async fn extension(&self, base: StoredContent, more: &[u8]) -> SimResult<ContentChange> {
        let start = base.stamp.size - base.stamp.size % PAGE_BYTES as u64;
        let old = self.world.fetch(self.id, base).await?;
        let content = self.upload([&old[start as usize..], more].concat()).await?;
        Ok(ContentChange::Extend {
            base: base.stamp,
            start,
            content,
        })
    }

    async fn replace(
        &self,
        file: &mut FileState,
        fate: Option<DraftFate>,
        base: ContentStamp,
        bytes: Vec<u8>,
        keep: KeepOld,
    ) -> SimResult<Attributes> {
        let is_omitted = self.world.plan.plants(PlantedBug::BaseOmitted);
        let base = Some(base).filter(|_| fate.is_none() && !is_omitted);
        let (content, place) = (self.upload(bytes).await?, place(file.name));
        self.commit(
            file,
            fate,
            ContentChange::Replace {
                base,
                content,
                place,
                keep,
            },
        )
        .await
    }

    /// Changes the draft if there is a fate for it, and otherwise the file.
    async fn commit(
        &self,
        file: &mut FileState,
        fate: Option<DraftFate>,
        change: ContentChange,
    ) -> SimResult<Attributes> {
        let client = file.turn.unwrap_or(0);
        let mut commit = CommitContent {
            file: file.inode,
            draft: None,
            client,
            change,
            mtime: None,
            quota: QuotaRule::Strict,
        };
        if let (Some(draft), Some(at_deadline)) = (&mut file.draft, fate) {
            commit.file = draft.file;
            commit.draft = Some(DraftAccess {
                cookie: draft.cookie,
                at_deadline,
            });
            draft.terms.at_deadline = DraftFate::SetAside;
        }
        let committed = self.world.change(self.id, commit).await?;
        if let (Some(draft), Some(at_deadline)) = (&mut file.draft, fate) {
            draft.terms.at_deadline = at_deadline;
        }
        Ok(committed.attributes)
    }

    async fn upload(&self, bytes: Vec<u8>) -> SimResult<NewContent> {
        let NewTransient { file, cookie } = self.create_transient().await?;
        if bytes.len() <= INLINE_BYTES_MAX {
            return Ok(NewContent {
                file,
                cookie,
                last: LastContent::Inline(bytes),
            });
        }
        for (offset, part) in (0..)
            .step_by(INLINE_BYTES_MAX)
            .zip(bytes.chunks(INLINE_BYTES_MAX))
        {
            let content = part.to_vec();
            self.world
                .change(
                    self.id,
                    AddInline {
                        file,
                        cookie,
                        offset,
                        content,
                    },
                )
                .await?;
        }
        Ok(NewContent {
            file,
            cookie,
            last: LastContent::Proofs(Vec::new()),
        })
    }

    pub async fn create_transient(&self) -> SimResult<NewTransient> {
        let create = CreateTransient {
            dir: InodeId::ROOT,
            attributes: ATTRIBUTES,
            note: String::new(),
        };
        self.world.change(self.id, create).await
    }

    pub async fn create_file(
        &self,
        name: &str,
        replace: Replace,
        content: Vec<u8>,
    ) -> SimResult<InodeId> {
        let (dir, name) = (InodeId::ROOT, place(name).name);
        let create = CreateFile {
            dir,
            name,
            replace,
            attributes: ATTRIBUTES,
            content,
        };
        Ok(self.world.change(self.id, create).await?.inode)
    }

    /// Returns false if another client's lock is in the way. No run outlasts a lock's lease.
    pub async fn set_locks(
        &self,
        file: InodeId,
        client: u64,
        locks: Vec<LockRange>,
    ) -> SimResult<bool> {
        let request = SetLocks {
            file,
            client,
            continues: false,
            locks,
        };
        Ok(self.world.change(self.id, request).await?.is_none())
    }
}

fn lay_over(changes: &ChangedBytes, written: &[u8], below: &[u8]) -> Vec<u8> {
    let base_size = below.len() as u64;
    let (mut rest, mut bytes) = (0..changes.size(base_size), Vec::new());
    while !rest.is_empty() {
        let (piece, source) = changes.first_piece(&rest, base_size);
        let range = piece.start as usize..piece.end as usize;
        match source {
            ByteSource::Written => bytes.extend_from_slice(&written[range]),
            ByteSource::Base => bytes.extend_from_slice(&below[range]),
            ByteSource::Hole => bytes.resize(range.end, 0),
        }
        rest.start = piece.end;
    }
    bytes
}

fn judge(executed: SimResult<ContentStamp>, step: &FileStep, has_draft: bool) -> StepOutcome {
    use {FileStep as S, Refusal as R};
    let may_conflict = matches!(step, S::Extend(_) | S::Replace(_) | S::Merge(_) | S::Join);
    let is_about_draft = has_draft && *step != S::FindDraft;
    match executed {
        Ok(content) => StepOutcome::Done(content),
        Err(SimError::Refused(R::Exists)) => StepOutcome::NameTaken,
        Err(SimError::Refused(R::Changed | R::NoVersion)) if may_conflict => StepOutcome::Outdated,
        Err(SimError::Refused(R::NotTransient | R::NotFound | R::NoVersion | R::BadCookie))
            if is_about_draft =>
        {
            StepOutcome::DraftEnded
        }
        Err(_) => StepOutcome::Failed,
    }
}
