//! Takes in heartbeats and finds silent processes and disks.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::Fault;
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::registry::ServiceReport;
use eggs_proto::{BlockServiceId, GroupId, NodeId, ServiceState};

use crate::disk_latency::DiskLatency;
use crate::fill_level::FillChange;
use crate::map_log::MapEntry;
use crate::record::{GroupRecord, NodeRecord, ServiceRecord};
use crate::replicas::HandoverRecord;
use crate::tables::{self, GROUPS, NODES};
use crate::transaction::Transaction;
use crate::{Beat, ELAPSED_MS_MAX, Observation, redundancy_guard, schemes, services};

/// The last heartbeat of each process.
type LatestHeartbeats<'a> = BTreeMap<NodeId, &'a Beat>;

/// Stores the heartbeats, marks silent disks stale, and fences disks with errors. Ignores unknown
/// disks; never refuses.
pub(crate) fn observe(tx: &mut Transaction<'_>, heard: &Observation) -> Result<(), Fault> {
    advance(tx, heard);
    let beats: LatestHeartbeats<'_> = heard.beats.iter().map(|beat| (beat.node, beat)).collect();
    note_processes(tx, &beats)?;
    note_leaders(tx, &beats)?;
    note_services(tx, &beats)
}

/// Advances observed time. A new leader has received no heartbeats yet, so every silence restarts
/// with its term.
fn advance(tx: &mut Transaction<'_>, heard: &Observation) {
    let cluster = &mut tx.cluster;
    cluster.stale_ms = heard.stale_ms;
    if cluster.term != heard.term {
        cluster.term = heard.term;
        cluster.term_since_ms = cluster.observed_ms;
    } else if heard.elapsed_ms <= ELAPSED_MS_MAX || planted(Bug::OutageCountsAsSilence) {
        cluster.observed_ms = cluster.observed_ms.saturating_add(heard.elapsed_ms);
    }
}

fn note_processes(tx: &mut Transaction<'_>, beats: &LatestHeartbeats<'_>) -> Result<(), Fault> {
    for node in beats.keys() {
        let known: Option<NodeRecord> = tables::get(tx.store, NODES, *node)?;
        if let Some(mut record) = known {
            record.last_seen = tx.now;
            record.seen_ms = tx.cluster.observed_ms;
            tables::put(tx.store, NODES, *node, &record);
        }
    }
    Ok(())
}

/// A leader that claims its group again keeps it. Otherwise the group's first claimant becomes its
/// leader.
fn note_leaders(tx: &mut Transaction<'_>, beats: &LatestHeartbeats<'_>) -> Result<(), Fault> {
    let mut claims: BTreeMap<GroupId, BTreeSet<NodeId>> = BTreeMap::new();
    for (node, beat) in beats {
        for group in &beat.leads {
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
            Some(leader) if !beats.contains_key(&leader) => claimed.or(Some(leader)),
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

fn note_services(tx: &mut Transaction<'_>, beats: &LatestHeartbeats<'_>) -> Result<(), Fault> {
    let mut records = services::list(tx.store)?;
    let latencies: BTreeMap<BlockServiceId, DiskLatency> = records
        .iter()
        .map(|(id, record)| (*id, record.condition.latency))
        .collect();
    let before: BTreeMap<BlockServiceId, ServiceState> = records
        .iter()
        .map(|(id, record)| (*id, record.condition.effective()))
        .collect();
    let mut touched = BTreeSet::new();
    for (service, report) in last_reports(beats) {
        if let Some(record) = records.get_mut(&service)
            && let Some(report) = report.get(&record.node)
        {
            note_report(tx, record, report);
            touched.insert(service);
        }
    }
    for (id, record) in &mut records {
        if planted(Bug::BeatCountsForDeadDisks) && beats.contains_key(&record.node) {
            record.seen_ms = tx.cluster.observed_ms;
        }
        let stale = tx.cluster.is_stale(record.seen_ms);
        if record.condition.stale != stale {
            record.condition.stale = stale;
            touched.insert(*id);
        }
    }
    touched.extend(redundancy_guard::limit_disks_out_of_use(
        &mut records,
        &schemes::demands(tx.store)?,
    ));
    for id in touched {
        let Some(record) = records.get(&id) else {
            continue;
        };
        if before.get(&id) != Some(&record.condition.effective()) {
            tx.advance_epoch(MapEntry::Service(id));
        }
        services::put(tx.store, id, record);
        if latencies.get(&id) != Some(&record.condition.latency) {
            services::put_latency(tx.store, id, &record.condition.latency);
        }
    }
    Ok(())
}

/// The last report on each disk from each process.
fn last_reports<'a>(
    beats: &LatestHeartbeats<'a>,
) -> BTreeMap<BlockServiceId, BTreeMap<NodeId, &'a ServiceReport>> {
    let mut reports: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for beat in beats.values() {
        for report in &beat.services {
            let of_disk = reports.entry(report.service).or_default();
            of_disk.insert(beat.node, report);
        }
    }
    reports
}

fn note_report(tx: &mut Transaction<'_>, record: &mut ServiceRecord, report: &ServiceReport) {
    record.last_seen = tx.now;
    record.seen_ms = tx.cluster.observed_ms;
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
    if change.matters() {
        record.published_bytes = record.available_bytes;
        record.published_capacity_bytes = record.capacity_bytes;
        tx.advance_fill_epoch(report.service);
    }
    if change.changes_level() {
        tx.advance_epoch(MapEntry::Service(report.service));
    }
}
