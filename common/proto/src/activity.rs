//! What a process tells the registry for the dashboard: where it runs, and how busy it is.
//!
//! No decision of the cluster depends on these reports.

use serde::{Deserialize, Serialize};

use crate::DiskId;
use crate::registry::Latency;

/// Longest text in a description or in the name of a client, in bytes.
pub const LABEL_BYTES_MAX: usize = 256;
/// Most clients in one report. A process reports its busiest ones.
pub const REPORTED_CLIENTS_MAX: usize = 200;
/// Most directories in one report, and in the sum of all.
pub const REPORTED_DIRECTORIES_MAX: usize = 20;
/// Buckets of a latency histogram: four for each power of two from 1 µs on. The last one takes all
/// longer times, from about half a minute.
pub const LATENCY_BUCKETS: usize = 4 * 25;

/// Where a process runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessDescription {
    pub host: String,
    /// A random number that the process draws when it starts.
    pub run: u64,
    pub disks: Vec<(DiskId, DiskDevice)>,
}

/// The hardware of a disk. A text is empty if the host does not know it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskDevice {
    pub directory: String,
    /// The block device under the directory, as in `/dev/sdc1`.
    pub device: String,
    pub model: String,
    /// The serial number of the drive. A volume over several drives lists them with commas.
    pub serial: String,
}

/// Cuts a text to [`LABEL_BYTES_MAX`], and drops its control characters.
pub fn to_label(text: &str) -> String {
    let mut bytes = 0;
    let printable = text.trim().chars().filter(|c| !c.is_control());
    let fitting = printable.take_while(|c| {
        bytes += c.len_utf8();
        bytes <= LABEL_BYTES_MAX
    });
    fitting.collect()
}

/// Counts of operations and of their bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Bytes of blocks that were read.
    pub read_bytes: u64,
    /// Bytes of blocks that were written, parity included.
    pub written_bytes: u64,
    pub reads: u64,
    pub writes: u64,
    /// Requests that are neither.
    pub others: u64,
}

impl Traffic {
    pub const fn add(&mut self, other: Self) {
        self.read_bytes = self.read_bytes.saturating_add(other.read_bytes);
        self.written_bytes = self.written_bytes.saturating_add(other.written_bytes);
        self.reads = self.reads.saturating_add(other.reads);
        self.writes = self.writes.saturating_add(other.writes);
        self.others = self.others.saturating_add(other.others);
    }

    /// Scales the counts of `elapsed_ms` to those of a minute.
    pub fn per_minute(self, elapsed_ms: u64) -> Self {
        let scale = |count| per_minute(count, elapsed_ms);
        Self {
            read_bytes: scale(self.read_bytes),
            written_bytes: scale(self.written_bytes),
            reads: scale(self.reads),
            writes: scale(self.writes),
            others: scale(self.others),
        }
    }

    pub const fn requests(self) -> u64 {
        let blocks = self.reads.saturating_add(self.writes);
        blocks.saturating_add(self.others)
    }

    /// Ranks clients and processes by their load. A request counts as much as 64 KiB.
    pub const fn weight(self) -> u64 {
        let bytes = self.read_bytes.saturating_add(self.written_bytes);
        bytes.saturating_add(self.requests().saturating_mul(64 << 10))
    }
}

/// Adds up the traffic of equal keys. Returns the `count` busiest ones, in that order.
pub fn rank_traffic<K: Ord>(
    all: impl IntoIterator<Item = (K, Traffic)>,
    count: usize,
) -> Vec<(K, Traffic)> {
    let mut sums = std::collections::BTreeMap::<K, Traffic>::new();
    all.into_iter()
        .for_each(|(key, traffic)| sums.entry(key).or_default().add(traffic));
    let mut ranked = Vec::from_iter(sums);
    ranked.sort_by_key(|(_, traffic)| std::cmp::Reverse(traffic.weight()));
    ranked.truncate(count);
    ranked
}

/// The busiest clients and directories of the cluster. All counts are per minute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadSources {
    /// The busiest one first.
    pub clients: Vec<(ClientName, Traffic)>,
    /// Likewise.
    pub directories: Vec<(crate::InodeId, Traffic)>,
}

/// Scales a count of `elapsed_ms` to that of a minute.
pub fn per_minute(count: u64, elapsed_ms: u64) -> u64 {
    let scaled = u128::from(count) * 60_000 / u128::from(elapsed_ms.max(1));
    u64::try_from(scaled).unwrap_or(u64::MAX)
}

/// A client as a server sees it. All processes of one user and program on one host count as one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClientName {
    pub address: String,
    /// The name that its program claims. A mount names the program that it works for.
    pub program: String,
    pub identity: Option<String>,
    /// The user that it claims to work for. `None` if it is idle, and for the sum of minor users.
    pub uid: Option<u32>,
}

/// What a process has served since its last report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActivityReport {
    /// The time that the report covers, on the monotonic clock of the process.
    pub elapsed_ms: u64,
    /// All reads and writes of blocks, and the other requests of clients.
    pub traffic: Traffic,
    /// Metadata queries of clients by [`latency_bucket`]. Empty buckets at the end are left out.
    pub queries: Vec<u64>,
    /// Metadata changes of clients, likewise.
    pub changes: Vec<u64>,
    /// The busiest clients, at most [`REPORTED_CLIENTS_MAX`].
    pub clients: Vec<(ClientName, Traffic)>,
    pub clients_total: u64,
    /// The busiest directories, at most [`REPORTED_DIRECTORIES_MAX`].
    pub directories: Vec<(crate::InodeId, Traffic)>,
}

impl ActivityReport {
    /// Returns true if all lists and texts are within their limits.
    pub fn is_within_limits(&self) -> bool {
        let fits = |(name, _): &(ClientName, Traffic)| {
            let identity = name.identity.as_ref().map_or(0, String::len);
            name.address.len().max(name.program.len()).max(identity) <= LABEL_BYTES_MAX
        };
        self.queries.len().max(self.changes.len()) <= LATENCY_BUCKETS
            && self.clients.len() <= REPORTED_CLIENTS_MAX
            && self.directories.len() <= REPORTED_DIRECTORIES_MAX
            && self.clients.iter().all(fits)
    }
}

/// The bucket of a time in a histogram: its power of two, and the next two bits.
pub fn latency_bucket(micros: u32) -> usize {
    let value = micros.max(1);
    let octave = value.ilog2();
    let quarter = ((u64::from(value) << 2) >> octave) & 3;
    (octave as usize * 4 + quarter as usize).min(LATENCY_BUCKETS - 1)
}

/// The upper bound of a bucket, exclusive.
fn upper_us(bucket: usize) -> u32 {
    let (octave, quarter) = (bucket / 4, bucket as u64 % 4);
    let upper = ((5 + quarter) << octave).div_ceil(4);
    u32::try_from(upper).unwrap_or(u32::MAX)
}

impl Latency {
    /// The percentiles of a histogram. They are accurate to about a fifth.
    pub fn of_histogram(counts: &[u64; LATENCY_BUCKETS]) -> Self {
        let total: u128 = counts.iter().copied().map(u128::from).sum();
        let percentile = |hundredths: u128| {
            let rank = (total * hundredths).div_ceil(100).max(1);
            let mut seen = 0;
            let at = counts.iter().position(|count| {
                seen += u128::from(*count);
                seen >= rank
            });
            at.map_or(0, upper_us)
        };
        Self {
            count: u32::try_from(total).unwrap_or(u32::MAX),
            p50_us: percentile(50),
            p95_us: percentile(95),
            p99_us: percentile(99),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_contiguous_and_match_their_bounds() {
        let mut last = 0;
        for micros in (1..40_000_000).step_by(997) {
            let at = latency_bucket(micros);
            assert!(at >= last, "{micros}");
            last = at;
            if at < LATENCY_BUCKETS - 1 {
                let upper = upper_us(at);
                assert!(micros <= upper, "{micros} in bucket {at}");
                assert!(upper <= micros + micros / 4 + 2, "{micros}: {upper}");
            }
        }
        assert_eq!(latency_bucket(u32::MAX), LATENCY_BUCKETS - 1);
    }

    #[test]
    fn a_label_is_short_and_printable() {
        assert_eq!(to_label(" ZL2\u{1b}0ABC\n"), "ZL20ABC");
        assert_eq!(to_label(&"é".repeat(200)).len(), LABEL_BYTES_MAX);
    }
}
