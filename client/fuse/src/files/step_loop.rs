//! The loop that executes the steps of an open file, and brings the rest of its state up to date.

use std::sync::Arc;

use eggs_client::boot_time;
use eggs_open_file::{FileStep, OpenFile, StepOutcome};
use eggs_proto::QuotaCharge;
use eggs_proto::shard::DraftEnding;

use super::OpenFiles;
use super::node::{FileNode, FileState, LockedFile};
use super::quota_claims::QuotaClaim;
use super::steps::classify_result;
use crate::context::WAIT_MAX;
use crate::kernel::errno::{Errno, FsResult};

impl OpenFiles {
    /// Locks a file, tells it of an event, and executes the steps that follow.
    pub(crate) async fn run_steps_after(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        event: fn(&mut OpenFile),
    ) -> FsResult<LockedFile> {
        let mut file = node.lock().await?;
        event(&mut file.core);
        self.run_due_steps(node, file).await
    }

    /// Executes all steps that are due. If an append takes too long, this fails, and the append
    /// continues in the background with the file locked.
    pub(crate) async fn run_due_steps(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut file: LockedFile,
    ) -> FsResult<LockedFile> {
        let Some(first) = file.core.next_step() else {
            self.finish_steps(node, &mut file);
            return Ok(file);
        };
        if !matches!(first, FileStep::Append(..) | FileStep::TakeTurn) {
            return Box::pin(self.run_steps(node, file, first)).await;
        }
        let (files, stalled) = (self.clone(), node.clone());
        let mut task = tokio::spawn(eggs_trace::inherit(async move {
            Box::pin(files.run_steps(&stalled, file, first)).await
        }));
        if let Some(finished) = self
            .mount
            .client
            .timeout_unless_uploading(WAIT_MAX, &mut task)
            .await
        {
            return finished.unwrap_or(Err(Errno::IO));
        }
        node.is_stalled.send_replace(true);
        let node = node.clone();
        tokio::spawn(async move {
            drop(task.await);
            node.is_stalled.send_replace(false);
        });
        Err(Errno::IO)
    }

    /// Stores what programs have written, because the mount ends. They cannot close it any more.
    pub(crate) async fn store_all(self: &Arc<Self>) {
        self.delegations.return_delegations().await;
        let stores = self.nodes.all_nodes().into_iter().map(async |node| {
            let _is_logged = self.run_steps_after(&node, OpenFile::make_durable).await;
            if let Ok(mut file) = node.lock().await
                && !file.core.is_nameless()
            {
                self.keep_on_host(&mut file);
                std::mem::forget(file); // its bytes are gone, so no task may store it any more
            }
        });
        futures::future::join_all(stores).await;
    }

    async fn run_steps(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut file: LockedFile,
        first: FileStep,
    ) -> FsResult<LockedFile> {
        let (mut next, mut result, mut outrun) = (Some(first), Ok(()), None);
        let known = self.mount.names.lock().last_place(node.id).cloned();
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
            result = result.and(self.run_step(node, &mut file, &step, &mut outrun).await);
            next = file.core.next_step();
        }
        if let Some(draft) = outrun {
            let _ends_by_its_deadline = draft.end_with(DraftEnding::SetAside, None).await;
        }
        file.core.prolong_split(boot_time());
        self.finish_steps(node, &mut file);
        self.store_appends_soon(node, &mut file);
        self.drop_outdated_pages_soon(node);
        result.map(|()| file)
    }

    /// Fails if the file gives its goal up. `outrun` gets a draft whose name another file has won.
    async fn run_step(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        file: &mut FileState,
        step: &FileStep,
        outrun: &mut Option<super::drafts::KeptDraft>,
    ) -> FsResult<()> {
        if !matches!(step, FileStep::Publish | FileStep::KeepOnHost) {
            self.leave_delegation(file).await;
            node.view.lock().delegation = None;
            self.delegations.drain_directory(file.place.dir).await;
        }
        let executed = self.execute_step(node, file, step).await;
        let (outcome, errno) = classify_result(executed, step, file.draft.is_some());
        tracing::trace!(file = %file.inode(), ?step, ?outcome, "step");
        let (is_foreign, refused_bytes) = match outcome {
            StepOutcome::Done(result) => (file.core.brings_foreign_bytes(step, result), 0),
            _not_done => (false, file.core.unpublished().written_bytes()),
        };
        let goes_on = file.core.finish_step(step, outcome);
        if !goes_on {
            tracing::warn!(name = %file.place.name, file = %file.inode(), %errno, "cannot store a file");
            self.note_refusal(file, errno, refused_bytes);
            if *step == FileStep::EndDraft(DraftEnding::Show) && !file.core.has_draft() {
                self.report_left_draft(file, errno);
            }
        }
        if *step == FileStep::Join && !file.core.has_draft() {
            *outrun = file.draft.take();
        }
        self.note_state(node, file, is_foreign);
        goes_on.then_some(()).ok_or(errno)
    }

    fn finish_steps(&self, node: &FileNode, file: &mut FileState) {
        file.turn.take_if(|_| !file.core.keeps_turn());
        self.note_state(node, file, false);
    }

    /// Updates content, draft, name and view of a file after its state machine has changed.
    fn note_state(&self, node: &FileNode, file: &mut FileState, has_foreign_bytes: bool) {
        if file.core.unsaved().is_none() {
            file.content.clear();
        }
        // The cluster does not count a removed file, so that keeps its claim until it is closed.
        if file.core.differs_from_cluster() || self.mount.names.lock().is_removed(node.id) {
            file.claim.lower_to(file.quota_charge(file.core.size()));
        } else {
            (file.counted_bytes, file.claim) = (file.core.size(), QuotaClaim::default());
        }
        if !file.core.has_draft() {
            file.draft = None;
        }
        node.update_view_with(file, |pages| {
            if has_foreign_bytes {
                pages.on_foreign_content(None);
            }
        });
        if !file.core.is_new() {
            self.nodes.leave_name(&file.place, node);
        }
    }
}
