//! Turns each step of [`eggs_open_file::OpenFile`] into requests to the cluster.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_client::{ClientError, CommitTarget, FileReader, ReplacedContent};
use eggs_open_file::{FileStep, StepOutcome};
use eggs_proto::shard::{DraftAccess, DraftEnding, DraftTerms, KeepOld};
use eggs_proto::{
    AclKind, Attributes, ContentStamp, Cookie, InodeId, NewAttributes, NewTime, Ownership,
    REPLY_MS, Refusal,
};

use super::OpenFiles;
use super::content::COPY_BYTES;
use super::drafts::RENEW_PAUSE;
use super::node::{FileNode, FileState};
use crate::bugs::{MountBug, planted};
use crate::context::WAIT_MAX;
use crate::kernel::attr::mtime_change;
use crate::kernel::errno::{Errno, FsResult};
use crate::kernel::xattrs::copy_xattrs;
use crate::metrics;

/// How long the mount asks for the outcome of an append. The shard remembers it a little longer, so
/// the bytes are appended once.
const APPEND_MAX: Duration = Duration::from_millis(REPLY_MS - 60_000);

/// Why a step has not succeeded.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub(super) enum StepError {
    Cluster(#[from] ClientError),
    Local(#[from] Errno),
}

type StepResult<T> = Result<T, StepError>;

impl OpenFiles {
    pub(super) async fn execute_step(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        file: &mut FileState,
        step: &FileStep,
    ) -> StepResult<ContentStamp> {
        let (client, inode) = (&self.mount.client, file.inode());
        let overwrites_nothing = matches!(
            step,
            FileStep::Append(_, None)
                | FileStep::Reload
                | FileStep::TakeTurn
                | FileStep::KeepOnHost
        );
        if !overwrites_nothing {
            self.confirm_locks(inode).await?;
        }
        let stored = match *step {
            FileStep::SaveDraft(ending) => return self.save_draft(node, file, ending).await,
            FileStep::Publish => return Ok(self.publish_delegated(node, file).await?),
            FileStep::RenewDraft(ending) => {
                file.draft
                    .as_ref()
                    .ok_or(Errno::IO)?
                    .renew_with(ending)
                    .await?;
                return Ok(file.attributes().content());
            }
            FileStep::EndDraft(ending) => return self.end_draft(node, file, ending).await,
            FileStep::FindDraft => return self.find_draft(file).await,
            FileStep::Append(_, Some(ending)) | FileStep::ReplaceDraft(ending) => {
                return self.change_draft(file, step, ending).await;
            }
            FileStep::Append(_, None)
            | FileStep::Extend(_)
            | FileStep::Replace(_)
            | FileStep::Merge(_) => {
                let committed = self.commit_content(file, step, inode, None).await?;
                self.take_commit(file, &committed).await;
                committed
            }
            FileStep::FetchCurrent => {
                self.take_turn(file).await?;
                return Ok(client.stat(inode).await?.content());
            }
            FileStep::TakeTurn => {
                if !planted(MountBug::AppendTorn) {
                    self.take_turn(file).await?;
                }
                return Ok(file.attributes().content());
            }
            FileStep::Join => return self.join_existing(node, file).await,
            FileStep::Touch => return self.touch_empty(file).await,
            FileStep::Reload => {
                let current = client.stat(inode).await?;
                file.attributes.lock().on_answer(&current);
                current
            }
            FileStep::KeepOnHost => {
                self.keep_on_host(file);
                if !file.core.is_published() {
                    // Its readers must not take it for an empty file.
                    self.handles.lose_handles(|_, it| it.node.id == node.id);
                }
                return Ok(file.attributes().content());
            }
        };
        let (content, is_mapped) = (
            self.rebase_content(file, &stored, None),
            node.pages.lock().is_mapped(),
        );
        // The next dirty pages are compared with this version, also if another host edits it away.
        if let Some(base) = file.content.base.as_ref().filter(|_| is_mapped) {
            let _is_fetched_later = base.fetch_layout().await;
        }
        Ok(content)
    }

    async fn confirm_locks(&self, file: InodeId) -> FsResult<()> {
        self.lock_leases.confirm_locks(file, WAIT_MAX).await
    }

    async fn take_turn(&self, file: &mut FileState) -> StepResult<()> {
        if file.turn.is_none() {
            file.turn = Some(self.mount.client.take_turn(file.inode()).await?);
        }
        Ok(())
    }

    /// Takes the attributes of a file that has got all of its content.
    async fn take_commit(&self, file: &FileState, committed: &Attributes) {
        let seen_time = file.attributes.lock().on_commit(committed);
        if let Some(change) = seen_time.map(|time| mtime_change(NewTime::At(time)))
            && let Err(error) = self
                .mount
                .client
                .set_attributes(committed.inode, change)
                .await
        {
            tracing::debug!(file = %committed.inode, %error, "a file keeps the time of its commit");
        }
    }

    async fn touch_empty(&self, file: &FileState) -> StepResult<ContentStamp> {
        let time = file.attributes.lock().fixed_time();
        let change = mtime_change(time.map_or(NewTime::Now, NewTime::At));
        let touched = match self.mount.client.set_attributes(file.inode(), change).await {
            // An identity may truncate a file that it does not own.
            Err(ClientError::Refused(Refusal::Denied(_))) => {
                self.mount.client.stat(file.inode()).await?
            }
            touched => touched?,
        };
        self.take_commit(file, &touched).await;
        Ok(touched.content())
    }

    async fn find_draft(&self, file: &mut FileState) -> StepResult<ContentStamp> {
        let saved = file.content.base.as_ref().ok_or(Errno::IO)?;
        let (mut holder, mut saved) = (saved.inode(), saved.content());
        match self.mount.client.open_version(holder, saved.version).await {
            // It was published, and is a version of the file. An empty one may also be gone.
            Err(ClientError::Refused(_)) => (holder, saved.version) = (file.inode(), holder),
            set_aside_or_named => drop(set_aside_or_named?),
        }
        file.content.base = Some(self.mount.client.reader_for(holder, None, saved));
        Ok(saved)
    }

    async fn change_draft(
        &self,
        file: &mut FileState,
        step: &FileStep,
        at_deadline: DraftEnding,
    ) -> StepResult<ContentStamp> {
        let draft = file.draft.as_ref().ok_or(Errno::IO)?;
        let (inode, cookie) = (draft.saved.file, draft.saved.cookie);
        draft.set_ending(DraftEnding::SetAside).await;
        let access = Some(DraftAccess {
            cookie,
            at_deadline,
        });
        let saved = self.commit_content(file, step, inode, access).await?;
        file.draft
            .as_ref()
            .ok_or(Errno::IO)?
            .set_ending(at_deadline)
            .await;
        Ok(self.rebase_on_draft(file, &saved, cookie))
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
            file.content.base = Some(self.mount.client.reader_for(of.inode, cookie, of.content()));
        }
        of.content()
    }

    async fn commit_content(
        &self,
        file: &mut FileState,
        step: &FileStep,
        inode: InodeId,
        draft: Option<DraftAccess>,
    ) -> StepResult<Attributes> {
        let (client, own_inode) = (&self.mount.client, file.inode());
        let mtime = file.attributes.lock().fixed_time();
        let target = CommitTarget {
            dir: file.place.dir,
            file: inode,
            draft,
            turn: file.turn.as_ref(),
            mtime,
        };
        let base = file.content.base.clone();
        let (current, keep) = match step {
            FileStep::Append(range, _) => {
                let bytes = file.content.read(&file.core, range.clone()).await?;
                // A mount that has joined the file of another host has no base yet.
                let version = file.attributes.lock().shown().version;
                let base = base.map_or(ContentStamp { version, size: 0 }, |base| base.content());
                return Ok(self.append_once(target, base, &bytes).await?);
            }
            FileStep::Extend(range) => {
                let bytes = file.content.read(&file.core, range.clone()).await?;
                let base = base.ok_or(Errno::IO)?;
                return Ok(client.extend(target, &base, &bytes).await?);
            }
            FileStep::Merge(current) => {
                let guarded = file.core.guarded_ranges(*current);
                let current = client.reader_for(target.file, None, *current);
                require_zeros(&current, guarded).await?;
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
                self.confirm_locks(own_inode).await?; // a long upload may outlast them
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
        self.confirm_locks(own_inode).await?;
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
            .mount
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
            let search = self
                .mount
                .client
                .may_have_appended(target.file, base, bytes);
            let found = match search.await {
                Ok(true) => {
                    tracing::warn!(file = %target.file, "the outcome of an append stays unknown");
                    for node in self.nodes.nodes_of(target.file) {
                        self.handles
                            .lose_handles(|_, it| it.writes && it.node.id == node.id);
                    }
                    self.mount.client.stat(target.file).await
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
        let (client, place) = (&self.mount.client, file.place.clone());
        let mut replaces = (!file.core.is_new()).then_some(file.inode());
        if planted(MountBug::EditMakesInode) && replaces.take().is_some() {
            client.unlink(place.dir, &place.name, None).await?;
        }
        let near = replaces.unwrap_or(place.dir);
        let mtime = file.attributes.lock().fixed_time();
        let shown = file.attributes();
        let attributes = NewAttributes {
            mtime,
            ..NewAttributes::copy_of(&shown)
        };
        let ctime = mtime.map(|_| shown.ctime);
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
        let (mut spare, mut own) = (fresh(), None);
        let first_save = (Instant::now(), self.delegations.recalls.received());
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
            self.move_node(node, file, saved.inode);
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
        file.attributes.lock().on_saved(saved);
        if let Some(draft) = &mut file.draft {
            draft.note_save(&self.delegations.recalls);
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
        let is_late =
            ending == DraftEnding::Show && draft.is_published_late(&self.delegations.recalls);
        if is_late && file.attributes.lock().fixed_time().is_none() {
            let touch = mtime_change(NewTime::Now);
            // The next request finds out what is wrong.
            let _ = self
                .mount
                .client
                .set_attributes(draft.saved.file, touch)
                .await;
        }
        // No program waits for the last close, so it can share the commit of the next change.
        let may_defer =
            ending == DraftEnding::Show && draft.is_unrecalled(&self.delegations.recalls);
        let wanted = file
            .closing
            .as_ref()
            .filter(|_| may_defer)
            .map(|gate| gate.defer_rest());
        let ended = draft.end_with(ending, wanted).await?;
        match ending {
            DraftEnding::Show => {
                self.move_node(node, file, ended.inode);
                self.take_commit(file, &ended).await;
            }
            DraftEnding::SetAside if file.core.is_abandoning_draft() && ended.size > 0 => {
                metrics::add_to(|all| &all.set_aside, 1);
                let path = self.mount.path_of_name(&file.place);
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
        let found = match self.mount.client.find_occupant(place).await {
            Err(error) if error.is_not_found() => {
                return Err(ClientError::Refused(Refusal::Changed).into());
            }
            found => found?,
        };
        if found.inode.kind() != eggs_proto::InodeKind::File {
            return Err(Errno::EXIST.into());
        }
        // The kernel has only checked the right to create the name.
        let acl = self.mount.client.fetch_acl(&found, AclKind::Access).await?;
        let ownership = Ownership::from(&found).with_acl(&acl.0);
        if !file
            .creators
            .iter()
            .all(|creator| creator.may_join(&ownership))
        {
            return Err(Errno::ACCES.into());
        }
        self.move_node(node, file, found.inode);
        file.attributes.lock().on_answer(&found);
        Ok(found.content())
    }

    /// The file is about to take the attributes of this inode.
    fn move_node(&self, node: &Arc<FileNode>, file: &FileState, inode: InodeId) {
        if file.inode() != inode {
            self.nodes.move_node(node, inode);
        }
    }
}

/// Fails with `EROFS` if another host has written into these ranges.
async fn require_zeros(content: &FileReader, ranges: Vec<Range<u64>>) -> FsResult<()> {
    for range in ranges {
        for start in range.clone().step_by(COPY_BYTES as usize) {
            let len = (range.end - start).min(COPY_BYTES) as usize;
            if (content.read_at(start, len).await?.iter()).any(|byte| *byte != 0) {
                return Err(Errno::ROFS);
            }
        }
    }
    Ok(())
}

/// What the result of a step means, and the error for a program if the mount gives up.
pub(super) fn classify_result(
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
