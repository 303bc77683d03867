//! Takes in disk latencies and finds slow disks.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::Fault;
use eggs_proto::registry::ProcessLatencies;
use eggs_proto::{BlockServiceId, ServiceState};

use crate::disk_latency::{DiskLatency, PeerLatencies};
use crate::map_log::MapEntry;
use crate::transaction::Transaction;
use crate::{SlowRules, redundancy_guard, schemes, services};

/// Stores the latencies, compares each disk with its peers, and sets slow disks aside within the
/// limits of [`crate::redundancy_guard`]. Ignores unknown disks; never refuses.
pub(crate) fn note_latencies(
    tx: &mut Transaction<'_>,
    rules: &SlowRules,
    timed: &[ProcessLatencies],
) -> Result<(), Fault> {
    let observed_ms = tx.cluster.observed_ms;
    let mut records = services::list(tx.store)?;
    let before: BTreeMap<BlockServiceId, (DiskLatency, bool, ServiceState)> = records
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
            let record = records.get_mut(&reported.service);
            if let Some(record) = record.filter(|record| record.node == from.node) {
                record.condition.latency.store_report(reported, observed_ms);
                heard.insert(reported.service);
            }
        }
    }
    let peers = PeerLatencies::from_services(&records, rules, observed_ms);
    for service in &heard {
        if let Some(record) = records.get_mut(service) {
            let verdict = peers.verdict_for(record);
            record
                .condition
                .latency
                .apply_verdict(verdict, rules, observed_ms);
        }
    }
    redundancy_guard::limit_disks_out_of_use(&mut records, &schemes::read_demands(tx.store)?);
    for (id, record) in &records {
        let condition = &record.condition;
        let Some((latency, fenced, state)) = before.get(id) else {
            continue;
        };
        if condition.latency != *latency {
            services::put_latency(tx.store, *id, &condition.latency);
        }
        if condition.fenced != *fenced {
            services::put(tx.store, *id, record);
        }
        if condition.effective_state() != *state {
            tx.advance_epoch(MapEntry::Service(*id));
        }
    }
    Ok(())
}
