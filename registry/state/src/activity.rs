//! How busy the cluster is: the sum of the reports of all processes.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::activity::{
    ActivityReport, ClientName, LATENCY_BUCKETS, REPORTED_DIRECTORIES_MAX, Traffic, per_minute,
    rank_traffic,
};
use eggs_proto::registry::Latency;
use eggs_proto::{InodeId, NodeId, Time};
use serde::{Deserialize, Serialize};

use crate::record::ClusterRecord;
use crate::tables::{self, ACTIVITY};

/// Most clients that the registry names: the busiest ones.
pub const LISTED_CLIENTS_MAX: usize = 1000;
/// Age from which a sum no longer describes the present, in milliseconds of log time.
const AGE_MS_MAX: u64 = 60_000;

/// The load of the cluster. All counts are per minute.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterActivity {
    /// The sum of all processes.
    pub traffic: Traffic,
    pub queries: Latency,
    pub changes: Latency,
    /// The processes that were not idle, in order of their names.
    pub processes: Vec<(NodeId, Traffic)>,
    /// The clients, the busiest first; at most [`LISTED_CLIENTS_MAX`].
    pub clients: Vec<(ClientName, Traffic)>,
    /// The number of clients. It is a lower bound, unless one process sees all of them.
    pub clients_total: u64,
    /// The busiest directories, in that order.
    pub directories: Vec<(InodeId, Traffic)>,
}

/// The last sum that the leader has proposed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ActivityRecord {
    pub time: Time,
    pub activity: ClusterActivity,
}

impl Stored for ActivityRecord {
    const WHAT: &'static str = "registry_activity";
}

impl ClusterActivity {
    /// Sums the latest report of each process. The reports come in order of the processes.
    pub fn sum_reports<'a>(
        reports: impl IntoIterator<Item = (NodeId, &'a ActivityReport)>,
    ) -> Self {
        let mut sum = Self::default();
        let (mut queries, mut changes) = ([0; LATENCY_BUCKETS], [0; LATENCY_BUCKETS]);
        let mut clients: BTreeMap<&ClientName, Traffic> = BTreeMap::new();
        for (node, report) in reports {
            let traffic = report.traffic.per_minute(report.elapsed_ms);
            sum.traffic.add(traffic);
            if traffic != Traffic::default() {
                sum.processes.push((node, traffic));
            }
            add_histogram(&mut queries, &report.queries, report.elapsed_ms);
            add_histogram(&mut changes, &report.changes, report.elapsed_ms);
            for (name, traffic) in &report.clients {
                let traffic = traffic.per_minute(report.elapsed_ms);
                clients.entry(name).or_default().add(traffic);
            }
            sum.clients_total = sum.clients_total.max(report.clients_total);
            sum.directories.extend(
                report
                    .directories
                    .iter()
                    .map(|(dir, it)| (*dir, it.per_minute(report.elapsed_ms))),
            );
        }
        sum.queries = Latency::of_histogram(&queries);
        sum.changes = Latency::of_histogram(&changes);
        // A mount has a row for each of its users and programs, so the rows do not count the
        // clients.
        let hosts = BTreeSet::from_iter(clients.keys().map(|it| (&it.address, &it.identity)));
        sum.clients_total = sum.clients_total.max(hosts.len() as u64);
        sum.directories = rank_traffic(sum.directories, REPORTED_DIRECTORIES_MAX);
        let listed = rank_traffic(clients, LISTED_CLIENTS_MAX).into_iter();
        sum.clients = listed.map(|(name, sum)| (name.clone(), sum)).collect();
        sum
    }

    /// Reads the present load; `None` if the leader has not proposed one lately.
    pub fn read(store: &dyn StoreRead) -> Result<Option<Self>, Fault> {
        let cluster = ClusterRecord::read(store)?;
        let record: Option<ActivityRecord> = tables::get(store, ACTIVITY, ())?;
        let recent = record.filter(|record| cluster.time.ms_since(record.time) < AGE_MS_MAX);
        Ok(recent.map(|record| record.activity))
    }

    pub fn of_process(&self, node: NodeId) -> Traffic {
        let at = self.processes.binary_search_by_key(&node, |(of, _)| *of);
        let found = at.ok().and_then(|at| self.processes.get(at));
        found.map(|(_, traffic)| *traffic).unwrap_or_default()
    }
}

fn add_histogram(sums: &mut [u64; LATENCY_BUCKETS], counts: &[u64], elapsed_ms: u64) {
    for (sum, count) in sums.iter_mut().zip(counts) {
        *sum = sum.saturating_add(per_minute(*count, elapsed_ms));
    }
}
