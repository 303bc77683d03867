//! Restores a removed directory: protect it from collection, then lock its new name. The second
//! step is the commit point.
//!
//! The protection comes first. It keeps the snapshot unchanged until the name is set. If several
//! transactions restore the same directory, the first wins, and the others find it attached. No
//! transaction waits for this protection while it holds a name, because a removed directory has
//! none.
//!
//! The restored directory cannot form a loop. It has no entries, so no directory is below it.

use eggs_machine::{ApplyContext, Fault, Store};
use eggs_proto::{InodeId, Refusal};

use crate::transaction::{NextAction, Transaction, TransactionStep};
use crate::{LOCK_WAIT_MS, StepOutcome, TransactionOutcome, rollback, state};

/// A removed directory and its new parent.
#[derive(Clone, Copy)]
pub(crate) struct RestoredDirectory {
    pub parent: InodeId,
    pub dir: InodeId,
}

pub(crate) fn advance(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    RestoredDirectory { parent, dir }: RestoredDirectory,
    outcome: StepOutcome,
    context: ApplyContext,
) -> Result<NextAction, Fault> {
    let waited_ms = context.steady.ms_since(transaction.began);
    Ok(match (transaction.step, outcome) {
        (
            step @ (TransactionStep::Revive { .. } | TransactionStep::LockVersion),
            StepOutcome::Refused(Refusal::Locked),
        ) if waited_ms < LOCK_WAIT_MS => NextAction::To(step),
        // The transaction holds no lock yet.
        (TransactionStep::Revive { .. }, StepOutcome::Refused(refusal)) => {
            rollback::refuse(transaction, refusal)
        }
        (TransactionStep::Revive { .. }, StepOutcome::Done | StepOutcome::DentryLocked(_)) => {
            NextAction::To(TransactionStep::LockVersion)
        }
        (TransactionStep::LockVersion, StepOutcome::Refused(refusal)) => {
            transaction.outcome = Some(TransactionOutcome::Refused(refusal));
            NextAction::To(TransactionStep::Rebury { dir })
        }
        // The commit point. The directory gets its parent while its name is locked. Once the name
        // is free, other transactions may move or remove the directory.
        (TransactionStep::LockVersion, StepOutcome::Done | StepOutcome::DentryLocked(_)) => {
            state::set_parent(store, dir, parent);
            transaction.outcome = Some(TransactionOutcome::Done);
            NextAction::To(TransactionStep::SettleMoved { dir })
        }
        (TransactionStep::SettleMoved { .. }, _) => {
            NextAction::To(TransactionStep::RestoreName { dir })
        }
        (step, outcome) => rollback::advance(transaction, step, &outcome),
    })
}
