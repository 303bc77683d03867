//! The operator sets the state of a disk.

use eggs_proto::registry::SetServiceState;
use eggs_proto::{InvalidArgument, Refusal, ServiceState};

use crate::map_log::MapEntry;
use crate::services;
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Stores the operator's setting. `Active` removes it, and the disk cannot be found slow for
/// [`crate::PARDON_MS`]. `Stale` is refused: it can only be observed.
impl ApplyRequest for SetServiceState {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { service, state } = self;
        let manual = match state {
            ServiceState::Active => None,
            ServiceState::NoRead | ServiceState::NoWrite | ServiceState::Decommissioned => {
                Some(state)
            }
            ServiceState::Stale => return Err(Refusal::Invalid(InvalidArgument::Range).into()),
        };
        let Some(mut record) = services::get(tx.store, service)? else {
            return Err(Refusal::NotFound.into());
        };
        let before = record.condition.effective_state();
        record.condition.manual = manual;
        if manual.is_none() {
            record.condition.latency.pardon(tx.cluster.observed_ms);
            services::put_latency(tx.store, service, &record.condition.latency);
        }
        if record.condition.effective_state() != before {
            tx.advance_epoch(MapEntry::Service(service));
        }
        services::put(tx.store, service, &record);
        Ok(())
    }
}
