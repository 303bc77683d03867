//! rmdir: lock the name, then bar the directory from new entries. The second step is the commit
//! point.

use eggs_machine::{Fault, Store};
use eggs_proto::Refusal;
use eggs_proto::cdc::EntryName;

use crate::transaction::{NextAction, Transaction, TransactionStep};
use crate::{StepOutcome, TransactionOutcome, detach, rollback, state};

pub(crate) fn advance(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    entry: &EntryName,
    outcome: StepOutcome,
) -> Result<NextAction, Fault> {
    Ok(match (transaction.step, outcome) {
        (TransactionStep::LockSource, StepOutcome::DentryLocked(Some(dir))) => {
            transaction.source = Some(dir);
            if dir.is_directory() {
                NextAction::To(detach::detach_step(store, dir)?)
            } else {
                rollback::refuse(transaction, Refusal::NotDirectory)
            }
        }
        // Only files can have several names.
        (TransactionStep::LockSource, StepOutcome::Refused(Refusal::CrossDirectory)) => {
            rollback::refuse(transaction, Refusal::NotDirectory)
        }
        (TransactionStep::LockSource, StepOutcome::Refused(refusal)) => {
            rollback::refuse(transaction, refusal)
        }
        (TransactionStep::LockSource, StepOutcome::Done | StepOutcome::DentryLocked(None)) => {
            rollback::refuse(transaction, Refusal::NotFound)
        }
        (TransactionStep::Detach { dir, .. }, _) => {
            state::remove_parent(store, dir);
            state::add_removal(store, entry.dir)?;
            transaction.outcome = Some(TransactionOutcome::Done);
            NextAction::To(TransactionStep::SettleRemoved { dir })
        }
        (TransactionStep::SettleRemoved { .. }, _) => {
            NextAction::To(TransactionStep::ReleaseDeleted)
        }
        (TransactionStep::ReleaseDeleted, _) => {
            state::end_removal(store, entry.dir)?;
            NextAction::Finish(rollback::decided_outcome(transaction))
        }
        (_, _) => rollback::next_undo(transaction),
    })
}
