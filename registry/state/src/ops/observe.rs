//! Takes in heartbeats and finds silent processes and disks.
//!
//! A heartbeat without news writes one row. The states of all disks are decided
//! only after news, and when the longest silence could have reached its limit.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::Fault;
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::registry::{DiskFigures, ProcessReport};
use eggs_proto::{DiskId, DiskState, GroupId, LASTING_SILENCE, NodeId};
use serde::{Deserialize, Serialize};

use crate::disk_latency::DiskLatency;
use crate::fill_level::FillChange;
use crate::heard_processes::checksum_of;
use crate::map_log::MapEntry;
use crate::record::{DiskRecord, GroupRecord, LevelRecord, NodeRecord};
use crate::replicas::HandoverRecord;
use crate::tables::{self, DISKS, GROUPS, LEVEL, NODES};
use crate::transaction::Transaction;
use crate::{ELAPSED_MS_MAX, disks, redundancy_guard};

/// Heartbeats that the leader collected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// The leader's Raft term. The first observation of a term restarts the silence of every
    /// process that is not stale yet.
    pub term: u64,
    /// Milliseconds on the leader's monotonic clock since its last observation; 0 in its first.
    pub elapsed_ms: u64,
    /// Silence after which a process or disk is stale, in milliseconds; configured at the leader.
    pub stale_ms: u64,
    /// The reports of the processes that were heard since the last observation, and have news.
    pub heartbeats: Vec<ProcessReport>,
    /// The other processes that were heard. Their last logged reports still hold.
    pub unchanged: Vec<NodeId>,
}

/// The processes that were heard, each with the groups that it leads.
type LatestHeartbeats = BTreeMap<NodeId, Vec<GroupId>>;

/// Stores the heartbeats, marks silent disks stale, and fences disks with errors. Ignores unknown
/// disks; never refuses.
pub(crate) fn observe_heartbeats(
    tx: &mut Transaction<'_>,
    heard: &Observation,
) -> Result<(), Fault> {
    advance_time(tx, heard)?;
    let unchanged = heard.unchanged.iter().map(|node| (*node, None));
    let changed = heard.heartbeats.iter().map(|it| (it.node, Some(it)));
    let mut heartbeats = LatestHeartbeats::new();
    for (node, report) in BTreeMap::from_iter(unchanged.chain(changed)) {
        let Some(mut process) = tables::get::<_, NodeRecord>(tx.store, NODES, node)? else {
            continue;
        };
        if let Some(report) = report {
            note_process(tx, &mut process, report)?;
        }
        if tx.cluster.is_stale(process.seen_ms) {
            tx.cluster.states_valid_ms = 0;
        }
        (process.last_seen, process.seen_ms) = (tx.now, tx.cluster.observed_ms);
        tables::put(tx.store, NODES, node, &process);
        heartbeats.insert(node, process.leads);
    }
    note_leaders(tx, &heartbeats)?;
    if tx.cluster.observed_ms >= tx.cluster.states_valid_ms {
        decide_states(tx, &heartbeats)?;
    }
    Ok(())
}

/// Advances observed time. Processes need time to find a new leader, so their silence restarts with
/// its term. But an election is no sign of life, so whatever is stale stays stale.
fn advance_time(tx: &mut Transaction<'_>, heard: &Observation) -> Result<(), Fault> {
    let cluster = &mut tx.cluster;
    if cluster.term != heard.term {
        let LevelRecord { level, .. } = tables::get(tx.store, LEVEL, ())?.unwrap_or_default();
        if level.permits(&LASTING_SILENCE) {
            cluster.keep_stale(tx.store);
        }
    }
    if (cluster.term, cluster.stale_ms) != (heard.term, heard.stale_ms) {
        cluster.states_valid_ms = 0;
    }
    cluster.stale_ms = heard.stale_ms;
    if cluster.term != heard.term {
        cluster.term = heard.term;
        cluster.term_since_ms = cluster.observed_ms;
    } else if heard.elapsed_ms <= ELAPSED_MS_MAX || planted(Bug::OutageCountsAsSilence) {
        cluster.observed_ms = cluster.observed_ms.saturating_add(heard.elapsed_ms);
    }
    Ok(())
}

fn note_process(
    tx: &mut Transaction<'_>,
    process: &mut NodeRecord,
    heartbeat: &ProcessReport,
) -> Result<(), Fault> {
    let last_reports: BTreeMap<_, _> = heartbeat.disks.iter().map(|it| (it.disk_id, it)).collect();
    let mut reported = Vec::new();
    for (disk_id, report) in last_reports {
        let known: Option<DiskRecord> = tables::get(tx.store, DISKS, disk_id)?;
        let Some(known) = known.filter(|known| known.node == heartbeat.node) else {
            continue;
        };
        reported.push(disk_id);
        let mut record = known.clone();
        note_report(tx, &mut record, report);
        if known.condition.stale || known.condition.fence_reported != report.fenced {
            tx.cluster.states_valid_ms = 0;
        }
        if record != known {
            disks::put(tx.store, disk_id, &record);
        }
    }
    let is_missing = |disk_id: &&DiskId| reported.binary_search(disk_id).is_err();
    disks::store_last_seen(tx.store, process.reported.iter().filter(is_missing))?;
    (process.reported, process.leads) = (reported, heartbeat.leads.clone());
    process.report_checksum = Some(checksum_of(heartbeat));
    Ok(())
}

/// A leader that claims its group again keeps it. Otherwise the group's first claimant becomes its
/// leader.
fn note_leaders(tx: &mut Transaction<'_>, heartbeats: &LatestHeartbeats) -> Result<(), Fault> {
    let mut claims: BTreeMap<GroupId, BTreeSet<NodeId>> = BTreeMap::new();
    for (node, leads) in heartbeats {
        for group in leads {
            claims.entry(*group).or_default().insert(*node);
        }
    }
    let groups: Vec<(GroupId, GroupRecord)> = tables::list(tx.store, GROUPS)?;
    for (group, mut record) in groups {
        let claimants = claims.remove(&group).unwrap_or_default();
        let claimed = claimants
            .iter()
            .copied()
            .find(|claimant| record.replicas.contains(claimant));
        let leader = match record.leader {
            Some(leader) if claimants.contains(&leader) => Some(leader),
            Some(leader) if !heartbeats.contains_key(&leader) => claimed.or(Some(leader)),
            Some(_) | None => claimed,
        };
        if leader != record.leader {
            if leader.is_some() {
                tables::remove(tx.store, tables::HANDOVERS, group);
            } else {
                let since_ms = tx.cluster.observed_ms;
                let handover = HandoverRecord { since_ms };
                tables::put(tx.store, tables::HANDOVERS, group, &handover);
            }
            record.leader = leader;
            tables::put(tx.store, GROUPS, group, &record);
            tx.advance_epoch(MapEntry::Group(group));
        }
    }
    Ok(())
}

/// Marks silent disks stale, and decides which disks with errors are fenced.
fn decide_states(tx: &mut Transaction<'_>, heartbeats: &LatestHeartbeats) -> Result<(), Fault> {
    let mut records = disks::list(tx.store)?;
    let latencies: BTreeMap<DiskId, DiskLatency> = records
        .iter()
        .map(|(id, record)| (*id, record.condition.latency))
        .collect();
    let before: BTreeMap<DiskId, DiskState> = records
        .iter()
        .map(|(id, record)| (*id, record.condition.effective_state()))
        .collect();
    let mut touched = BTreeSet::new();
    let mut silent_ms_max = 0;
    for (id, record) in &mut records {
        if planted(Bug::HeartbeatCountsForDeadDisks) && heartbeats.contains_key(&record.node) {
            record.seen_ms = tx.cluster.observed_ms;
        }
        let stale = tx.cluster.is_stale(record.seen_ms);
        if !stale {
            silent_ms_max = silent_ms_max.max(tx.cluster.silent_ms(record.seen_ms));
        }
        if record.condition.stale != stale {
            record.condition.stale = stale;
            touched.insert(*id);
        }
    }
    touched.extend(redundancy_guard::limit_disks_out_of_use(
        &mut records,
        tx.store,
    )?);
    for id in touched {
        let Some(record) = records.get(&id) else {
            continue;
        };
        if before.get(&id) != Some(&record.condition.effective_state()) {
            tx.advance_epoch(MapEntry::Disk(id));
        }
        disks::put(tx.store, id, record);
        if latencies.get(&id) != Some(&record.condition.latency) {
            disks::put_latency(tx.store, id, &record.condition.latency);
        }
    }
    let left_ms = tx.cluster.stale_ms.saturating_sub(silent_ms_max);
    tx.cluster.states_valid_ms = tx.cluster.observed_ms.saturating_add(left_ms);
    Ok(())
}

fn note_report(tx: &mut Transaction<'_>, record: &mut DiskRecord, report: &DiskFigures) {
    record.capacity_bytes = report.capacity_bytes;
    record.available_bytes = report.available_bytes.min(report.capacity_bytes);
    record.used_bytes = report.used_bytes;
    record.blocks = report.blocks;
    record.condition.io_errors = report.io_errors;
    record.condition.fence_reported = report.fenced;
    let change = FillChange {
        published_capacity_bytes: record.published_capacity_bytes,
        published_bytes: record.published_bytes,
        capacity_bytes: record.capacity_bytes,
        available_bytes: record.available_bytes,
    };
    if change.is_significant() {
        record.published_bytes = record.available_bytes;
        record.published_capacity_bytes = record.capacity_bytes;
        tx.advance_fill_epoch(report.disk_id);
    }
    if change.changes_level() {
        tx.advance_epoch(MapEntry::Disk(report.disk_id));
    }
}
