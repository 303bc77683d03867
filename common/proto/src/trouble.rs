//! Faults that heartbeats do not show: paths that fail, disks that stall, and repair that waits.
//!
//! The process that meets a fault reports it to each replica of the registry, and repeats that
//! while the fault lasts. The replicas keep these reports in memory (ADR 125).

use serde::{Deserialize, Serialize};

use crate::registry::TypedRequest;
use crate::{DiskId, NodeId};

/// Most troubles in one report, and of one witness.
pub const REPORTED_TROUBLES_MAX: usize = 32;
/// Time between two reports of a witness, in milliseconds.
pub const TROUBLE_REPORT_MS: u64 = 2_000;

/// A fault that a process or a client meets. Append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Trouble {
    /// The way from the witness to a process fails.
    Path { to: NodeId, fault: PathFault },
    /// Small synced writes to a disk of the witness take seconds, or do not end.
    DiskStalls(DiskId),
    /// The same for the disk on which the witness keeps metadata.
    MetadataDiskStalls,
    /// The witness is a collector that does not repair lost blocks.
    RepairWaits(RepairWait),
    /// The witness was started with a disk that it has never served, and has not opened that disk.
    NewDiskLeftOut,
}

/// How a path fails. Append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PathFault {
    /// No connection comes about, although nothing says that the process has ended.
    Cut,
    /// Only connections with small packets work.
    LosesLargePackets,
    /// Bytes arrive much more slowly than from other hosts. From the registry this is a
    /// measurement, and from all others a suspicion.
    Slow,
    /// The host accepts connections, but the process does not answer.
    Hangs,
    /// The process answers, but its heartbeats do not arrive.
    Unheard,
}

/// Why a collector does not repair. Append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RepairWait {
    /// So many failure domains are silent that the network is the likelier cause.
    TooManySilent,
    /// Each failure domain that could take a block has one of the same extent.
    NoDomain,
    /// The disks of the failure domains that could take a block are full.
    NoSpace,
    /// Too few other blocks of an extent can be read.
    NoSources,
}

/// The host of a client, or a process, that has reported a trouble. The registry names it by its
/// connection, so a client cannot pose as several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Witness {
    Process(NodeId),
    Client(std::net::IpAddr),
}

/// Reports the current troubles of the sender to the replica that receives it. It needs no leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportTroubles {
    pub troubles: Vec<Trouble>,
    /// A replica passes on the report of this witness, which cannot reach the receiver. The
    /// registry ignores this field from all other senders.
    pub witness: Option<Witness>,
}

impl TypedRequest for ReportTroubles {
    type Reply = ();
}
