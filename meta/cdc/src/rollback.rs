//! Rolls transactions back. Locks and bars are released in reverse order.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::Refusal;

use crate::transaction::{NextAction, TargetLock, Transaction, TransactionStep};
use crate::{StepOutcome, TransactionOutcome};

/// Rolls a transaction back and ends it with a refusal.
pub(crate) fn refuse(transaction: &mut Transaction, refusal: Refusal) -> NextAction {
    give_up(transaction, TransactionOutcome::Refused(refusal))
}

/// Releases what the transaction has locked, and then ends it with this outcome.
pub(crate) fn give_up(transaction: &mut Transaction, outcome: TransactionOutcome) -> NextAction {
    transaction.outcome = Some(outcome);
    next(transaction)
}

/// The next action after a rollback step. A shard has no reason to refuse one. If it does, the
/// rollback still continues.
pub(crate) fn advance(
    transaction: &mut Transaction,
    step: TransactionStep,
    _: &StepOutcome,
) -> NextAction {
    match step {
        TransactionStep::Reattach { .. } => transaction.detached = None,
        TransactionStep::KeepTarget => transaction.target = TargetLock::NotHeld,
        TransactionStep::KeepSource => transaction.source = None,
        TransactionStep::Create { .. }
        | TransactionStep::Link { .. }
        | TransactionStep::Abandon { .. }
        | TransactionStep::LockSource
        | TransactionStep::LockTarget { .. }
        | TransactionStep::Detach { .. }
        | TransactionStep::SetTarget { .. }
        | TransactionStep::SettleMoved { .. }
        | TransactionStep::SettleRemoved { .. }
        | TransactionStep::ReleaseMoved
        | TransactionStep::ReleaseDeleted
        | TransactionStep::Revive { .. }
        | TransactionStep::LockVersion
        | TransactionStep::RestoreName { .. }
        | TransactionStep::Rebury { .. }
        | TransactionStep::SettleBack { .. }
        | TransactionStep::SetSource { .. }
        | TransactionStep::AddReference { .. }
        | TransactionStep::SetLink { .. }
        | TransactionStep::KeepLinked
        | TransactionStep::LockPlace
        | TransactionStep::SettleDraft(_)
        | TransactionStep::EnterDraft => {}
    }
    next(transaction)
}

fn next(transaction: &Transaction) -> NextAction {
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
