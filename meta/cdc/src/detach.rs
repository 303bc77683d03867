//! Bars a directory from new entries, before it is removed or replaced.
//!
//! A committed transaction may not yet have removed its old name. To clients, the name is already
//! gone. So the coordinator believes `NotEmpty` only if no such removal was pending in the
//! directory when the step began. Otherwise, it repeats the step.

use eggs_machine::{ApplyContext, Fault, StoreRead};
use eggs_proto::{InodeId, Refusal};

use crate::transaction::{NextAction, Transaction, TransactionStep};
use crate::{DETACH_WAIT_MS, rollback, state};

/// The step that bars a directory.
pub(crate) fn step(store: &dyn StoreRead, dir: InodeId) -> Result<TransactionStep, Fault> {
    let leaving = state::pending_removals(store, dir)? > 0;
    Ok(TransactionStep::Detach { dir, leaving })
}

/// The next action after a shard refused the step.
pub(crate) fn refused(
    store: &dyn StoreRead,
    transaction: &mut Transaction,
    (dir, leaving): (InodeId, bool),
    refusal: Refusal,
    context: ApplyContext,
) -> Result<NextAction, Fault> {
    let patient = context.steady.ms_since(transaction.began) < DETACH_WAIT_MS;
    Ok(match (refusal, leaving, patient) {
        (Refusal::Locked, _, true) => NextAction::To(step(store, dir)?),
        (Refusal::NotEmpty, true, true) => NextAction::To(step(store, dir)?),
        (Refusal::NotEmpty, true, false) => rollback::refuse(transaction, Refusal::Locked),
        (refusal, _, _) => rollback::refuse(transaction, refusal),
    })
}
