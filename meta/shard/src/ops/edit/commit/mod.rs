//! Changes the content of a published file or of a draft in one step (ADR 67).

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{
    CommitContent, CommittedFile, ContentChange, DraftTerms, KeepOld, LockKind, LockRange,
    LockSpace,
};
use eggs_proto::{
    ContentStamp, FileTime, InodeId, InvalidArgument, PAGE_BYTES, REWRITE_BYTES_MAX, Refusal, Time,
    VERSION_MS_MIN,
};

use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::write::last_content::{LastProofs, growth_of, take_content, verify_last};
use crate::prepare::PrepareContext;
use crate::records::{FileRecord, InodeRecord};
use crate::result::OpResult;
use crate::state::{OldContent, Replacement, ShardState, StateReader, check_place};

/// A lock that conflicts with each turn.
const TURN: LockRange = LockRange::whole(LockSpace::Turn, LockKind::Exclusive);

impl Operation for CommitContent {
    type Decision = LastProofs;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn growth(&self) -> Growth {
        match &self.change {
            ContentChange::Append(_) | ContentChange::AppendTo { .. } => Self::GROWTH,
            ContentChange::Extend { content, .. } | ContentChange::Replace { content, .. } => {
                growth_of(&content.last)
            }
        }
    }

    fn prepare(&self, read: StateReader<'_>, context: &PrepareContext<'_>) -> OpResult<LastProofs> {
        match &self.change {
            ContentChange::Append(_) | ContentChange::AppendTo { .. } => Ok(None),
            ContentChange::Extend { content, .. } | ContentChange::Replace { content, .. } => {
                verify_last(read, context, content.file, &content.last)
            }
        }
    }

    fn apply(self, state: &mut ShardState<'_>, proved: LastProofs) -> OpResult<CommittedFile> {
        let id = self.file;
        let (before, mut after) = open_file(state, &self)?;
        after.content = match self.change {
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
                    old: old_content(&before, keep, state.steady),
                };
                return state.replace_content(id, &before, after, replacement);
            }
        };
        let attributes = after.to_stat(id);
        state.put_over(
            id,
            Some(&InodeRecord::File(before)),
            &InodeRecord::File(after),
        )?;
        Ok(CommittedFile {
            attributes,
            away: None,
        })
    }
}

/// The file as it is, and with the times of this change.
fn open_file(
    state: &mut ShardState<'_>,
    commit: &CommitContent,
) -> OpResult<(FileRecord, FileRecord)> {
    let id = commit.file;
    let (before, mut after) = match commit.draft {
        None => {
            let file = state.open_for_commit(id)?;
            state.outdate_drafts(id)?;
            (file.clone(), file)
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

fn old_content(file: &FileRecord, keep: KeepOld, now: Time) -> OldContent {
    let kept = file.lineage.and_then(|lineage| lineage.kept);
    let is_due = match keep {
        KeepOld::Always => true,
        KeepOld::Sometimes => kept.is_none_or(|kept| kept.plus_ms(VERSION_MS_MIN) <= now),
    };
    if is_due && file.lifecycle.is_published() {
        OldContent::Kept
    } else {
        OldContent::Dropped
    }
}

#[cfg(test)]
mod tests;
