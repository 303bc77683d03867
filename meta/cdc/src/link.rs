//! Hard links across directories: lock the new name, then let the shard of the file count it. The
//! second step is the commit point. After it, the name is set.
//!
//! The shard of the file checks the old name in the same step. If another shard has the old name,
//! the transaction locks it first, in the global order. It then learns that its file has other
//! names.

use eggs_proto::cdc::EntryName;
use eggs_proto::{InodeId, InodeKind, Refusal};

use crate::transaction::{NextAction, TargetLock, Transaction, TransactionStep, lock_order};
use crate::{StepOutcome, TransactionOutcome, rollback};

/// The parameters of a hard link.
#[derive(Clone, Copy)]
pub(crate) struct LinkRequest<'a> {
    pub file: InodeId,
    pub source: &'a EntryName,
    pub target: &'a EntryName,
}

impl LinkRequest<'_> {
    fn locks_source(&self) -> bool {
        self.source.dir.shard() != self.file.shard()
    }
}

const LOCK_TARGET: TransactionStep = TransactionStep::LockTarget {
    guess: InodeKind::File,
};

pub(crate) fn first_step(link: LinkRequest<'_>) -> TransactionStep {
    if link.locks_source() && lock_order(link.source) <= lock_order(link.target) {
        TransactionStep::LockSource
    } else {
        LOCK_TARGET
    }
}

pub(crate) fn advance(
    transaction: &mut Transaction,
    link: LinkRequest<'_>,
    outcome: StepOutcome,
) -> NextAction {
    let file = link.file;
    match (transaction.step, outcome) {
        (
            TransactionStep::LockSource
            | TransactionStep::LockTarget { .. }
            | TransactionStep::AddReference { .. },
            StepOutcome::Refused(refusal),
        ) => rollback::refuse(transaction, refusal),
        (TransactionStep::LockSource, _) => {
            transaction.source = Some(file);
            after_lock(transaction, link)
        }
        // A file that is being written may have reserved the name.
        (TransactionStep::LockTarget { .. }, StepOutcome::DentryLocked(Some(taken))) => {
            transaction.target = TargetLock::Held(Some(taken));
            rollback::refuse(transaction, Refusal::Exists)
        }
        (TransactionStep::LockTarget { .. }, _) => {
            transaction.target = TargetLock::Held(None);
            after_lock(transaction, link)
        }
        (TransactionStep::AddReference { .. }, _) => {
            transaction.outcome = Some(TransactionOutcome::Done);
            NextAction::To(TransactionStep::SetLink { file })
        }
        (TransactionStep::SetLink { .. }, _) if transaction.source.is_some() => {
            NextAction::To(TransactionStep::KeepLinked)
        }
        (TransactionStep::SetLink { .. } | TransactionStep::KeepLinked, _) => {
            NextAction::Finish(rollback::decided_outcome(transaction))
        }
        (_, _) => rollback::next_undo(transaction),
    }
}

fn after_lock(transaction: &Transaction, link: LinkRequest<'_>) -> NextAction {
    NextAction::To(if transaction.target == TargetLock::NotHeld {
        LOCK_TARGET
    } else if link.locks_source() && transaction.source.is_none() {
        TransactionStep::LockSource
    } else {
        TransactionStep::AddReference { file: link.file }
    })
}
