//! Rolls transactions back. Locks and bars are released in reverse order.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::Refusal;

use crate::TransactionOutcome;
use crate::transaction::{NextAction, TargetLock, Transaction, TransactionStep};

/// Rolls a transaction back and ends it with a refusal.
pub(crate) fn refuse(transaction: &mut Transaction, refusal: Refusal) -> NextAction {
    give_up(transaction, TransactionOutcome::Refused(refusal))
}

/// Releases what the transaction has locked, and then ends it with this outcome.
pub(crate) fn give_up(transaction: &mut Transaction, outcome: TransactionOutcome) -> NextAction {
    transaction.outcome = Some(outcome);
    next(transaction)
}

/// Releases the latest lock or bar, or ends a transaction that holds none.
pub(crate) fn next(transaction: &Transaction) -> NextAction {
    if let Some(dir) = transaction.detached {
        return NextAction::To(TransactionStep::Reattach { dir });
    }
    if transaction.target != TargetLock::NotHeld {
        return NextAction::To(TransactionStep::KeepTarget);
    }
    if transaction.source.is_some() && !planted(Bug::LockLeakedOnAbort) {
        return NextAction::To(TransactionStep::KeepSource);
    }
    NextAction::Finish(decided(transaction))
}

/// The outcome that was decided before.
pub(crate) fn decided(transaction: &Transaction) -> TransactionOutcome {
    let outcome = transaction.outcome.clone();
    outcome.unwrap_or(TransactionOutcome::Stuck) // set before each step that leads here
}
