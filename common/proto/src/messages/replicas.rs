//! What a process with Raft replicas reports about them to the registry.

use serde::{Deserialize, Serialize};

use crate::{GroupId, NodeId};

pub const TROUBLES_MAX: usize = 4096;

/// The write position of a process's log store. A store that does not contain an earlier position
/// of its own was reset to a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorePosition {
    /// The random number of the run of batches that contains the batch.
    pub run: u64,
    pub batch: u64,
}

/// What is wrong with a replica. The worst kind comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TroubleKind {
    /// It has acknowledged entries that its group has lost. It keeps them and takes no part.
    Forked,
    /// It leads, and its group makes no progress.
    Stalled,
    /// Its state differs from that of other replicas.
    Differs,
    /// It is far behind its leader, or does not answer it.
    Lags,
    /// It has failed to deliver a digest in several comparisons.
    Unverified,
}

/// A replica that needs attention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReplicaTrouble {
    pub group: GroupId,
    pub node: NodeId,
    pub kind: TroubleKind,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    /// The position of its log store. `None` leaves the known position as it is.
    pub position: Option<StorePosition>,
    /// Troubles of its own replicas and of the groups that it leads; at most [`TROUBLES_MAX`].
    pub troubles: Vec<ReplicaTrouble>,
    /// The groups that it leads and has found equal in its last comparison.
    pub equal: Vec<GroupId>,
}
