//! Makes an abandoned draft an old version in a directory of another shard: lock its name, check
//! the draft, let its shard adopt it, and add the old version while the name is unlocked again. The
//! adoption is the commit point.
//!
//! The client and the collector may both ask, also late. The lock keeps their transactions apart,
//! and only the first one passes the check. The check is a step of its own because an adoption has
//! to succeed when it is repeated. The lock also keeps the directory from being removed.

use eggs_proto::Refusal;
use eggs_proto::shard::AbandonedStep::{Adopt, Check, Expire};

use crate::transaction::{NextAction, TargetLock, Transaction, TransactionStep};
use crate::{StepOutcome, TransactionOutcome, rollback};

pub(crate) fn advance(transaction: &mut Transaction, outcome: StepOutcome) -> NextAction {
    use TransactionStep::{EnterDraft, LockPlace, SettleDraft};
    match (transaction.step, outcome) {
        (LockPlace, StepOutcome::Refused(Refusal::NotFound)) => NextAction::To(SettleDraft(Expire)),
        // The draft stays, and the collector asks again.
        (LockPlace, StepOutcome::Refused(refusal)) => rollback::refuse(transaction, refusal),
        (LockPlace, _) => {
            transaction.target = TargetLock::Held(None);
            NextAction::To(SettleDraft(Check))
        }
        (SettleDraft(_), StepOutcome::Refused(Refusal::NotFound | Refusal::NotTransient)) => {
            rollback::roll_back(transaction, TransactionOutcome::Done)
        }
        (SettleDraft(_), StepOutcome::Refused(refusal)) => rollback::refuse(transaction, refusal),
        (SettleDraft(Check), _) => NextAction::To(SettleDraft(Adopt)),
        (SettleDraft(Adopt), outcome) => {
            let successor = match outcome {
                StepOutcome::Settled(file) => Some(file),
                _never_published => None,
            };
            transaction.outcome = Some(TransactionOutcome::Done);
            NextAction::To(EnterDraft { successor })
        }
        (SettleDraft(Expire), _) => NextAction::Finish(TransactionOutcome::Done),
        (EnterDraft { .. }, _) => NextAction::Finish(rollback::decided_outcome(transaction)),
        (_, _) => rollback::next_undo(transaction),
    }
}
