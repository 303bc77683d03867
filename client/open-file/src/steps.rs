//! Decides the next step for the shell, and updates the file with the result of that step.

use std::ops::Range;

use eggs_proto::ContentStamp;
use eggs_proto::shard::{DraftEnding, KeepOld};

use crate::appends::AppendTimer;
use crate::changes::ChangedBytes;
use crate::events::GROWTH_BYTES;
use crate::open_file::{FileNaming, OpenFile, StoreDeferral, StoreGoal, WriteConflict};
use crate::replacement::Replacement;

/// The most conflicts that the mount tolerates on the way to one goal. After the first conflict,
/// the shell holds the turn.
const CONFLICTS_MAX: u32 = 16;
/// Up to this many bytes, the first content of an empty file is stored as an append. More bytes
/// become a new version.
const FILL_BYTES_MAX: u64 = 1 << 20;

/// A request to the cluster. "The content" is what the processes of this mount see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileStep {
    /// Save the content as a draft, which gets this ending at its deadline. If
    /// [`OpenFile::is_new`], the draft is a new file for the name. Otherwise it replaces the
    /// content of the existing file.
    SaveDraft(DraftEnding),
    /// Queue the content under its name in the delegated directory, and wait for its batch.
    Publish,
    /// Tell the shard that the draft gets this ending at its deadline.
    RenewDraft(DraftEnding),
    /// End the draft. The base is then the inode in the reply.
    EndDraft(DraftEnding),
    /// The draft has ended without the mount. Find the inode that now has the saved bytes, and make
    /// it the base.
    FindDraft,
    /// Append a range of the content, wherever the end is by now. With an ending, append to the
    /// draft and give it that ending for its deadline. Otherwise append to the file.
    Append(Range<u64>, Option<DraftEnding>),
    /// Append a range of the content to the file, if that still has the content of the base.
    Extend(Range<u64>),
    /// Replace all that the draft has with the content, and give it this ending for its deadline.
    ReplaceDraft(DraftEnding),
    /// Make the content the next version of the file, if that still has the content of the base.
    Replace(KeepOld),
    /// Take the turn, and fetch the stamp of the file's current content. The base stays.
    FetchCurrent,
    /// Lay [`OpenFile::unpublished`] over the content with this stamp. Make the result the next
    /// version of the file, if the file still has this stamp. The old version is kept.
    Merge(ContentStamp),
    /// Look the name up, and continue with the file that has it. The base stays. If there is a
    /// draft, the shell sets it aside after the last step.
    Join,
    /// Set the time of the file, which is empty already. The base stays.
    Touch,
    /// Make the file's current content the base.
    Reload,
    /// Take the turn, and keep it while [`OpenFile::keeps_turn`] says so.
    TakeTurn,
    /// Move the written bytes to the local disk, and report that the cluster lacks them. The shell
    /// always answers `Done`.
    KeepOnHost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepOutcome {
    /// The step has succeeded, and its file or draft now has this content.
    Done(ContentStamp),
    /// The file has other content than the step expected, or `Join` has found no file.
    Outdated,
    /// The name of a new file is in use.
    NameTaken,
    DraftEnded,
    /// The step has failed. If a program is waiting, the shell reports the error to it.
    Failed,
}

impl OpenFile {
    /// The next step. With `None`, the shell may answer the kernel.
    pub fn next_step(&mut self) -> Option<FileStep> {
        let step = if std::mem::take(&mut self.waits) {
            None
        } else {
            self.resolving_step().or_else(|| self.advancing_step())
        };
        if step.is_none() {
            (self.goal, self.conflicts, self.reloads) = (StoreGoal::None, 0, false);
            self.turn_since = self.turn_since.filter(|_| self.split_write.is_some());
        }
        step
    }

    /// Takes the result of a step. Returns false if the goal is given up: the shell then reports an
    /// error, after it has executed the remaining steps.
    pub fn finish_step(&mut self, step: &FileStep, outcome: StepOutcome) -> bool {
        let conflict = match outcome {
            StepOutcome::Done(content) => {
                self.on_success(step, content);
                return true;
            }
            // Later changes are lost with it, so it must not appear. It is kept for `undelete`.
            _ if *step == FileStep::Publish => {
                (self.deferral, self.goal) = (StoreDeferral::Ended, StoreGoal::SetAside);
                return false;
            }
            StepOutcome::Outdated if self.is_new() => None, // the name is free again
            StepOutcome::Outdated => Some(WriteConflict::Outdated),
            StepOutcome::NameTaken | StepOutcome::Failed
                if self.needs_free_name && self.is_new() =>
            {
                self.lose_name();
                return false;
            }
            StepOutcome::NameTaken => Some(WriteConflict::NameTaken),
            StepOutcome::DraftEnded => Some(WriteConflict::DraftLost),
            StepOutcome::Failed => {
                self.give_up(step);
                return false;
            }
        };
        self.conflict = conflict;
        self.conflicts += u32::from(conflict.is_some());
        if self.conflicts > CONFLICTS_MAX {
            self.give_up(step);
            return false;
        }
        true
    }

    /// Returns true if the result of a step has bytes that the programs of this host have not seen.
    /// The shell asks before [`OpenFile::finish_step`].
    pub fn brings_foreign_bytes(&self, step: &FileStep, result: ContentStamp) -> bool {
        let is_known = self.base.is_some_and(|base| base.version == result.version)
            && result.size == self.size();
        let may_bring = matches!(
            step,
            FileStep::Append(_, None) | FileStep::Extend(_) | FileStep::Merge(_) | FileStep::Reload
        );
        may_bring && !is_known
    }

    fn resolving_step(&self) -> Option<FileStep> {
        Some(match self.conflict? {
            // The last `close` has returned, and only the draft makes other hosts wait.
            WriteConflict::NameTaken if self.handles.is_empty() => FileStep::Join,
            WriteConflict::NameTaken | WriteConflict::DraftEmptied if self.draft.is_some() => {
                FileStep::EndDraft(DraftEnding::SetAside)
            }
            WriteConflict::DraftEmptied => return None,
            WriteConflict::NameTaken => FileStep::Join,
            WriteConflict::DraftLost => FileStep::FindDraft,
            WriteConflict::Outdated => FileStep::FetchCurrent,
            WriteConflict::MergesWith(current) => FileStep::Merge(current),
            WriteConflict::GivenUp => FileStep::KeepOnHost,
        })
    }

    fn advancing_step(&mut self) -> Option<FileStep> {
        if self.is_nameless() {
            // It has lost its name to another host, and no program has removed it.
            if self.has_left_delegation() && self.handles.is_empty() && self.unsaved.is_some() {
                return Some(FileStep::KeepOnHost);
            }
            return self
                .draft
                .map(|_| FileStep::EndDraft(DraftEnding::SetAside));
        }
        if self.goal == StoreGoal::Named && !self.is_new() {
            self.goal = StoreGoal::None;
        }
        if let Some(unsaved) = self
            .unsaved
            .as_ref()
            .filter(|_| self.goal > StoreGoal::None)
        {
            return Some(self.storing_step(unsaved));
        }
        match (self.draft, self.goal) {
            (Some(_), StoreGoal::Named | StoreGoal::Published) => {
                Some(FileStep::EndDraft(DraftEnding::Show))
            }
            (Some(_), StoreGoal::SetAside) => Some(FileStep::EndDraft(DraftEnding::SetAside)),
            (Some(told), StoreGoal::None | StoreGoal::Durable) => {
                let ending = self.ending_at_deadline();
                (told != ending).then_some(FileStep::RenewDraft(ending))
            }
            (None, goal) => {
                if goal >= StoreGoal::Published {
                    self.replacement = None;
                }
                (self.reloads && self.unsaved.is_none()).then_some(FileStep::Reload)
            }
        }
    }

    fn storing_step(&self, unsaved: &ChangedBytes) -> FileStep {
        let base = self.base_size();
        let limit = if base > 0 || self.appended {
            5 * GROWTH_BYTES
        } else {
            FILL_BYTES_MAX
        };
        let growth = unsaved.growth(base);
        let growth = growth.filter(|range| range.end - range.start <= limit);
        let is_unchanged = self.base.is_some() && base == 0 && self.size() == 0;
        let ending = self.ending_at_deadline();
        let is_released = self.handles.is_empty() && self.goal == StoreGoal::Published;
        let is_split = self.split_write.is_some();
        match (self.draft, growth) {
            (None, _) if self.is_deferred() && is_released => FileStep::Publish,
            (Some(_), Some(range)) => FileStep::Append(range, Some(ending)),
            (Some(_), None) => FileStep::ReplaceDraft(ending),
            (None, _) if is_unchanged && !self.is_new() => FileStep::Touch,
            (None, _) if self.replacement.is_some() => FileStep::SaveDraft(ending),
            (None, Some(_)) if self.appended && is_split && !self.keeps_turn() => {
                FileStep::TakeTurn
            }
            (None, Some(range)) if self.appended => FileStep::Append(range, None),
            // The base is not the file if this mount has joined another host's.
            (None, _) if self.base.is_none() || self.unpublished != *unsaved => {
                FileStep::FetchCurrent
            }
            (None, Some(range)) => FileStep::Extend(range),
            (None, None) if unsaved.kept_bytes(base) == 0 => FileStep::Replace(KeepOld::Always),
            // In write-once mode, no host expects that its content is overwritten.
            (None, None) if self.has_foreign_base && !self.has_edit_on() => {
                FileStep::Replace(KeepOld::Always)
            }
            (None, None) => FileStep::Replace(KeepOld::Sometimes),
        }
    }

    fn ending_at_deadline(&self) -> DraftEnding {
        match (&self.replacement, self.goal) {
            (Some(_), StoreGoal::Named | StoreGoal::Published) => DraftEnding::Show,
            (Some(new), StoreGoal::None | StoreGoal::Durable) => new.at_deadline(),
            (Some(_), StoreGoal::SetAside) | (None, _) => DraftEnding::SetAside,
        }
    }

    fn on_success(&mut self, step: &FileStep, content: ContentStamp) {
        match *step {
            FileStep::SaveDraft(ending)
            | FileStep::ReplaceDraft(ending)
            | FileStep::Append(_, Some(ending)) => {
                (self.base, self.unsaved) = (Some(content), None);
                self.draft = Some(ending);
            }
            FileStep::RenewDraft(ending) => self.draft = Some(ending),
            FileStep::EndDraft(DraftEnding::Show) | FileStep::Publish => {
                (self.draft, self.naming, self.replacement) = (None, FileNaming::Published, None);
                self.deferral = StoreDeferral::None;
                self.on_commit(content);
            }
            FileStep::EndDraft(DraftEnding::SetAside) | FileStep::FindDraft => {
                // The base is no longer the file, so it may not pass for an empty one.
                (self.draft, self.base) = (None, Some(content).filter(|base| base.size > 0));
                let is_final = self.is_abandoning_draft();
                self.conflict = self
                    .conflict
                    .filter(|left| *left == WriteConflict::NameTaken);
                if is_final {
                    self.drop_changes();
                } else {
                    self.unsaved.get_or_insert_default(); // all of it has to be saved again
                }
            }
            FileStep::Append(_, None) | FileStep::Extend(_) => self.on_commit(content),
            FileStep::Replace(_) | FileStep::Merge(_) => {
                self.has_foreign_base = false;
                self.on_commit(content);
            }
            FileStep::Touch => self.on_commit(self.base.unwrap_or(content)),
            FileStep::FetchCurrent => self.conflict = Some(WriteConflict::MergesWith(content)),
            FileStep::Join => self.join_existing(content),
            FileStep::Reload => {
                if self.base != Some(content) {
                    self.take_foreign_base(content);
                }
                self.reloads = false;
                // Another host has filled the empty file that this mount has created or truncated.
                self.replacement = self.replacement.take().filter(|_| content.size == 0);
            }
            FileStep::TakeTurn => self.turn_since = Some(self.size()),
            FileStep::KeepOnHost => self.on_kept(),
        }
    }

    fn on_commit(&mut self, content: ContentStamp) {
        self.timer = self.timer.min(AppendTimer::Running);
        (self.base, self.unsaved, self.conflict) = (Some(content), None, None);
        self.is_unaccepted = false;
        self.unpublished = ChangedBytes::default();
        if self.replacement.is_none() {
            self.writers.clear();
        }
    }

    fn join_existing(&mut self, current: ContentStamp) {
        (self.naming, self.conflict) = (FileNaming::Published, None);
        if self.draft.take().is_some() {
            self.base = self.base.filter(|base| base.size > 0);
            self.unsaved.get_or_insert_default();
        }
        if self.replacement.as_ref().is_some_and(|new| new.overwrites) {
            return;
        }
        self.replacement = None;
        if self.unpublished.is_empty() {
            self.drop_changes();
        } else if self.goal == StoreGoal::SetAside {
            self.replacement = Some(Replacement::default());
        } else {
            self.conflict = Some(WriteConflict::MergesWith(current));
        }
    }

    /// Gives up the goal after a step has failed. The changes stay for the next attempt. If no
    /// writer is left to cause one, they move to the local disk.
    fn give_up(&mut self, step: &FileStep) {
        (self.goal, self.conflict, self.reloads) = (StoreGoal::None, None, false);
        // The program learns that its call was refused, so no later store may depend on it.
        let is_refused_write =
            self.is_unaccepted && self.unsaved.as_ref() == Some(&self.unpublished);
        if self.replacement.is_none() && (is_refused_write || self.unpublished.is_mere_resize()) {
            (self.unsaved, self.unpublished) = (None, ChangedBytes::default());
            self.is_unaccepted = false;
        }
        // The step may have changed the draft all the same, so the next one replaces all of it.
        let size = self.size();
        if let (Some(unsaved), Some(_)) = (&mut self.unsaved, self.draft) {
            unsaved.truncate(size);
        }
        let is_stranded = self.is_exported && self.draft.is_none() && self.is_published();
        if self.has_writers() || is_stranded || *step == FileStep::Reload {
            self.waits = true;
        } else if self.unsaved.is_some() {
            self.conflict = Some(WriteConflict::GivenUp);
        } else {
            self.draft = None; // its deadline ends it
            self.drop_changes();
        }
    }

    /// The unsaved bytes have moved to the local disk. A draft lacks them, so it is set aside
    /// instead of published.
    fn on_kept(&mut self) {
        self.conflict = None;
        match self.draft {
            Some(_) => (self.unsaved, self.goal) = (None, StoreGoal::SetAside),
            None => self.drop_changes(),
        }
    }

    pub(crate) fn drop_changes(&mut self) {
        (self.unsaved, self.replacement) = (None, None);
        (self.unpublished, self.is_unaccepted) = (ChangedBytes::default(), false);
        self.lose_name();
        self.reloads = !self.is_nameless();
    }
}
