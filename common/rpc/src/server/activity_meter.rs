//! Counts what a server serves, and for which clients. The dashboard shows the sums.
//!
//! **Invariant:** counting a request takes no lock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use eggs_proto::MessageKind;
use eggs_proto::activity::{
    ActivityReport, ClientName, LATENCY_BUCKETS, REPORTED_CLIENTS_MAX, Traffic, latency_bucket,
    to_label,
};
use parking_lot::Mutex;

use crate::Peer;

/// Most clients that are counted one by one. Further ones count only in the sum.
const CLIENTS_MAX: usize = 65_536;

/// The counters of one server. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct ActivityMeter(Arc<ServerCounters>);

/// The kinds of metadata requests that have latencies of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataOperation {
    /// It reads.
    Query,
    /// It goes through the log.
    Change,
}

#[derive(Debug, Default)]
struct ServerCounters {
    traffic: TrafficCounters,
    queries: LatencyCounters,
    changes: LatencyCounters,
    /// Each connection holds a reference to the counters of its client.
    clients: Mutex<BTreeMap<ClientName, Arc<TrafficCounters>>>,
}

/// Counts the requests of one connection.
pub(super) struct ConnectionMeter {
    server: ActivityMeter,
    /// `None` if the peer is a server.
    client: Option<Arc<TrafficCounters>>,
}

/// The payloads of a request and of its reply.
#[derive(Clone, Copy)]
pub(super) struct PayloadBytes {
    pub received: usize,
    pub sent: usize,
}

impl ActivityMeter {
    /// Returns a function that reports the activity since its last call.
    pub fn into_reports(self) -> impl FnMut() -> ActivityReport {
        let mut since = std::time::Instant::now();
        move || self.take_report(std::mem::replace(&mut since, std::time::Instant::now()).elapsed())
    }

    /// Counts a metadata request of a client.
    pub fn record_latency(&self, operation: MetadataOperation, took: Duration) {
        let counters = match operation {
            MetadataOperation::Query => &self.0.queries,
            MetadataOperation::Change => &self.0.changes,
        };
        let micros = u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        counters.0[latency_bucket(micros)].fetch_add(1, Ordering::Relaxed);
    }

    /// Returns what was counted in the `elapsed` time since the last call, and resets the counters.
    /// A client that has disconnected is in one more report.
    pub fn take_report(&self, elapsed: Duration) -> ActivityReport {
        let mut clients = Vec::new();
        self.0.clients.lock().retain(|name, counters| {
            let is_connected = Arc::strong_count(counters) > 1;
            clients.push((name.clone(), counters.take_traffic()));
            is_connected
        });
        let clients_total = clients.len() as u64;
        clients.sort_by_key(|(_, traffic)| std::cmp::Reverse(traffic.weight()));
        clients.truncate(REPORTED_CLIENTS_MAX);
        ActivityReport {
            elapsed_ms: u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX),
            traffic: self.0.traffic.take_traffic(),
            queries: self.0.queries.take_counts(),
            changes: self.0.changes.take_counts(),
            clients,
            clients_total,
        }
    }

    pub(super) fn meter_connection(&self, peer: &Peer) -> ConnectionMeter {
        let client = peer.is_client.then(|| {
            self.counters_of(ClientName {
                address: peer.address.ip().to_canonical().to_string(),
                program: to_label(&peer.program),
                identity: peer.identity.as_ref().map(|known| to_label(&known.name)),
            })
        });
        let server = self.clone();
        ConnectionMeter { server, client }
    }

    fn counters_of(&self, name: ClientName) -> Arc<TrafficCounters> {
        let mut clients = self.0.clients.lock();
        if clients.len() >= CLIENTS_MAX && !clients.contains_key(&name) {
            return Arc::default();
        }
        clients.entry(name).or_default().clone()
    }
}

impl ConnectionMeter {
    /// Counts an answered request. Of other servers, only reads and writes of blocks count.
    pub(super) fn count_request(&self, kind: MessageKind, payload: PayloadBytes) {
        let moves_block = kind == MessageKind::Block && payload.received + payload.sent > 0;
        let payload = moves_block.then_some(payload);
        if moves_block || self.client.is_some() {
            self.server.0.traffic.count_request(payload);
        }
        if let Some(client) = &self.client {
            client.count_request(payload);
        }
    }
}

#[derive(Debug, Default)]
struct TrafficCounters {
    read_bytes: AtomicU64,
    written_bytes: AtomicU64,
    reads: AtomicU64,
    writes: AtomicU64,
    others: AtomicU64,
}

impl TrafficCounters {
    fn count_request(&self, block: Option<PayloadBytes>) {
        let add = |counter: &AtomicU64, count: usize| {
            counter.fetch_add(count as u64, Ordering::Relaxed);
        };
        match block {
            None => add(&self.others, 1),
            Some(PayloadBytes { received: 0, sent }) => {
                add(&self.reads, 1);
                add(&self.read_bytes, sent);
            }
            Some(PayloadBytes { received, .. }) => {
                add(&self.writes, 1);
                add(&self.written_bytes, received);
            }
        }
    }

    fn take_traffic(&self) -> Traffic {
        Traffic {
            read_bytes: take_count(&self.read_bytes),
            written_bytes: take_count(&self.written_bytes),
            reads: take_count(&self.reads),
            writes: take_count(&self.writes),
            others: take_count(&self.others),
        }
    }
}

#[derive(Debug)]
struct LatencyCounters([AtomicU64; LATENCY_BUCKETS]);

impl Default for LatencyCounters {
    fn default() -> Self {
        Self(std::array::from_fn(|_| AtomicU64::new(0)))
    }
}

impl LatencyCounters {
    fn take_counts(&self) -> Vec<u64> {
        let mut counts: Vec<u64> = self.0.iter().map(take_count).collect();
        let last = counts.iter().rposition(|count| *count > 0);
        counts.truncate(last.map_or(0, |last| last + 1));
        counts
    }
}

fn take_count(counter: &AtomicU64) -> u64 {
    counter.swap(0, Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handshake::PeerCertificate;

    fn peer(name: &str) -> Peer {
        let key = crate::test_cluster::named(name).current();
        let claims = key.claims().clone();
        Peer {
            role: claims.holder.peer_role(),
            identity: None,
            address: "10.0.0.9:4000".parse().unwrap(),
            program: name.to_owned(),
            is_client: claims.holder.process_role().is_none(),
            certificate: Arc::new(PeerCertificate {
                claims,
                chain: Vec::new(),
                verified_by: key,
            }),
            log: Arc::default(),
        }
    }

    #[test]
    fn meter_reports_connected_clients_but_no_collectors() {
        let meter = ActivityMeter::default();
        let report = || meter.take_report(Duration::from_secs(10));
        let payload = |received, sent| PayloadBytes { received, sent };
        let mount = meter.meter_connection(&peer("client"));
        let collector = meter.meter_connection(&peer("gc0"));
        mount.count_request(MessageKind::Block, payload(4096, 0));
        mount.count_request(MessageKind::Shard, payload(0, 0));
        collector.count_request(MessageKind::Block, payload(0, 8192));
        collector.count_request(MessageKind::Raft, payload(500, 0));
        let of_mount = Traffic {
            written_bytes: 4096,
            writes: 1,
            others: 1,
            ..Traffic::default()
        };
        let all = Traffic {
            read_bytes: 8192,
            reads: 1,
            ..of_mount
        };
        let first = report();
        assert_eq!((first.traffic, first.clients_total), (all, 1));
        assert_eq!(first.clients[0].1, of_mount);
        assert_eq!(report().clients[0].1, Traffic::default());
        drop(mount);
        assert_eq!([report().clients_total, report().clients_total], [1, 0]);
    }
}
