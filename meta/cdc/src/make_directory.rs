//! mkdir: create the inode on its own shard, then attach it to its parent. Attaching is the commit
//! point.

use eggs_machine::{Fault, Store};

use crate::transaction::{NextAction, Transaction, TransactionStep};
use crate::{StepOutcome, TransactionOutcome, rollback, state};

pub(crate) fn advance(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    outcome: StepOutcome,
) -> Result<NextAction, Fault> {
    Ok(match (transaction.step, outcome) {
        (TransactionStep::Create { dir }, StepOutcome::Refused(refusal)) => {
            state::remove_parent(store, dir);
            rollback::refuse(transaction, refusal)
        }
        (TransactionStep::Create { dir }, _) => NextAction::To(TransactionStep::Attach { dir }),
        (TransactionStep::Attach { dir }, StepOutcome::Refused(refusal)) => {
            state::remove_parent(store, dir);
            transaction.outcome = Some(TransactionOutcome::Refused(refusal));
            NextAction::To(TransactionStep::Abandon { dir })
        }
        (TransactionStep::Attach { dir }, _) => {
            NextAction::Finish(TransactionOutcome::Made { dir })
        }
        (_, _) => rollback::next_undo(transaction),
    })
}
