//! Requests by which a process gets its name, joins the cluster and leaves it.

use serde::{Deserialize, Serialize};

use super::disks::{DiskFigures, DiskRegistration};
use super::{DiskLatencies, TypedRequest};
use crate::activity::{ActivityReport, ProcessDescription};
use crate::upgrade::{Admission, ProgramVersion};
use crate::{Checksum, Epoch, GroupId, NodeId, Time};

/// Reports the version of a process before it registers. The reply says whether it may run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportProgram {
    pub node: NodeId,
    /// Its version and feature levels.
    pub program: ProgramVersion,
}

impl TypedRequest for ReportProgram {
    type Reply = Admission;
}

/// Registers a process that has started or changed its address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterNode {
    pub node: NodeId,
    /// IP address and port at which it serves.
    pub address: String,
    /// Groups that it replicates, with all their members.
    pub groups: Vec<(GroupId, Vec<NodeId>)>,
    pub disks: Vec<DiskRegistration>,
}

impl TypedRequest for RegisterNode {
    type Reply = ();
}

/// Reports where a process runs. Refused with `NotFound` until the process has registered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribeNode {
    pub node: NodeId,
    /// Its host and its drives.
    pub description: ProcessDescription,
}

impl TypedRequest for DescribeNode {
    type Reply = ();
}

/// Reports where a process serves its metrics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportMetricsAddress {
    pub node: NodeId,
    /// IP address and port; `None` if it serves no metrics.
    pub address: Option<String>,
}

impl TypedRequest for ReportMetricsAddress {
    type Reply = ();
}

/// Reports that a process is alive, and what has changed (`docs/design/performance.md`). Refused
/// with `NotFound` if the process has to register again, and with `Changed` if the leader lacks the
/// version `since`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heartbeat {
    /// With `since`, this has no groups, and only the disks whose figures have changed.
    pub report: ProcessReport,
    /// Identifies the whole report. Each run of a process counts from a random number.
    pub version: u64,
    /// The last version that the leader has accepted, unless the report is whole.
    pub since: Option<u64>,
    /// Recent latencies of the disks. Most heartbeats have none.
    pub latencies: Vec<DiskLatencies>,
    /// Recent load, which the leader sums in memory. Most heartbeats have none.
    pub activity: Option<Box<ActivityReport>>,
    /// Only from a process of the registry: its wall clock, and the checksum of its authority and
    /// revocations. If they differ from the leader's own, the leader asks the replicas.
    pub clock_and_trust: Option<(Time, Checksum)>,
}

impl TypedRequest for Heartbeat {
    type Reply = Option<HeartbeatAck>;
}

impl From<ProcessReport> for Heartbeat {
    fn from(report: ProcessReport) -> Self {
        Self {
            report,
            version: 0,
            since: None,
            latencies: Vec::new(),
            activity: None,
            clock_and_trust: None,
        }
    }
}

/// What a process leads, and the condition of its disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessReport {
    pub node: NodeId,
    pub leads: Vec<GroupId>,
    /// Space and errors of its disks.
    pub disks: Vec<DiskFigures>,
}

impl ProcessReport {
    /// Returns true if both reports have the same groups and disks, in the same order.
    pub fn has_same_parts(&self, other: &Self) -> bool {
        let id = |disk: &DiskFigures| disk.disk_id;
        self.leads == other.leads && self.disks.iter().map(id).eq(other.disks.iter().map(id))
    }
}

/// Saves the sender of a heartbeat from polling for the map, the date and the authority. The leader
/// omits it while it cannot confirm its leadership or the date.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatAck {
    /// The current epoch of the cluster map.
    pub epoch: Epoch,
    /// The current version of its fill levels.
    pub fill_epoch: Epoch,
    pub date: Time,
    /// The checksum of the authority and the revocations.
    pub trust: Checksum,
}

/// Binds the name of a metadata process to one data directory, permanently. Idempotent. Refused
/// with `Exists` if another directory has the name, or if the process has retired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimName {
    pub node: NodeId,
    /// The random number that identifies its data directory.
    pub incarnation: u64,
}

impl TypedRequest for ClaimName {
    type Reply = ();
}

/// Repeats a claim that a registry accepted earlier. Refused with `NotFound` if this registry does
/// not know the process: it is a different registry, or it has lost its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmName(pub ClaimName);

impl TypedRequest for ConfirmName {
    type Reply = ();
}

/// Requests a new name for a metadata process whose data directory is lost or damaged. The old name
/// is never used again. Idempotent. Refused with `NotFound` if the old name was never claimed, and
/// with `Exists` if the operator has replaced the process or `was` is not its last directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameSuccessor {
    /// The process, or any of its predecessors.
    pub node: NodeId,
    /// The incarnation of the damaged directory; `None` if the directory is missing.
    pub was: Option<u64>,
    /// The incarnation of the new directory.
    pub incarnation: u64,
}

impl TypedRequest for NameSuccessor {
    type Reply = Succession;
}

/// Removes a process from the map, and blocks its name permanently. Idempotent. Refused with
/// `NotEmpty` while the process is a voter of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetireNode {
    pub node: NodeId,
}

impl TypedRequest for RetireNode {
    type Reply = ();
}

/// The reply to [`NameSuccessor`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Succession {
    /// The registry has accepted the process.
    Named {
        node: NodeId,
        /// The predecessors that it replaces in their groups, and that then retire. Ascending.
        places: Vec<NodeId>,
    },
    /// The process has to retry later. The state is unchanged.
    Waits(SuccessionWait),
}

/// Why a process has to wait for its new name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum SuccessionWait {
    /// A process still sends heartbeats under the old name.
    #[error("{0} has sent a heartbeat recently, so it may still be running")]
    Heard(NodeId),
    /// The other live replicas of a group are not a quorum.
    #[error("the other replicas of {0} do not form a live quorum")]
    NoMajority(GroupId),
    #[error("{0} is being rebuilt, and one replica of a group is rebuilt at a time")]
    Rebuilding(NodeId),
    /// The process was rebuilt a short time ago.
    #[error("the process was rebuilt recently; it may be rebuilt again in {ms} ms")]
    TooSoon {
        /// Milliseconds left.
        ms: u64,
    },
}
