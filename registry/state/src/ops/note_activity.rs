//! The leader reports how busy the cluster is.

use eggs_proto::{InvalidArgument, Refusal};

use crate::NODES_MAX;
use crate::activity::{ActivityRecord, ClusterActivity, LISTED_CLIENTS_MAX};
use crate::tables::{self, ACTIVITY};
use crate::transaction::{CommandError, Transaction};

/// Replaces the last sum.
pub(crate) fn note_activity(
    tx: &mut Transaction<'_>,
    activity: ClusterActivity,
) -> Result<(), CommandError> {
    if activity.processes.len() > NODES_MAX as usize || activity.clients.len() > LISTED_CLIENTS_MAX
    {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    let time = tx.now;
    tables::put(tx.store, ACTIVITY, (), &ActivityRecord { time, activity });
    Ok(())
}
