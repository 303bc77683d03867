//! Restores a removed directory: protect it from collection, then lock its new name. The second
//! step is the commit point.
//!
//! The protection comes first. It keeps the old version unchanged until the name is set. If several
//! transactions restore the same directory, the first wins, and the others find it attached. No
//! transaction waits for this protection while it holds a name, because a removed directory has
//! none.
//!
//! The restored directory cannot form a loop. It has no entries, so no directory is below it.

use eggs_machine::{Fault, Store};
use eggs_proto::InodeId;
use eggs_proto::cdc::EntryName;

use crate::transaction::{NextAction, Transaction, TransactionStep};
use crate::{StepOutcome, TransactionOutcome, rollback, state};

pub(crate) fn advance(
    store: &mut dyn Store,
    transaction: &mut Transaction,
    entry: &EntryName,
    dir: InodeId,
    outcome: StepOutcome,
) -> Result<NextAction, Fault> {
    Ok(match (transaction.step, outcome) {
        // The transaction holds no lock yet.
        (TransactionStep::Revive { .. }, StepOutcome::Refused(refusal)) => {
            rollback::refuse(transaction, refusal)
        }
        (TransactionStep::Revive { .. }, _) => NextAction::To(TransactionStep::LockVersion),
        (TransactionStep::LockVersion, StepOutcome::Refused(refusal)) => {
            transaction.outcome = Some(TransactionOutcome::Refused(refusal));
            NextAction::To(TransactionStep::Rebury { dir })
        }
        // The commit point. The directory gets its parent while its name is locked. Once the name
        // is free, other transactions may move or remove the directory.
        (TransactionStep::LockVersion, _) => {
            state::set_parent(store, dir, entry.dir);
            transaction.outcome = Some(TransactionOutcome::Done);
            NextAction::To(TransactionStep::SettleMoved { dir })
        }
        (TransactionStep::SettleMoved { .. }, _) => {
            NextAction::To(TransactionStep::RestoreName { dir })
        }
        (TransactionStep::RestoreName { .. }, _) => {
            NextAction::Finish(rollback::decided_outcome(transaction))
        }
        (_, _) => rollback::next_undo(transaction),
    })
}
