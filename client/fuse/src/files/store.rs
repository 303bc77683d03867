//! Executes the steps that [`eggs_open_file::OpenFile`] asks for. No decisions here.

use std::sync::Arc;
use std::time::Duration;

use eggs_client::{ClientError, CommitTarget, CommitTurn, ReplacedContent};
use eggs_open_file::{FileStep, OpenFile, StepOutcome};
use eggs_proto::shard::{DraftAccess, DraftEnding, DraftTerms, KeepOld};
use eggs_proto::{
    AclKind, Attributes, ContentStamp, Cookie, InodeId, NewAttributes, NewTime, Ownership,
    QuotaCharge, REPLY_MS, Refusal,
};

use crate::bugs::{MountBug, planted};
use crate::file_system::FileSystem;
use crate::files::drafts::RENEW_PAUSE;
use crate::files::node::{FileNode, FileState, LockedFile, WAIT_MAX};
use crate::files::quota_claims::QuotaClaim;
use crate::kernel::attr::mtime_change;
use crate::kernel::errno::{Errno, FsResult};
use crate::kernel::xattrs::copy_xattrs;
use crate::mount::metrics;

/// How long the mount asks for the outcome of an append. The shard remembers it a little longer, so
/// the bytes are appended once.
const APPEND_MAX: Duration = Duration::from_millis(REPLY_MS - 60_000);

/// Why a step has not succeeded.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
enum StepError {
    Cluster(#[from] ClientError),
    Local(#[from] Errno),
}

type StepResult<T> = Result<T, StepError>;

impl FileSystem {
    /// Locks a file, tells it of an event, and executes the steps that follow.
    pub(crate) async fn settle_after(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        event: fn(&mut OpenFile),
    ) -> FsResult<LockedFile> {
        let mut file = node.lock().await?;
        event(&mut file.core);
        self.settle_file(node, file).await
    }

    /// Executes all steps that are due. If an append takes too long, this fails, and the append
    /// continues in the background with the file locked.
    pub(crate) async fn settle_file(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut file: LockedFile,
    ) -> FsResult<LockedFile> {
        let Some(first) = file.core.next_step() else {
            self.note_state(node, &mut file);
            return Ok(file);
        };
        if !matches!(first, FileStep::Append(..)) {
            return Box::pin(self.run_steps(node, file, first)).await;
        }
        let (fs, stalled) = (self.clone(), node.clone());
        let mut task = tokio::spawn(eggs_trace::inherit(async move {
            Box::pin(fs.run_steps(&stalled, file, first)).await
        }));
        if let Ok(settled) = tokio::time::timeout(WAIT_MAX, &mut task).await {
            return settled.unwrap_or(Err(Errno::IO));
        }
        node.is_stalled.send_replace(true);
        let node = node.clone();
        tokio::spawn(async move {
            drop(task.await);
            node.is_stalled.send_replace(false);
        });
        Err(Errno::IO)
    }

    async fn run_steps(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut file: LockedFile,
        first: FileStep,
    ) -> FsResult<LockedFile> {
        let (mut next, mut turn, mut failure, mut outrun) = (Some(first), None, None, None);
        let known = self.names.lock().last_place(node.id).cloned();
        if let Some(place) = known.filter(|_| !file.core.is_new()) {
            file.place = place;
        }
        let cut = file.counted_bytes.saturating_sub(file.core.size());
        if cut > 0 {
            let freed = QuotaCharge::of_file(cut.into(), Some(0));
            self.note_freed(file.place.dir, freed).await;
        }
        let _storing = file.claim.begin_store();
        while let Some(step) = next {
            if step != FileStep::Publish {
                self.leave_delegation(&mut file).await;
                node.view.lock().delegation = None;
                self.delegations.drain_directory(file.place.dir).await;
            }
            let (known, has_content) = (file.attributes, file.core.differs_from_cluster());
            let executed = self.execute_step(node, &mut file, &step, &mut turn).await;
            let current = &mut file.attributes;
            if has_content && let Err(error) = self.clear_unseen_set_ids(&known, current).await {
                tracing::warn!(file = %current.inode, %error, "cannot clear the set-id bits of a changed file");
            }
            let (outcome, errno) = classify_result(executed, &step, file.draft.is_some());
            tracing::trace!(file = %file.attributes.inode, ?step, ?outcome, "step");
            if !file.core.finish_step(&step, outcome) {
                tracing::warn!(name = %file.place.name, file = %file.attributes.inode, %errno, "cannot store a file");
                failure = failure.or(Some(errno));
            }
            if step == FileStep::Join && !file.core.has_draft() {
                outrun = file.draft.take();
            }
            self.note_state(node, &mut file);
            next = file.core.next_step();
        }
        if let Some(draft) = outrun {
            let _ends_by_its_deadline = draft.end_with(DraftEnding::SetAside, None).await;
        }
        self.note_state(node, &mut file);
        if node.view.lock().is_outdated {
            let (fs, node) = (self.clone(), node.clone());
            tokio::spawn(async move { fs.drop_outdated_pages(&node).await });
        }
        failure.map_or(Ok(file), Err)
    }

    /// Updates content, draft, name and view of a file after its state machine has changed.
    fn note_state(&self, node: &FileNode, file: &mut FileState) {
        if file.core.unsaved().is_none() {
            file.content.clear();
        }
        // The cluster does not count a removed file, so that keeps its claim until it is closed.
        if file.core.differs_from_cluster() || self.names.lock().is_removed(node.id) {
            file.claim.lower_to(file.quota_charge(file.core.size()));
        } else {
            (file.counted_bytes, file.claim) = (file.core.size(), QuotaClaim::default());
        }
        file.mtime = file.mtime.filter(|_| file.core.differs_from_cluster());
        if !file.core.has_draft() {
            file.draft = None;
        }
        if file.core.is_nameless() {
            file.attributes.links = 0;
        }
        node.update_view(file);
        if !file.core.is_new() {
            self.files.leave_name(&file.place, node);
        }
    }

    async fn execute_step(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        file: &mut FileState,
        step: &FileStep,
        turn: &mut Option<CommitTurn>,
    ) -> StepResult<ContentStamp> {
        let (client, inode) = (&self.client, file.attributes.inode);
        if !matches!(step, FileStep::Append(_, None) | FileStep::Reload) {
            self.confirm_locks(inode).await?;
        }
        let mut target = CommitTarget {
            dir: file.place.dir,
            file: inode,
            draft: None,
            turn: turn.as_ref(),
            mtime: node.chosen_time(file),
        };
        let stored = match *step {
            FileStep::SaveDraft(ending) => return self.save_draft(node, file, ending).await,
            FileStep::Publish => return Ok(self.publish_delegated(node, file).await?),
            FileStep::RenewDraft(ending) => {
                let draft = file.draft.as_ref().ok_or(Errno::IO)?;
                draft.renew_with(ending).await?;
                return Ok(file.attributes.content());
            }
            FileStep::EndDraft(ending) => return self.end_draft(node, file, ending).await,
            FileStep::FindDraft => {
                let saved = file.content.base.as_ref().ok_or(Errno::IO)?;
                let (mut holder, mut saved) = (saved.inode(), saved.content());
                match client.open_version(holder, saved.version).await {
                    // It was shown, and is a version of the file. An empty one may also be gone.
                    Err(ClientError::Refused(_)) => (holder, saved.version) = (inode, holder),
                    set_aside_or_named => drop(set_aside_or_named?),
                }
                file.content.base = Some(client.reader_for(holder, None, saved));
                return Ok(saved);
            }
            FileStep::Append(_, Some(ending)) | FileStep::ReplaceDraft(ending) => {
                let draft = file.draft.as_ref().ok_or(Errno::IO)?;
                let (at_deadline, cookie) = (ending, draft.saved.cookie);
                target.file = draft.saved.file;
                target.draft = Some(DraftAccess {
                    cookie,
                    at_deadline,
                });
                draft.set_ending(DraftEnding::SetAside).await;
                let saved = self.commit_content(file, step, target).await?;
                file.draft
                    .as_ref()
                    .ok_or(Errno::IO)?
                    .set_ending(ending)
                    .await;
                return Ok(self.rebase_on_draft(file, &saved, cookie));
            }
            FileStep::Append(_, None)
            | FileStep::Extend(_)
            | FileStep::Replace(_)
            | FileStep::Merge(_) => self.commit_content(file, step, target).await?,
            FileStep::FetchCurrent => {
                if turn.is_none() {
                    *turn = Some(client.take_turn(inode).await?);
                }
                return Ok(client.stat(inode).await?.content());
            }
            FileStep::Join => return self.join_existing(node, file).await,
            FileStep::Touch => {
                let change = mtime_change(target.mtime.map_or(NewTime::Now, NewTime::At));
                file.attributes = match client.set_attributes(inode, change).await {
                    // An identity may truncate a file that it does not own.
                    Err(ClientError::Refused(Refusal::Denied(_))) => client.stat(inode).await?,
                    touched => touched?,
                };
                return Ok(file.attributes.content());
            }
            FileStep::Reload => client.stat(inode).await?,
        };
        let before = file.content.base.as_ref().map(|base| base.content());
        // If another host has appended, the last cached page has zeros in place of its bytes.
        let is_known = before.is_some_and(|before| before.version == stored.version)
            && stored.size == file.core.size();
        if !is_known && !matches!(step, FileStep::Replace(_)) {
            file.outdates_pages = true;
        }
        file.attributes = stored;
        let content = self.rebase_content(file, &stored, None);
        // The next dirty pages are compared with this version, also if another host edits it away.
        if let Some(base) = file.content.base.as_ref().filter(|_| file.is_mapped) {
            let _is_fetched_later = base.fetch_layout().await;
        }
        Ok(content)
    }

    /// Makes the content of an inode the base.
    fn rebase_content(
        &self,
        file: &mut FileState,
        of: &Attributes,
        cookie: Option<Cookie>,
    ) -> ContentStamp {
        let base = file.content.base.as_ref();
        let is_same =
            base.is_some_and(|base| (base.inode(), base.content()) == (of.inode, of.content()));
        if !is_same || cookie.is_some() || file.draft.is_some() {
            file.content.base = Some(self.client.reader_for(of.inode, cookie, of.content()));
        }
        of.content()
    }

    async fn commit_content(
        &self,
        file: &mut FileState,
        step: &FileStep,
        target: CommitTarget<'_>,
    ) -> StepResult<Attributes> {
        let client = &self.client;
        let base = file.content.base.clone();
        let (current, keep) = match step {
            FileStep::Append(range, _) => {
                let bytes = file.content.read(&file.core, range.clone()).await?;
                // A mount that has joined the file of another host has no base yet.
                let version = file.attributes.version;
                let base = base.map_or(ContentStamp { version, size: 0 }, |base| base.content());
                return Ok(self.append_once(target, base, &bytes).await?);
            }
            FileStep::Extend(range) => {
                let bytes = file.content.read(&file.core, range.clone()).await?;
                let base = base.ok_or(Errno::IO)?;
                return Ok(client.extend(target, &base, &bytes).await?);
            }
            FileStep::Merge(current) => {
                let current = client.reader_for(target.file, None, *current);
                (Some(current), KeepOld::Always)
            }
            FileStep::Replace(keep) => (None, *keep),
            _of_draft => (None, KeepOld::Sometimes),
        };
        let expected = current.as_ref().or(base.as_ref()).map(|old| old.content());
        let checks_base = target.draft.is_none() && !planted(MountBug::BaseOmitted);
        let old = ReplacedContent {
            base: expected.filter(|_| checks_base),
            place: file.place.clone(),
            keep,
        };
        if current.is_none()
            && let Some((stream, _)) = file.content.sealed_stream(&file.core, target.file).await?
        {
            return Ok(stream.replace_content(target, old).await?);
        }
        if checks_base {
            let edit = file
                .content
                .upload_edit(&file.core, current.clone(), (client, target));
            if let Some(editor) = edit.await? {
                self.confirm_locks(file.attributes.inode).await?; // a long upload may outlast them
                match editor.commit(target, old.place.clone(), keep).await {
                    Err(ClientError::Refused(Refusal::Unsupported)) => {}
                    committed => return Ok(committed?),
                }
            }
        }
        let mut writer = client.create_content(target.dir, target.file);
        file.content
            .upload_all(&file.core, current, &mut writer)
            .await?;
        self.confirm_locks(file.attributes.inode).await?;
        Ok(writer.replace_content(target, old).await?)
    }

    /// If the shard may have forgotten its reply, the file's content after `base` tells whether
    /// the bytes have arrived. Calls on the file fail until the cluster answers that. If they may
    /// have arrived, the mount neither repeats nor acknowledges them.
    async fn append_once(
        &self,
        target: CommitTarget<'_>,
        base: ContentStamp,
        bytes: &[u8],
    ) -> Result<Attributes, ClientError> {
        let is_unanswered = |error: &ClientError| {
            matches!(
                error,
                ClientError::Deadline { .. } | ClientError::Unreachable { .. }
            )
        };
        let failure = match self
            .client
            .with_timeout(APPEND_MAX)
            .append_to(target, bytes)
            .await
        {
            // The next attempt replaces a draft as a whole.
            Err(error) if is_unanswered(&error) && target.draft.is_none() => error,
            decided => return decided,
        };
        loop {
            let search = self.client.may_have_appended(target.file, base, bytes);
            let found = match search.await {
                Ok(true) => {
                    tracing::warn!(file = %target.file, "the outcome of an append stays unknown");
                    for node in self.files.nodes_of(target.file) {
                        self.handles
                            .lose_handles(|_, it| it.writes && it.node.id == node.id);
                    }
                    self.client.stat(target.file).await
                }
                Ok(false) => return Err(failure),
                Err(error) => Err(error),
            };
            if !found.as_ref().is_err_and(ClientError::is_retryable) {
                return found;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    async fn save_draft(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        file: &mut FileState,
        at_deadline: DraftEnding,
    ) -> StepResult<ContentStamp> {
        let (client, place) = (&self.client, file.place.clone());
        let mut replaces = (!file.core.is_new()).then_some(file.attributes.inode);
        if planted(MountBug::EditMakesInode) && replaces.take().is_some() {
            client.unlink(place.dir, &place.name, None).await?;
        }
        let near = replaces.unwrap_or(place.dir);
        let mut attributes = NewAttributes::copy_of(&file.attributes);
        attributes.mtime = node.chosen_time(file);
        let ctime = attributes.mtime.map(|_| file.attributes.ctime);
        let fresh = || client.create_content(place.dir, near);
        file.content
            .inode
            .take_if(|inode| inode.shard() != near.shard());
        let terms = DraftTerms {
            owner: client.id(),
            place: place.clone(),
            replaces,
            at_deadline,
        };
        let (mut spare, mut own, first_save) = (fresh(), None, self.recalls.mark_save());
        let saved = async {
            let (content, inode) = match file.content.sealed_stream(&file.core, near).await? {
                Some(both) => both,
                None => {
                    own = file.content.inode.take_if(|inode| inode.is_empty());
                    let content = own.as_mut().unwrap_or(&mut spare);
                    file.content.upload_all(&file.core, None, content).await?;
                    (content, file.content.inode.as_mut())
                }
            };
            let (draft, content) = match inode {
                Some(inode) => (inode, Some(content)),
                None => (content, None),
            };
            if replaces.is_none() {
                copy_xattrs(&file.xattrs, draft).await?;
            }
            StepResult::Ok(draft.save_draft(content, attributes, ctime, terms).await?)
        };
        let saved = saved.await;
        // After a refusal a new file keeps its inode, and with it its reserved name.
        let inode = own.or(file.content.inode.take());
        let is_usable = !matches!(
            saved,
            Err(StepError::Cluster(ClientError::Refused(
                Refusal::Expired | Refusal::NotFound
            )))
        );
        file.content.inode = inode.filter(|_| saved.is_err() && is_usable);
        let (draft, saved) = saved?;
        if replaces.is_none() {
            self.become_inode(node, file, saved.inode);
            file.attributes.created = saved.created; // its directory has this time now
        }
        let cookie = draft.cookie;
        file.draft
            .insert(self.keep_draft(draft, RENEW_PAUSE))
            .first_save = Some(first_save);
        Ok(self.rebase_on_draft(file, &saved, cookie))
    }

    fn rebase_on_draft(
        &self,
        file: &mut FileState,
        saved: &Attributes,
        cookie: Cookie,
    ) -> ContentStamp {
        (file.attributes.mtime, file.attributes.ctime) = (saved.mtime, saved.ctime);
        if let Some(draft) = &mut file.draft {
            draft.note_save(&self.recalls);
        }
        self.rebase_content(file, saved, Some(cookie))
    }

    async fn end_draft(
        &self,
        node: &Arc<FileNode>,
        file: &mut FileState,
        ending: DraftEnding,
    ) -> StepResult<ContentStamp> {
        let draft = file.draft.as_ref().ok_or(Errno::IO)?;
        let is_late = ending == DraftEnding::Show && draft.is_shown_late(&self.recalls);
        if is_late && node.chosen_time(file).is_none() {
            let touch = mtime_change(NewTime::Now);
            // The next request finds out what is wrong.
            let _ = self.client.set_attributes(draft.saved.file, touch).await;
        }
        // No program waits for the last close, so it can share the commit of the next change.
        let may_defer = ending == DraftEnding::Show && draft.is_unrecalled(&self.recalls);
        let wanted = file
            .closing
            .as_ref()
            .filter(|_| may_defer)
            .map(|gate| gate.defer_rest());
        let ended = draft.end_with(ending, wanted).await?;
        match ending {
            DraftEnding::Show => {
                self.become_inode(node, file, ended.inode);
                file.attributes = ended;
            }
            DraftEnding::SetAside if file.core.is_abandoning_draft() && ended.size > 0 => {
                metrics::add_to(|all| &all.set_aside, 1);
                let path = format!("{}/{}", self.path_of(file.place.dir), file.place.name);
                let replace = if file.core.is_new() { "" } else { " --replace" };
                tracing::warn!(
                    bytes = ended.size,
                    "the writer of {path} has not finished, so its content is kept as an old version: \
                     `eggscli undelete{replace} {path}` brings it back"
                );
            }
            DraftEnding::SetAside => {}
        }
        Ok(self.rebase_content(file, &ended, None))
    }

    async fn join_existing(
        &self,
        node: &Arc<FileNode>,
        file: &mut FileState,
    ) -> StepResult<ContentStamp> {
        let place = file.place.clone();
        let found = match self.client.find_occupant(place).await {
            Err(error) if error.is_not_found() => {
                return Err(ClientError::Refused(Refusal::Changed).into());
            }
            found => found?,
        };
        if found.inode.kind() != eggs_proto::InodeKind::File {
            return Err(Errno::EXIST.into());
        }
        // The kernel has only checked the right to create the name.
        let acl = self.client.fetch_acl(&found, AclKind::Access).await?;
        let ownership = Ownership::from(&found).with_acl(&acl.0);
        if !file
            .creators
            .iter()
            .all(|creator| creator.may_join(&ownership))
        {
            return Err(Errno::ACCES.into());
        }
        self.become_inode(node, file, found.inode);
        file.attributes = Attributes {
            mtime: file.attributes.mtime,
            ..found
        };
        Ok(found.content())
    }

    fn become_inode(&self, node: &Arc<FileNode>, file: &mut FileState, inode: InodeId) {
        if std::mem::replace(&mut file.attributes.inode, inode) != inode {
            self.files.move_node(node, inode);
        }
    }

    /// Makes the kernel drop the pages of a node if they are of other content. That waits for reads
    /// under way, so the caller must not lock the file, nor be answering a read or write of it.
    pub(crate) async fn drop_outdated_pages(&self, node: &FileNode) {
        let _dropping = node.dropping_pages.lock().await;
        let is_outdated = std::mem::take(&mut node.view.lock().is_outdated);
        if is_outdated && !planted(MountBug::PagesKept) {
            self.drop_pages(node.id, 0..0).await;
            let view = &mut *node.view.lock();
            view.earlier_base.take_if(|_| !view.is_outdated);
        }
    }
}

/// What the result of a step means, and the error for a program if the mount gives up.
fn classify_result(
    executed: StepResult<ContentStamp>,
    step: &FileStep,
    has_draft: bool,
) -> (StepOutcome, Errno) {
    let is_about_draft = has_draft && *step != FileStep::FindDraft;
    let may_conflict = matches!(
        step,
        FileStep::Extend(_) | FileStep::Replace(_) | FileStep::Merge(_) | FileStep::Join
    );
    match executed {
        Ok(content) => (StepOutcome::Done(content), Errno::IO),
        Err(StepError::Cluster(ClientError::Refused(Refusal::Exists))) => {
            (StepOutcome::NameTaken, Errno::EXIST)
        }
        Err(
            StepError::Cluster(ClientError::Refused(Refusal::Changed | Refusal::NoVersion))
            | StepError::Local(Errno::STALE),
        ) if may_conflict => (StepOutcome::Outdated, Errno::BUSY),
        Err(StepError::Cluster(ClientError::Refused(
            Refusal::NotTransient | Refusal::NotFound | Refusal::BadCookie,
        ))) if is_about_draft => (StepOutcome::DraftEnded, Errno::IO),
        // The step could not read the draft that it builds on.
        Err(StepError::Local(Errno::NOENT | Errno::STALE)) if is_about_draft => {
            (StepOutcome::DraftEnded, Errno::IO)
        }
        Err(StepError::Cluster(error)) => (StepOutcome::Failed, Errno::from(error)),
        Err(StepError::Local(errno)) => (StepOutcome::Failed, errno),
    }
}
