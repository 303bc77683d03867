//! A process reports the condition of its replicas.

use eggs_proto::replicas::{ReplicaReport, TROUBLES_MAX};
use eggs_proto::{InvalidArgument, NodeId, Refusal};

use crate::record::NodeRecord;
use crate::replicas::{ReplicasRecord, replica_report};
use crate::tables::{self, NODES, REPLICAS};
use crate::transaction::{CommandError, Transaction};

/// Replaces the last report of a registered process.
pub(crate) fn note_replicas(
    tx: &mut Transaction<'_>,
    node: NodeId,
    mut report: ReplicaReport,
) -> Result<(), CommandError> {
    if report.troubles.len() > TROUBLES_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    if tables::get::<_, NodeRecord>(tx.store, NODES, node)?.is_none() {
        return Err(Refusal::NotFound.into());
    }
    report.position = report.position.or(replica_report(tx.store, node)?.position);
    tables::put(tx.store, REPLICAS, node, &ReplicasRecord(report));
    Ok(())
}
