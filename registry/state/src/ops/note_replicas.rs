//! A process reports the condition of its replicas.

use eggs_machine::Fault;
use eggs_proto::registry::ReportReplicas;
use eggs_proto::replicas::{ReplicaReport, TROUBLES_MAX, TroubleKind};
use eggs_proto::{InvalidArgument, Refusal};

use crate::replicas::{DifferingRecord, ReplicasRecord, replica_report};
use crate::tables::{self, DIFFERING, REPLICAS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Replaces the last report of a registered process.
impl ApplyRequest for ReportReplicas {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { node, mut report } = self;
        if report.troubles.len().max(report.equal.len()) > TROUBLES_MAX {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        tx.require_node(node)?;
        report.position = report.position.or(replica_report(tx.store, node)?.position);
        note_differences(tx, &report)?;
        tables::put(tx.store, REPLICAS, node, &ReplicasRecord(report));
        Ok(())
    }
}

/// Keeps differences apart from the reports, because the next leader does not know them.
fn note_differences(tx: &mut Transaction<'_>, report: &ReplicaReport) -> Result<(), Fault> {
    let before: DifferingRecord = tables::get(tx.store, DIFFERING, ())?.unwrap_or_default();
    let found = report.troubles.iter();
    let found = found.filter(|trouble| trouble.kind == TroubleKind::Differs);
    let found = found.map(|trouble| (trouble.group, trouble.node));
    let mut kept = before.0.clone();
    // A newer comparison replaces the result for its group.
    kept.retain(|(group, _)| {
        !report.equal.contains(group) && !found.clone().any(|(other, _)| other == *group)
    });
    let after = DifferingRecord(kept.into_iter().chain(found).take(TROUBLES_MAX).collect());
    if after != before {
        tables::put(tx.store, DIFFERING, (), &after);
    }
    Ok(())
}
