//! Takes in disk latencies and finds slow disks.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::Fault;
use eggs_proto::registry::ProcessLatencies;
use eggs_proto::{DiskId, DiskState};

use crate::disk_latency::{DiskLatency, PeerLatencies};
use crate::map_log::MapEntry;
use crate::transaction::Transaction;
use crate::{SlowRules, disks, redundancy_guard};

/// Stores the latencies, compares each disk with its peers, and sets slow disks aside within the
/// limits of [`crate::redundancy_guard`]. Ignores unknown disks; never refuses.
pub(crate) fn note_latencies(
    tx: &mut Transaction<'_>,
    rules: &SlowRules,
    timed: &[ProcessLatencies],
) -> Result<(), Fault> {
    let observed_ms = tx.cluster.observed_ms;
    let mut records = disks::list(tx.store)?;
    let before: BTreeMap<DiskId, (DiskLatency, bool, DiskState)> = records
        .iter()
        .map(|(id, record)| {
            let condition = &record.condition;
            let state = condition.effective_state();
            (*id, (condition.latency, condition.fenced, state))
        })
        .collect();
    let mut heard = BTreeSet::new();
    for from in timed {
        for reported in &from.disks {
            let record = records.get_mut(&reported.disk_id);
            if let Some(record) = record.filter(|record| record.node == from.node) {
                record.condition.latency.store_report(reported, observed_ms);
                heard.insert(reported.disk_id);
            }
        }
    }
    let peers = PeerLatencies::from_disks(&records, rules, observed_ms);
    for disk_id in &heard {
        if let Some(record) = records.get_mut(disk_id) {
            let verdict = peers.verdict_for(record);
            record
                .condition
                .latency
                .apply_verdict(verdict, rules, observed_ms);
        }
    }
    redundancy_guard::limit_disks_out_of_use(&mut records, tx.store)?;
    for (id, record) in &records {
        let condition = &record.condition;
        let Some((latency, fenced, state)) = before.get(id) else {
            continue;
        };
        if condition.latency != *latency {
            disks::put_latency(tx.store, *id, &condition.latency);
        }
        if condition.fenced != *fenced {
            disks::put(tx.store, *id, record);
        }
        if condition.effective_state() != *state {
            tx.advance_epoch(MapEntry::Disk(*id));
        }
    }
    Ok(())
}
