//! Takes in reports about replicas, and tells a process how far it had got.

use std::time::Instant;

use eggs_host::not_read;
use eggs_proto::registry::RegistryReply;
use eggs_proto::replicas::{ReplicaReport, TROUBLES_MAX};
use eggs_proto::{CallResult, InvalidArgument, NodeId, Refusal};
use eggs_registry_state::{RegistryCommand, RegistryOutcome, replica_report};

use crate::queries::unreadable;
use crate::replica::Replica;

/// Proposes a report. A known report costs no log entry.
pub(crate) async fn note(
    replica: &Replica,
    (node, report): (NodeId, ReplicaReport),
    deadline: Instant,
) -> RegistryOutcome {
    if report.troubles.len().max(report.equal.len()) > TROUBLES_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    let known = last_report(replica, node, deadline).await?;
    let has_no_news = known.troubles == report.troubles && known.equal == report.equal;
    if has_no_news && known.position == report.position.or(known.position) {
        return Ok(RegistryReply::Done);
    }
    let command = RegistryCommand::NoteReplicas { node, report };
    replica.propose(&command, None, deadline).await
}

/// The last position that a process has reported.
pub(crate) async fn position(
    replica: &Replica,
    node: NodeId,
    deadline: Instant,
) -> RegistryOutcome {
    let known = last_report(replica, node, deadline).await?;
    Ok(RegistryReply::Position(known.position))
}

async fn last_report(
    replica: &Replica,
    node: NodeId,
    deadline: Instant,
) -> CallResult<ReplicaReport> {
    let group = &replica.group;
    let known = group.read(|store| replica_report(store, node), deadline);
    let known = known.await.map_err(not_read)?;
    known.map_err(|fault| unreadable(&fault))
}
