//! mkdir: create the inode on its own shard, then link it in its parent. Linking is the commit
//! point.

use eggs_machine::{ApplyContext, Fault, Store};
use eggs_proto::Refusal;

use crate::transaction::{NextAction, Transaction, TransactionStep};
use crate::{LOCK_WAIT_MS, StepOutcome, TransactionOutcome, rollback, state};

pub(crate) fn advance(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    outcome: StepOutcome,
    context: ApplyContext,
) -> Result<NextAction, Fault> {
    Ok(match (transaction.step, outcome) {
        (TransactionStep::Create { dir }, StepOutcome::Refused(refusal)) => {
            state::remove_parent(store, dir);
            rollback::refuse(transaction, refusal)
        }
        (TransactionStep::Create { dir }, _) => NextAction::To(TransactionStep::Link { dir }),
        (step @ TransactionStep::Link { .. }, StepOutcome::Refused(Refusal::Locked))
            if context.steady.ms_since(transaction.began) < LOCK_WAIT_MS =>
        {
            NextAction::To(step)
        }
        (TransactionStep::Link { dir }, StepOutcome::Refused(refusal)) => {
            state::remove_parent(store, dir);
            transaction.outcome = Some(TransactionOutcome::Refused(refusal));
            NextAction::To(TransactionStep::Abandon { dir })
        }
        (TransactionStep::Link { dir }, _) => NextAction::Finish(TransactionOutcome::Made { dir }),
        (_, _) => NextAction::Finish(rollback::decided(transaction)), // Abandon
    })
}
