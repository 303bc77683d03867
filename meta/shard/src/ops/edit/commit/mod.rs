//! Changes the content of a published file or of a draft in one step (ADR 67).

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{
    CommitContent, CommittedFile, ContentChange, DraftTerms, KeepOld, LockKind, LockRange,
    LockSpace, PageEdit,
};
use eggs_proto::{
    ContentStamp, EDIT_RANGES_MAX, FILE_BYTES_MAX, FileTime, InodeId, InvalidArgument, PAGE_BYTES,
    REWRITE_BYTES_MAX, Refusal, Time,
};

use crate::command::CommitDecision;
use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::write::last_content::{growth_of, take_content, verify_last};
use crate::prepare::PrepareContext;
use crate::records::{FileRecord, InodeRecord};
use crate::result::OpResult;
use crate::state::{OldContent, Replacement, ShardState, StateReader, check_place};

/// A lock that conflicts with each turn.
const TURN: LockRange = LockRange::whole(LockSpace::Turn, LockKind::Exclusive);

impl Operation for CommitContent {
    type Decision = CommitDecision;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn growth(&self) -> Growth {
        let content = self.change.new_content();
        content.map_or(Self::GROWTH, |content| growth_of(&content.last))
    }

    fn prepare(
        &self,
        read: StateReader<'_>,
        context: &PrepareContext<'_>,
    ) -> OpResult<CommitDecision> {
        let proved = match self.change.new_content() {
            Some(content) => verify_last(read, context, content.file, &content.last)?,
            None => None,
        };
        let cut_epoch = context.cut_epoch;
        Ok(CommitDecision { proved, cut_epoch })
    }

    fn apply(
        self,
        state: &mut ShardState<'_>,
        decision: CommitDecision,
    ) -> OpResult<CommittedFile> {
        let is_published = self.draft.is_none();
        let committed = change_content(state, self, decision)?;
        if is_published {
            state.remove_capabilities(committed.attributes.inode)?;
            state.note_content_time(committed.attributes.inode);
        }
        Ok(committed)
    }
}

fn change_content(
    state: &mut ShardState<'_>,
    commit: CommitContent,
    CommitDecision { proved, cut_epoch }: CommitDecision,
) -> OpResult<CommittedFile> {
    let id = commit.file;
    let (before, mut after) = open_file(state, &commit)?;
    let is_log = before.size() > 0 || matches!(commit.change, ContentChange::Append(_));
    after.content = match commit.change {
        ContentChange::Append(bytes) => state.append_inline(id, &before, &bytes)?,
        ContentChange::AppendTo { base, bytes } => {
            check_base(id, &before, base)?;
            state.append_inline(id, &before, &bytes)?
        }
        ContentChange::Extend {
            base,
            start,
            content,
        } => {
            check_base(id, &before, base)?;
            let tail = take_content(state, content, proved)?;
            check_tail(&before, start, tail.size())?;
            state.replace_tail(id, &before, start, tail)?
        }
        ContentChange::Replace {
            base,
            content,
            place,
            keep,
        } => {
            base.map_or(Ok(()), |base| check_base(id, &before, base))?;
            check_place(&place)?;
            let replacement = Replacement {
                content: take_content(state, content, proved)?,
                place: &place,
                old: old_content(&before, keep, state.steady, cut_epoch),
            };
            return state.replace_content(id, &before, after, replacement);
        }
        ContentChange::Edit(edit) => {
            check_base(id, &before, edit.base)?;
            check_place(&edit.place)?;
            let replacement = Replacement {
                content: take_content(state, edit.content.clone(), proved)?,
                place: &edit.place,
                old: old_content(&before, edit.keep, state.steady, cut_epoch),
            };
            check_edit(&before, &edit, replacement.content.size())?;
            return state.edit_content(id, &before, after, &edit, replacement);
        }
    };
    if is_log && commit.draft.is_none() {
        after.lineage.get_or_insert_default().is_log = true;
    }
    let attributes = after.to_stat(id);
    state.put_over(
        id,
        Some(&InodeRecord::File(before)),
        &InodeRecord::File(after),
    )?;
    Ok(CommittedFile {
        attributes,
        away: None,
        shown: None,
    })
}

/// The file as it is, and with the attributes that this change gives it.
fn open_file(
    state: &mut ShardState<'_>,
    commit: &CommitContent,
) -> OpResult<(FileRecord, FileRecord)> {
    let id = commit.file;
    let (before, mut after) = match commit.draft {
        None => {
            let file = state.open_for_commit(id)?;
            state.outdate_drafts(id)?;
            let mut after = file.clone();
            state.clear_set_ids(&mut after.attributes, None);
            (file, after)
        }
        Some(access) => {
            let (before, terms) = state.read().draft(id, access.cookie)?;
            let terms = DraftTerms {
                at_deadline: access.at_deadline,
                ..terms
            };
            let mut after = before.clone();
            state.renew_draft(id, &mut after, terms)?;
            (before, after)
        }
    };
    let read = state.read();
    if read
        .lock_conflict(id, commit.client, &[TURN], state.steady)?
        .is_some()
    {
        return Err(Refusal::Locked.into());
    }
    after.attributes.ctime = FileTime::from(state.now);
    after.attributes.mtime = commit.mtime.unwrap_or(after.attributes.ctime);
    Ok((before, after))
}

fn check_base(id: InodeId, file: &FileRecord, base: ContentStamp) -> Result<(), Refusal> {
    if file.stamp(id) == base || planted(Bug::OutdatedBaseAccepted) {
        Ok(())
    } else {
        Err(Refusal::Changed)
    }
}

/// Refuses a new end that leaves a gap, shrinks the file, or begins too early.
fn check_tail(file: &FileRecord, start: u64, tail_bytes: u64) -> Result<(), InvalidArgument> {
    let rewritten = file.size().checked_sub(start);
    let fits = rewritten.is_some_and(|bytes| bytes <= REWRITE_BYTES_MAX.min(tail_bytes));
    if fits && start.is_multiple_of(PAGE_BYTES as u64) {
        Ok(())
    } else {
        Err(InvalidArgument::Range)
    }
}

/// Refuses an edit that would leave an extent within a page, or whose content has another size.
fn check_edit(file: &FileRecord, edit: &PageEdit, bytes: u64) -> Result<(), InvalidArgument> {
    if file.draft().is_some() {
        return Err(InvalidArgument::Kind);
    }
    if edit.ranges.len() > EDIT_RANGES_MAX {
        return Err(InvalidArgument::List);
    }
    let is_boundary = |at: u64| at.is_multiple_of(PAGE_BYTES as u64);
    let (mut end, mut sum) = (0, 0);
    for range in &edit.ranges {
        let is_next = end <= range.start && range.start < range.end && range.end <= edit.size;
        let has_pages =
            is_boundary(range.start) && (is_boundary(range.end) || range.end == edit.size);
        if !is_next || !has_pages {
            return Err(InvalidArgument::Range);
        }
        (end, sum) = (range.end, sum + (range.end - range.start));
    }
    let keeps_all = [edit.kept, edit.size] == [file.size(); 2];
    let is_cut = is_boundary(edit.kept) && edit.kept <= file.size().min(edit.size);
    let is_valid = (keeps_all || is_cut) && sum == bytes && edit.size <= FILE_BYTES_MAX;
    is_valid.then_some(()).ok_or(InvalidArgument::Range)
}

fn old_content(file: &FileRecord, keep: KeepOld, now: Time, cut_epoch: u64) -> OldContent {
    let is_due = match (keep, file.lineage.and_then(|lineage| lineage.kept)) {
        (KeepOld::Always, _) | (KeepOld::Sometimes, None) => true,
        (KeepOld::Sometimes, Some(kept)) => kept.next_due <= now || kept.cut_epoch != cut_epoch,
    };
    if is_due && file.lifecycle.is_published() {
        OldContent::Kept { cut_epoch }
    } else {
        OldContent::Dropped
    }
}

#[cfg(test)]
mod edit_tests;
#[cfg(test)]
mod tests;
