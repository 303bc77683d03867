//! Requests about disks: keys, states, latencies and damage.

use serde::{Deserialize, Serialize};

use crate::{BlockServiceId, FailureDomainId, NodeId, ServiceKey, ServiceState, StorageClass};

/// Returns the keys of disks. Unknown disks are omitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetKeys {
    /// At most [`NAMED_ENTRIES_MAX`](crate::NAMED_ENTRIES_MAX).
    pub services: Vec<BlockServiceId>,
}

/// Sets the state of a disk for the operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetServiceState {
    /// The disk.
    pub service: BlockServiceId,
    /// Its new state.
    pub state: ServiceState,
}

/// Returns the condition of at most [`PAGE_DISKS_MAX`](crate::PAGE_DISKS_MAX) disks, ordered by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListDisks {
    /// The last disk of the previous page.
    pub after: Option<BlockServiceId>,
}

/// Returns the first disks under review, ordered by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListReviews;

/// Reports the recent latencies of the disks of a process. The leader replicates them in batches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportLatencies {
    /// The process.
    pub node: NodeId,
    /// Its disks.
    pub disks: Vec<DiskPace>,
}

/// Reports that a block server knows of damaged blocks. The leader remembers it for a few seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportDamage(pub NodeId);

/// Returns the block servers that have recently sent [`ReportDamage`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListDamageReporters;

/// A disk as its process knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceRegistration {
    /// Its name, from its label.
    pub service: BlockServiceId,
    /// Its key, from its label.
    pub key: ServiceKey,
    /// What it fails with.
    pub domain: FailureDomainId,
    /// Its class.
    pub class: StorageClass,
}

/// How a disk is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceReport {
    /// The disk.
    pub service: BlockServiceId,
    /// Bytes of the disk.
    pub capacity_bytes: u64,
    /// Bytes that can still be written, the reserve excluded.
    pub available_bytes: u64,
    /// Bytes of blocks.
    pub used_bytes: u64,
    /// Number of blocks.
    pub blocks: u64,
    /// I/O errors since the process started.
    pub io_errors: u64,
    /// Whether it refuses writes because of them.
    pub fenced: bool,
}

/// How long operations of one kind took on a disk during the last minute or so.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    /// How many there were.
    pub count: u32,
    /// Half took no longer than this, in microseconds.
    pub p50_us: u32,
    /// 95 in 100 took no longer than this, in microseconds.
    pub p95_us: u32,
    /// 99 in 100 took no longer than this, in microseconds.
    pub p99_us: u32,
}

/// How long a disk took lately, without the time in queues and on the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskPace {
    /// The disk.
    pub service: BlockServiceId,
    /// Reads.
    pub reads: Latency,
    /// Writes and erasures, with their fsync.
    pub writes: Latency,
}

/// Why a disk is in its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateReason {
    /// A person wants it so.
    ByHand,
    /// Nothing is heard of it.
    Silent,
    /// It reports I/O errors.
    Errors,
    /// It takes many times as long as its peers.
    Slow,
}

/// What the map does not say about a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCondition {
    /// The disk, and how long it took lately.
    pub pace: DiskPace,
    /// I/O errors since its process started.
    pub io_errors: u64,
    /// Why it is not `active`; `None` if it is.
    pub reason: Option<StateReason>,
}
