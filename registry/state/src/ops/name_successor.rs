//! A process that lost its data directory continues under a new incarnation.
//!
//! The new incarnation joins the process's groups in place of the old one.
//!
//! **Invariant:** the old incarnation is never used again, even if its directory reappears.
//! **Invariant:** at most one replica of a group is lost and not yet replaced. The others include a
//! live majority, so a succession never gives up the last copy.

use std::collections::BTreeSet;

use eggs_machine::Fault;
use eggs_proto::registry::{NameSuccessor, Succession, SuccessionWait};
use eggs_proto::replicas::{ReplicaTrouble, TroubleKind};
use eggs_proto::{GroupId, InvalidArgument, NodeId, ProcessRole, Refusal};

use crate::record::{
    GroupRecord, IncarnationRecord, IncarnationState, NodeRecord, SuccessorRecord,
};
use crate::tables::{self, GROUPS, INCARNATIONS, NODES, SUCCESSORS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};
use crate::{SUCCESSION_PAUSE_MS, replica_report};

/// All incarnations of one process, one after the other.
struct IncarnationChain {
    /// In ascending order; the last one is in use.
    nodes: Vec<NodeId>,
    /// How the process got its present incarnation, if by succession.
    last: Option<SuccessorRecord>,
}

/// Gives the process its next incarnation, or says why it has to wait.
impl ApplyRequest for NameSuccessor {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<Succession, CommandError> {
        match self.node.role() {
            ProcessRole::Registry | ProcessRole::Shard | ProcessRole::Cdc => {}
            // These processes have no replicas.
            ProcessRole::Blocks | ProcessRole::Gc | ProcessRole::Client => {
                return Err(Refusal::Invalid(InvalidArgument::Range).into());
            }
        }
        let chain = incarnation_chain(tx, self.node)?;
        let Some(current) = chain.nodes.last().copied() else {
            return Err(Refusal::NotFound.into());
        };
        let claim: Option<IncarnationRecord> = tables::get(tx.store, INCARNATIONS, current)?;
        let claim = claim.ok_or(Refusal::NotFound)?;
        if claim.state == IncarnationState::Retired {
            return Err(Refusal::Exists.into()); // the operator has replaced it
        }
        if claim.incarnation == self.incarnation {
            return match chain.last {
                Some(record) if record.incarnation == self.incarnation => succession_of(tx, &chain),
                Some(_) | None => Err(Refusal::Exists.into()), // the directory is not lost
            };
        }
        if self.was.is_some_and(|was| was != claim.incarnation) {
            return Err(Refusal::Exists.into());
        }
        if let Some(wait) = reason_to_wait(tx, &chain, self)? {
            return Ok(Succession::Waits(wait));
        }
        let node = current.successor().ok_or(Refusal::Exists)?;
        let successor = SuccessorRecord {
            node,
            incarnation: self.incarnation,
            since: tx.steady,
        };
        tables::put(tx.store, SUCCESSORS, current, &successor);
        let claim = IncarnationRecord {
            incarnation: self.incarnation,
            state: IncarnationState::Claimed,
        };
        tables::put(tx.store, INCARNATIONS, node, &claim);
        let nodes = chain.nodes.into_iter().chain([node]).collect();
        let last = Some(successor);
        succession_of(tx, &IncarnationChain { nodes, last })
    }
}

fn incarnation_chain(tx: &Transaction<'_>, node: NodeId) -> Result<IncarnationChain, Fault> {
    let (mut nodes, mut last) = (vec![node.place()], None);
    let mut at = node.place();
    // The loop ends because a successor has a larger number.
    while let Some(next) = tables::get::<_, SuccessorRecord>(tx.store, SUCCESSORS, at)?
        && next.node > at
    {
        at = next.node;
        nodes.push(at);
        last = Some(next);
    }
    Ok(IncarnationChain { nodes, last })
}

/// The present incarnation, and the earlier ones that have not retired. It replaces these in their
/// groups.
fn succession_of(
    tx: &Transaction<'_>,
    chain: &IncarnationChain,
) -> Result<Succession, CommandError> {
    let (node, before) = chain.nodes.split_last().ok_or(Refusal::NotFound)?;
    let mut places = Vec::new();
    for place in before {
        let claim: Option<IncarnationRecord> = tables::get(tx.store, INCARNATIONS, *place)?;
        if claim.is_some_and(|claim| claim.state == IncarnationState::Claimed) {
            places.push(*place);
        }
    }
    Ok(Succession::Named {
        node: *node,
        places,
    })
}

fn reason_to_wait(
    tx: &Transaction<'_>,
    chain: &IncarnationChain,
    lost: NameSuccessor,
) -> Result<Option<SuccessionWait>, Fault> {
    if let (Some(current), None) = (chain.nodes.last(), lost.was)
        && may_be_alive(tx, *current)?
    {
        return Ok(Some(SuccessionWait::Heard(*current)));
    }
    if let Some(record) = chain.last {
        let until = record.since.plus_ms(SUCCESSION_PAUSE_MS);
        if tx.steady < until {
            let ms = until.ms_since(tx.steady);
            return Ok(Some(SuccessionWait::TooSoon { ms }));
        }
    }
    let ours: BTreeSet<NodeId> = chain.nodes.iter().copied().collect();
    let groups: Vec<(GroupId, GroupRecord)> = tables::list(tx.store, GROUPS)?;
    let in_registry = lost.node.role() == ProcessRole::Registry;
    if in_registry && !groups.iter().any(|(group, _)| *group == GroupId::REGISTRY) {
        // A registry process is a replica from its first start, even before the group reports its
        // members.
        return Ok(Some(SuccessionWait::NoMajority(GroupId::REGISTRY)));
    }
    for (group, record) in groups {
        if record.replicas.iter().any(|node| ours.contains(node))
            && let Some(wait) = wait_for_group(tx, group, &record, &ours)?
        {
            return Ok(Some(wait));
        }
    }
    Ok(None)
}

/// Says why the group cannot spare the replica until another one is complete.
fn wait_for_group(
    tx: &Transaction<'_>,
    group: GroupId,
    record: &GroupRecord,
    ours: &BTreeSet<NodeId>,
) -> Result<Option<SuccessionWait>, Fault> {
    let mut heard = 0;
    for other in record.replicas.iter().filter(|node| !ours.contains(node)) {
        let successor: Option<SuccessorRecord> = tables::get(tx.store, SUCCESSORS, *other)?;
        if successor.is_some() {
            return Ok(Some(SuccessionWait::Rebuilding(*other)));
        }
        // A replica with another history takes no part in the group.
        let is_forked = replica_report(tx.store, *other)?
            .troubles
            .contains(&ReplicaTrouble {
                group,
                node: *other,
                kind: TroubleKind::Forked,
            });
        heard += usize::from(!is_forked && is_alive(tx, *other)?);
    }
    let majority = record.replicas.len() / 2 + 1;
    Ok((heard < majority).then_some(SuccessionWait::NoMajority(group)))
}

/// Returns false only if the process is certainly silent.
fn may_be_alive(tx: &Transaction<'_>, node: NodeId) -> Result<bool, Fault> {
    let known: Option<NodeRecord> = tables::get(tx.store, NODES, node)?;
    Ok(known.is_some_and(|known| !tx.cluster.is_stale(known.seen_ms)))
}

/// Returns true only if the present registry leader received a heartbeat itself.
fn is_alive(tx: &Transaction<'_>, node: NodeId) -> Result<bool, Fault> {
    let known: Option<NodeRecord> = tables::get(tx.store, NODES, node)?;
    let cluster = &tx.cluster;
    Ok(known.is_some_and(|known| {
        known.seen_ms > cluster.term_since_ms && !cluster.is_stale(known.seen_ms)
    }))
}
