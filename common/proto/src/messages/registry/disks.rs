//! Requests about disks: keys, states, latencies and damage.

use serde::{Deserialize, Serialize};

use super::TypedRequest;
use crate::location::DiskReview;
use crate::{DiskId, DiskKey, DiskState, FailureDomainId, NodeId, StorageClass};

/// Returns the keys of disks. Unknown disks are omitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetKeys {
    /// At most [`NAMED_ENTRIES_MAX`](crate::NAMED_ENTRIES_MAX).
    pub disks: Vec<DiskId>,
}

impl TypedRequest for GetKeys {
    type Reply = Vec<(DiskId, DiskKey)>;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetDiskState {
    pub disk_id: DiskId,
    pub state: DiskState,
}

impl TypedRequest for SetDiskState {
    type Reply = ();
}

/// Returns the condition of at most [`PAGE_DISKS_MAX`](crate::PAGE_DISKS_MAX) disks, ordered by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListDisks {
    /// The last disk of the previous page.
    pub after: Option<DiskId>,
}

impl TypedRequest for ListDisks {
    type Reply = Vec<DiskCondition>;
}

/// Returns the first disks under review, ordered by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListReviews;

impl TypedRequest for ListReviews {
    type Reply = Vec<DiskReview>;
}

/// The recent latencies of the disks of a process. The leader replicates them in batches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessLatencies {
    pub node: NodeId,
    pub disks: Vec<DiskLatencies>,
}

/// Reports that a block server knows of damaged blocks. The leader remembers it for a few seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportDamage(pub NodeId);

impl TypedRequest for ReportDamage {
    type Reply = ();
}

/// Returns the block servers that have recently sent [`ReportDamage`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListDamageReporters;

impl TypedRequest for ListDamageReporters {
    type Reply = Vec<NodeId>;
}

/// A disk as its process knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskRegistration {
    /// Its name, from its label.
    pub disk_id: DiskId,
    pub key: DiskKey,
    pub domain: FailureDomainId,
    pub class: StorageClass,
}

/// The space and errors of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskFigures {
    pub disk_id: DiskId,
    /// Bytes of the disk.
    pub capacity_bytes: u64,
    /// Bytes that can still be written, the reserve excluded.
    pub available_bytes: u64,
    /// Bytes of blocks.
    pub used_bytes: u64,
    pub blocks: u64,
    /// I/O errors since the process started.
    pub io_errors: u64,
    /// Whether it refuses writes because of them.
    pub fenced: bool,
}

/// The latency of one kind of operation on a disk, over about the last minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    pub count: u32,
    /// The median, in microseconds.
    pub p50_us: u32,
    /// The 95th percentile, in microseconds.
    pub p95_us: u32,
    /// The 99th percentile, in microseconds.
    pub p99_us: u32,
}

/// The recent service times of a disk, without queueing and network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskLatencies {
    pub disk_id: DiskId,
    pub reads: Latency,
    /// Writes and erasures, with their fsync.
    pub writes: Latency,
}

/// Why a disk is in its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateReason {
    /// The operator has set the state.
    ByHand,
    /// No heartbeat reports the disk.
    Silent,
    /// It reports I/O errors.
    Errors,
    /// Its latency is many times that of comparable disks.
    Slow,
}

/// The latencies and errors of a disk, which the cluster map omits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCondition {
    pub latencies: DiskLatencies,
    /// I/O errors since its process started.
    pub io_errors: u64,
    /// Why it is not `active`; `None` if it is.
    pub reason: Option<StateReason>,
}
