//! Reads and writes disks. Latencies have a table of their own. The time of a disk's last report is
//! stored with its process, so that a heartbeat writes one row (ADR 88).
//!
//! **Invariant:** every disk read here has its latencies and the time of its last report, so all
//! callers derive the same state.

use std::collections::BTreeMap;

use eggs_machine::{Fault, Store, StoreRead};
use eggs_proto::{DiskId, NodeId};

use crate::disk_latency::DiskLatency;
use crate::record::{DiskRecord, NodeRecord};
use crate::tables::{self, DISKS, LATENCIES, NODES};

pub(crate) fn get(store: &dyn StoreRead, disk_id: DiskId) -> Result<Option<DiskRecord>, Fault> {
    let Some(mut record) = tables::get::<_, DiskRecord>(store, DISKS, disk_id)? else {
        return Ok(None);
    };
    record.condition.latency = tables::get(store, LATENCIES, disk_id)?.unwrap_or_default();
    let process: Option<NodeRecord> = tables::get(store, NODES, record.node)?;
    if let Some(process) = process.filter(|it| it.reported.contains(&disk_id)) {
        (record.last_seen, record.seen_ms) = (process.last_seen, process.seen_ms);
    }
    Ok(Some(record))
}

pub(crate) fn list(store: &dyn StoreRead) -> Result<BTreeMap<DiskId, DiskRecord>, Fault> {
    let listed: Vec<(DiskId, DiskRecord)> = tables::list(store, DISKS)?;
    let mut records: BTreeMap<_, _> = listed.into_iter().collect();
    for (disk_id, latency) in tables::list::<DiskId, DiskLatency>(store, LATENCIES)? {
        if let Some(record) = records.get_mut(&disk_id) {
            record.condition.latency = latency;
        }
    }
    for (node, process) in tables::list::<NodeId, NodeRecord>(store, NODES)? {
        for disk_id in &process.reported {
            if let Some(record) = records.get_mut(disk_id).filter(|it| it.node == node) {
                (record.last_seen, record.seen_ms) = (process.last_seen, process.seen_ms);
            }
        }
    }
    Ok(records)
}

/// Stores the time of their last report with these disks. Call it before their process drops them
/// from its record.
pub(crate) fn store_last_seen<'a>(
    store: &mut dyn Store,
    disks: impl IntoIterator<Item = &'a DiskId>,
) -> Result<(), Fault> {
    for disk_id in disks {
        if let Some(record) = get(store, *disk_id)? {
            put(store, *disk_id, &record);
        }
    }
    Ok(())
}

/// Writes a disk without its latencies.
pub(crate) fn put(store: &mut dyn Store, disk_id: DiskId, record: &DiskRecord) {
    tables::put(store, DISKS, disk_id, record);
}

pub(crate) fn put_latency(store: &mut dyn Store, disk_id: DiskId, latency: &DiskLatency) {
    tables::put(store, LATENCIES, disk_id, latency);
}
