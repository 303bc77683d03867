//! Rolls transactions back. Locks and bars are released in reverse order.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::Refusal;

use crate::TransactionOutcome;
use crate::transaction::{NextAction, TargetLock, Transaction, TransactionStep};

/// Rolls a transaction back and ends it with a refusal.
pub(crate) fn refuse(transaction: &mut Transaction, refusal: Refusal) -> NextAction {
    roll_back(transaction, TransactionOutcome::Refused(refusal))
}

/// Releases what the transaction has locked, and then ends it with this outcome.
pub(crate) fn roll_back(transaction: &mut Transaction, outcome: TransactionOutcome) -> NextAction {
    transaction.outcome = Some(outcome);
    next_undo(transaction)
}

/// Releases the latest lock or bar, or ends a transaction that holds none.
pub(crate) fn next_undo(transaction: &Transaction) -> NextAction {
    if let Some(dir) = transaction.detached {
        return NextAction::To(TransactionStep::Reattach { dir });
    }
    if transaction.target != TargetLock::NotHeld {
        return NextAction::To(TransactionStep::KeepTarget);
    }
    if transaction.source.is_some() && !planted(Bug::LockLeakedOnAbort) {
        return NextAction::To(TransactionStep::KeepSource);
    }
    NextAction::Finish(decided_outcome(transaction))
}

/// The outcome that was decided before.
pub(crate) fn decided_outcome(transaction: &Transaction) -> TransactionOutcome {
    let outcome = transaction.outcome.clone();
    outcome.unwrap_or(TransactionOutcome::Stuck) // set before each step that leads here
}
