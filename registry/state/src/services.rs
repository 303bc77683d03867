//! Reads and writes disks. Latencies have a table of their own. The time of a disk's last report is
//! stored with its process, so that a heartbeat writes one row (ADR 88).
//!
//! **Invariant:** every disk read here has its latencies and the time of its last report, so all
//! callers derive the same state.

use std::collections::BTreeMap;

use eggs_machine::{Fault, Store, StoreRead};
use eggs_proto::{BlockServiceId, NodeId};

use crate::disk_latency::DiskLatency;
use crate::record::{NodeRecord, ServiceRecord};
use crate::tables::{self, LATENCIES, NODES, SERVICES};

/// Reads one disk.
pub(crate) fn get(
    store: &dyn StoreRead,
    service: BlockServiceId,
) -> Result<Option<ServiceRecord>, Fault> {
    let Some(mut record) = tables::get::<_, ServiceRecord>(store, SERVICES, service)? else {
        return Ok(None);
    };
    record.condition.latency = tables::get(store, LATENCIES, service)?.unwrap_or_default();
    let process: Option<NodeRecord> = tables::get(store, NODES, record.node)?;
    if let Some(process) = process.filter(|it| it.reported.contains(&service)) {
        (record.last_seen, record.seen_ms) = (process.last_seen, process.seen_ms);
    }
    Ok(Some(record))
}

/// Reads all disks.
pub(crate) fn list(
    store: &dyn StoreRead,
) -> Result<BTreeMap<BlockServiceId, ServiceRecord>, Fault> {
    let listed: Vec<(BlockServiceId, ServiceRecord)> = tables::list(store, SERVICES)?;
    let mut records: BTreeMap<_, _> = listed.into_iter().collect();
    for (service, latency) in tables::list::<BlockServiceId, DiskLatency>(store, LATENCIES)? {
        if let Some(record) = records.get_mut(&service) {
            record.condition.latency = latency;
        }
    }
    for (node, process) in tables::list::<NodeId, NodeRecord>(store, NODES)? {
        for service in &process.reported {
            if let Some(record) = records.get_mut(service).filter(|it| it.node == node) {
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
    disks: impl IntoIterator<Item = &'a BlockServiceId>,
) -> Result<(), Fault> {
    for service in disks {
        if let Some(record) = get(store, *service)? {
            put(store, *service, &record);
        }
    }
    Ok(())
}

/// Writes a disk without its latencies.
pub(crate) fn put(store: &mut dyn Store, service: BlockServiceId, record: &ServiceRecord) {
    tables::put(store, SERVICES, service, record);
}

/// Writes the latencies of a disk.
pub(crate) fn put_latency(store: &mut dyn Store, service: BlockServiceId, latency: &DiskLatency) {
    tables::put(store, LATENCIES, service, latency);
}
