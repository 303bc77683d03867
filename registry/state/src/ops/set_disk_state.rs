//! The operator sets the state of a disk.

use eggs_proto::registry::SetDiskState;
use eggs_proto::{DiskState, InvalidArgument, Refusal};

use crate::disks;
use crate::map_log::MapEntry;
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Stores the operator's setting. `Active` removes it, and the disk cannot be found slow for
/// [`crate::PARDON_MS`]. `Stale` is refused: it can only be observed.
impl ApplyRequest for SetDiskState {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { disk_id, state } = self;
        let manual = match state {
            DiskState::Active => None,
            DiskState::NoRead | DiskState::NoWrite | DiskState::Decommissioned => Some(state),
            DiskState::Stale => return Err(Refusal::Invalid(InvalidArgument::Range).into()),
        };
        let Some(mut record) = disks::get(tx.store, disk_id)? else {
            return Err(Refusal::NotFound.into());
        };
        let before = record.condition.effective_state();
        record.condition.manual = manual;
        // The redundancy guard heeds the setting, also if the state of this disk stays.
        tx.cluster.states_valid_ms = 0;
        if manual.is_none() {
            record.condition.latency.pardon(tx.cluster.observed_ms);
            disks::put_latency(tx.store, disk_id, &record.condition.latency);
        }
        if record.condition.effective_state() != before {
            tx.advance_epoch(MapEntry::Disk(disk_id));
        }
        disks::put(tx.store, disk_id, &record);
        Ok(())
    }
}
