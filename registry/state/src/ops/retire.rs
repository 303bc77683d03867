//! Removes a process for ever.

use eggs_proto::registry::RetireNode;
use eggs_proto::{GroupId, NodeId, Refusal};

use super::note_recovery::forget_lost;
use crate::map_log::MapEntry;
use crate::record::{GroupRecord, IncarnationRecord, IncarnationState, NodeRecord};
use crate::tables::{self, GROUPS, HOSTS, INCARNATIONS, METRICS, NODES, PROGRAMS, SPACE};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Retires a process that another one has replaced.
impl ApplyRequest for RetireNode {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        retire_process(tx, self.node)?;
        Ok(forget_lost(tx.store, self.node)?)
    }
}

/// Removes a process without replicas from the map. Its name is never used again.
pub(super) fn retire_process(tx: &mut Transaction<'_>, node: NodeId) -> Result<(), CommandError> {
    let groups: Vec<(GroupId, GroupRecord)> = tables::list(tx.store, GROUPS)?;
    if groups
        .iter()
        .any(|(_, group)| group.replicas.contains(&node))
    {
        return Err(Refusal::NotEmpty.into());
    }
    let known: Option<NodeRecord> = tables::get(tx.store, NODES, node)?;
    let claim: Option<IncarnationRecord> = tables::get(tx.store, INCARNATIONS, node)?;
    if known.is_none() && claim.is_none() {
        return Err(Refusal::NotFound.into());
    }
    if known.is_some() {
        tables::remove(tx.store, NODES, node);
        tables::remove(tx.store, SPACE, node);
        tables::remove(tx.store, tables::PROCESS_LOCATIONS, node);
        tables::remove(tx.store, tables::REPLICAS, node);
        tables::remove(tx.store, METRICS, node);
        tables::remove(tx.store, HOSTS, node);
        tables::remove(tx.store, PROGRAMS, node);
        tx.cluster.nodes = tx.cluster.nodes.saturating_sub(1);
        tx.advance_epoch(MapEntry::Node(node));
    }
    let record = IncarnationRecord {
        incarnation: claim.map_or(0, |claim| claim.incarnation),
        state: IncarnationState::Retired,
    };
    tables::put(tx.store, INCARNATIONS, node, &record);
    Ok(())
}
