//! Bars a directory from new entries, before it is removed or replaced.
//!
//! A committed transaction may not yet have removed its old name. To clients, the name is already
//! gone. So the coordinator believes `NotEmpty` only if no such removal was pending in the
//! directory when the step began. Otherwise, it repeats the step.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::InodeId;

use crate::state;
use crate::transaction::TransactionStep;

pub(crate) fn detach_step(store: &dyn StoreRead, dir: InodeId) -> Result<TransactionStep, Fault> {
    let leaving = state::pending_removals(store, dir)? > 0;
    Ok(TransactionStep::Detach { dir, leaving })
}
