//! A process registers after a start or a move.

use std::net::SocketAddr;

use eggs_proto::registry::{DiskRegistration, RegisterNode};
use eggs_proto::{GroupId, InvalidArgument, NodeId, ProcessRole, Refusal};

use super::note_program::check_program;
use super::review_disk::{ReviewCause, begin_review};
use crate::map_log::MapEntry;
use crate::record::{
    DiskRecord, GroupRecord, IncarnationRecord, IncarnationState, KeyRecord, MembersRecord,
    NodeRecord, SuccessorRecord,
};
use crate::tables::{self, GROUPS, INCARNATIONS, KEYS, MEMBERS, NODES, SUCCESSORS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};
use crate::{
    ADDRESS_BYTES_MAX, DISKS_MAX, DISKS_PER_NODE_MAX, DiskStanding, GROUPS_MAX, NODES_MAX,
    REPLICAS_MAX, disks,
};

/// Most disks that one process ever adds. So a stolen key cannot fill the table of disks.
const DISKS_ADDED_MAX: usize = 4 * DISKS_PER_NODE_MAX;

/// Adds a process, its groups and its disks to the map. If any part is invalid, the registry takes
/// none of it.
impl ApplyRequest for RegisterNode {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        check_registration(&self)?;
        check_program(tx, self.node)?;
        let mut new_disks = 0;
        for disk in &self.disks {
            new_disks += usize::from(disks::get(tx.store, disk.disk_id)?.is_none());
        }
        register_process(tx, self.node, &self.address, new_disks)?;
        for (group, replicas) in self.groups {
            register_group(tx, group, replicas)?;
        }
        for disk_id in self.disks {
            register_disk(tx, self.node, disk_id)?;
        }
        Ok(())
    }
}

/// Checks that need no state.
fn check_registration(new: &RegisterNode) -> Result<(), Refusal> {
    let range = Refusal::Invalid(InvalidArgument::Range);
    if new.groups.len() > GROUPS_MAX || new.disks.len() > DISKS_PER_NODE_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List));
    }
    let address = new.address.parse::<SocketAddr>();
    if new.address.len() > ADDRESS_BYTES_MAX || !address.is_ok_and(|address| address.port() != 0) {
        return Err(range);
    }
    let may_serve_disks = match new.node.role() {
        ProcessRole::Blocks => true,
        ProcessRole::Registry | ProcessRole::Shard | ProcessRole::Cdc | ProcessRole::Gc => false,
        ProcessRole::Client => return Err(range), // not a server
    };
    if !new.disks.is_empty() && !may_serve_disks {
        return Err(range);
    }
    for (group, replicas) in &new.groups {
        check_group(new.node, *group, replicas)?;
    }
    Ok(())
}

pub(super) fn role_of(group: GroupId) -> Result<ProcessRole, Refusal> {
    match (group.shard(), group) {
        (Some(_), _) => Ok(ProcessRole::Shard),
        (None, GroupId::CDC) => Ok(ProcessRole::Cdc),
        (None, GroupId::REGISTRY) => Ok(ProcessRole::Registry),
        (None, _) => Err(Refusal::Invalid(InvalidArgument::Range)),
    }
}

fn check_group(node: NodeId, group: GroupId, replicas: &[NodeId]) -> Result<(), Refusal> {
    let role = role_of(group)?;
    if replicas.len() > REPLICAS_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List));
    }
    let ascending = replicas.is_sorted_by(|a, b| a < b);
    if !ascending || !replicas.contains(&node) || replicas.iter().any(|r| r.role() != role) {
        return Err(Refusal::Invalid(InvalidArgument::Range));
    }
    Ok(())
}

fn register_process(
    tx: &mut Transaction<'_>,
    node: NodeId,
    address: &str,
    new_disks: usize,
) -> Result<(), CommandError> {
    let claim: Option<IncarnationRecord> = tables::get(tx.store, INCARNATIONS, node)?;
    if claim.is_some_and(|claim| claim.state == IncarnationState::Retired) {
        return Err(Refusal::Exists.into()); // the name was retired
    }
    let successor: Option<SuccessorRecord> = tables::get(tx.store, SUCCESSORS, node)?;
    if successor.is_some() {
        return Err(Refusal::Exists.into());
    }
    let known: Option<NodeRecord> = tables::get(tx.store, NODES, node)?;
    let disks_added = known.as_ref().map_or(0, |known| known.disks_added) + new_disks;
    if disks_added > DISKS_ADDED_MAX {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    match &known {
        None if tx.cluster.nodes >= NODES_MAX => {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        None => {
            tx.cluster.nodes += 1;
            tx.advance_epoch(MapEntry::Node(node));
        }
        Some(known) if known.address != address => tx.advance_epoch(MapEntry::Node(node)),
        Some(_) => {}
    }
    disks::store_last_seen(tx.store, known.iter().flat_map(|it| &it.reported))?;
    let record = NodeRecord {
        reported: Vec::new(),
        leads: known.map(|known| known.leads).unwrap_or_default(),
        report_checksum: None,
        address: address.to_owned(),
        disks_added,
        started: tx.now,
        last_seen: tx.now,
        seen_ms: tx.cluster.observed_ms,
    };
    tables::put(tx.store, NODES, node, &record);
    Ok(())
}

fn register_group(
    tx: &mut Transaction<'_>,
    group: GroupId,
    replicas: Vec<NodeId>,
) -> Result<(), CommandError> {
    let reported: Option<MembersRecord> = tables::get(tx.store, MEMBERS, group)?;
    let known: GroupRecord = tables::get(tx.store, GROUPS, group)?.unwrap_or_default();
    // The group itself has reported its members. A starting process may know only older ones.
    if reported.is_some() || known.replicas == replicas {
        return Ok(());
    }
    let leader = known.leader.filter(|leader| replicas.contains(leader));
    tables::put(tx.store, GROUPS, group, &GroupRecord { replicas, leader });
    tx.advance_epoch(MapEntry::Group(group));
    Ok(())
}

fn register_disk(
    tx: &mut Transaction<'_>,
    node: NodeId,
    new: DiskRegistration,
) -> Result<(), CommandError> {
    let key: Option<KeyRecord> = tables::get(tx.store, KEYS, new.disk_id)?;
    if key.is_some_and(|KeyRecord(key)| key != new.key) {
        return Err(Refusal::Exists.into()); // the id belongs to another disk
    }
    let known = disks::get(tx.store, new.disk_id)?;
    if known
        .as_ref()
        .is_some_and(|known| known.domain != new.domain)
    {
        begin_review(tx, new.disk_id, ReviewCause::Moved)?;
    }
    if let Some(former) = known
        .as_ref()
        .map(|known| known.node)
        .filter(|it| *it != node)
        && let Some(mut process) = tables::get::<_, NodeRecord>(tx.store, NODES, former)?
    {
        process.reported.retain(|disk_id| *disk_id != new.disk_id);
        tables::put(tx.store, NODES, former, &process);
    }
    let record = match known {
        Some(known) => move_disk(tx, known, node, &new),
        None if tx.cluster.disks >= DISKS_MAX => {
            return Err(Refusal::Invalid(InvalidArgument::List).into());
        }
        None => {
            tx.cluster.disks += 1;
            tx.advance_epoch(MapEntry::Disk(new.disk_id));
            add_disk(tx, node, &new)
        }
    };
    let key = KeyRecord(new.key.clone());
    tables::put(tx.store, KEYS, new.disk_id, &key);
    disks::put(tx.store, new.disk_id, &record);
    Ok(())
}

/// Updates a known disk, which may have moved to another host.
fn move_disk(
    tx: &mut Transaction<'_>,
    known: DiskRecord,
    node: NodeId,
    new: &DiskRegistration,
) -> DiskRecord {
    let mut record = DiskRecord {
        node,
        domain: new.domain,
        class: new.class,
        last_seen: tx.now,
        seen_ms: tx.cluster.observed_ms,
        ..known.clone()
    };
    record.condition.stale = false;
    let moved = (known.node, known.domain, known.class) != (node, new.domain, new.class);
    if moved || known.condition.effective_state() != record.condition.effective_state() {
        tx.advance_epoch(MapEntry::Disk(new.disk_id));
    }
    record
}

/// Adds a new disk. Clients place no block on it until its first report says that it has space.
fn add_disk(tx: &Transaction<'_>, node: NodeId, new: &DiskRegistration) -> DiskRecord {
    DiskRecord {
        node,
        domain: new.domain,
        class: new.class,
        condition: DiskStanding::default(),
        capacity_bytes: 0,
        available_bytes: 0,
        used_bytes: 0,
        blocks: 0,
        last_seen: tx.now,
        seen_ms: tx.cluster.observed_ms,
        published_bytes: 0,
        published_capacity_bytes: 0,
    }
}
