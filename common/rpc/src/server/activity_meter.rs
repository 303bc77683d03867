//! Counts what a server serves, and for which clients. The dashboard shows the sums.
//!
//! **Invariant:** whatever clients claim, the memory is bounded, and the sum of each client is
//! exact.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use eggs_proto::activity::{
    ActivityReport, ClientName, LATENCY_BUCKETS, REPORTED_CLIENTS_MAX, REPORTED_DIRECTORIES_MAX,
    Traffic, latency_bucket, rank_traffic, to_label,
};
use eggs_proto::{InodeId, MessageKind, ProgramName};
use parking_lot::Mutex;

use crate::Peer;

/// Most clients that are counted one by one. Further ones count only in the sum.
const CLIENTS_MAX: usize = 65_536;
/// Most pairs of user and program that are counted for one client, and most directories.
const USERS_MAX: usize = 32;
const DIRECTORIES_MAX: usize = 256;

type ClientCounters = Arc<Mutex<BusiestKeys<(Option<u32>, ProgramName), USERS_MAX>>>;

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
    /// By directory. What has none is in the rest.
    traffic: Mutex<BusiestKeys<InodeId, DIRECTORIES_MAX>>,
    queries: LatencyCounters,
    changes: LatencyCounters,
    /// Each connection holds a reference to the counters of its client.
    clients: Mutex<BTreeMap<ClientName, ClientCounters>>,
}

/// Counts the requests of one connection.
pub(super) struct ConnectionMeter {
    server: ActivityMeter,
    /// `None` if the peer is a server.
    client: Option<ClientCounters>,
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
        let (mut clients, mut clients_total) = (Vec::new(), 0);
        self.0.clients.lock().retain(|name, counters| {
            let is_connected = Arc::strong_count(counters) > 1;
            let BusiestKeys { counted, rest } = std::mem::take(&mut *counters.lock());
            clients.extend(
                (counted.is_empty() || rest != Traffic::default()).then(|| (name.clone(), rest)),
            );
            for ((uid, program), traffic) in counted {
                let program =
                    Some(to_label(&String::from_utf8_lossy(&program))).filter(|it| !it.is_empty());
                let program = program.unwrap_or_else(|| name.program.clone());
                clients.push((
                    ClientName {
                        uid,
                        program,
                        ..name.clone()
                    },
                    traffic,
                ));
            }
            clients_total += 1;
            is_connected
        });
        let BusiestKeys {
            counted,
            rest: mut traffic,
        } = std::mem::take(&mut *self.0.traffic.lock());
        counted.values().for_each(|it| traffic.add(*it));
        ActivityReport {
            elapsed_ms: u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX),
            traffic,
            directories: rank_traffic(counted, REPORTED_DIRECTORIES_MAX),
            queries: self.0.queries.take_counts(),
            changes: self.0.changes.take_counts(),
            clients: rank_traffic(clients, REPORTED_CLIENTS_MAX),
            clients_total,
        }
    }

    pub(super) fn meter_connection(&self, peer: &Peer) -> ConnectionMeter {
        let client = peer.is_client.then(|| {
            self.counters_of(ClientName {
                address: peer.address.ip().to_canonical().to_string(),
                program: to_label(&peer.program),
                identity: peer.identity.as_ref().map(|known| to_label(&known.name)),
                uid: None,
            })
        });
        let server = self.clone();
        ConnectionMeter { server, client }
    }

    fn counters_of(&self, name: ClientName) -> ClientCounters {
        let mut clients = self.0.clients.lock();
        if clients.len() >= CLIENTS_MAX && !clients.contains_key(&name) {
            return Arc::default();
        }
        clients.entry(name).or_default().clone()
    }
}

impl ConnectionMeter {
    /// Counts the current request. Of other servers, only reads and writes of blocks count.
    pub(super) fn count_request(&self, kind: MessageKind, payload: PayloadBytes) {
        let moves_block = kind == MessageKind::Block && payload.received + payload.sent > 0;
        let (mut traffic, (program, directory)) =
            (Traffic::default(), eggs_trace::current_program());
        match payload {
            _ if !moves_block => traffic.others = 1,
            PayloadBytes { received: 0, sent } => {
                (traffic.reads, traffic.read_bytes) = (1, sent as u64)
            }
            PayloadBytes { received, .. } => {
                (traffic.writes, traffic.written_bytes) = (1, received as u64)
            }
        }
        if let Some(client) = &self.client {
            client
                .lock()
                .count_traffic(Some((eggs_trace::current_uid(), program)), traffic);
            self.server
                .0
                .traffic
                .lock()
                .count_traffic(directory.filter(|it| it.is_directory()), traffic);
        } else if moves_block {
            self.server.0.traffic.lock().count_traffic(None, traffic);
        }
    }
}

/// Counts up to `MAX` keys. To make room, it adds the lighter half of them to the rest.
#[derive(Debug)]
struct BusiestKeys<K, const MAX: usize> {
    counted: BTreeMap<K, Traffic>,
    rest: Traffic,
}

impl<K, const MAX: usize> Default for BusiestKeys<K, MAX> {
    fn default() -> Self {
        Self {
            counted: BTreeMap::new(),
            rest: Traffic::default(),
        }
    }
}

impl<K: Ord, const MAX: usize> BusiestKeys<K, MAX> {
    fn count_traffic(&mut self, key: Option<K>, traffic: Traffic) {
        let Some(key) = key else {
            return self.rest.add(traffic);
        };
        self.counted.entry(key).or_default().add(traffic);
        if self.counted.len() > MAX {
            let mut ranked = rank_traffic(std::mem::take(&mut self.counted), usize::MAX);
            ranked
                .drain(MAX / 2..)
                .for_each(|(_, it)| self.rest.add(it));
            self.counted.extend(ranked);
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
            role: claims.subject.peer_role(),
            identity: None,
            address: "10.0.0.9:4000".parse().unwrap(),
            program: name.to_owned(),
            is_client: claims.subject.process_role().is_none(),
            reports_reads: true,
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

    #[test]
    fn many_light_keys_neither_hide_a_busy_one_nor_change_the_sum() {
        let (mut keys, one) = (
            BusiestKeys::<u32, 8>::default(),
            Traffic {
                others: 1,
                ..Traffic::default()
            },
        );
        (0..1000)
            .flat_map(|light| [light, 5000])
            .for_each(|key| keys.count_traffic(Some(key), one));
        assert!(keys.counted.len() <= 8 && keys.counted[&5000].others == 1000);
        assert_eq!(
            keys.counted.values().map(|it| it.others).sum::<u64>() + keys.rest.others,
            2000
        );
    }
}
