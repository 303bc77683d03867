//! Messages about the replicas of Raft groups, to any process that has some. Only operators and
//! replicas may send them, except those that [record a snapshot](MetaRequest::serves_snapshots).

use serde::{Deserialize, Serialize};

use bytes::Bytes;

use crate::changed_rows::ChangedRows;
use crate::image::{PieceId, StateKey, TableDigest};
use crate::recovery::{ProcessSurvey, RecoveryStep};
use crate::registry::SpaceReport;
use crate::shard::{CaptureQuery, CaptureReply};
use crate::{GroupId, NodeId, ShardId};

/// A request about replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaRequest {
    /// Returns the status of this process's replicas. → `Replicas`
    Replicas {
        /// One group; `None` for all groups of the process.
        group: Option<GroupId>,
    },
    /// Asks the leader to transfer leadership. `Replicas` shows whether it has. → `Done`
    Transfer { group: GroupId, to: NodeId },
    /// Asks the leader for one step of a membership change. Idempotent. → `Done` or `Waits`
    Change { group: GroupId, change: MemberStep },
    /// Returns whether a replica has ever run in the process's data directory. A registry process
    /// answers even before its replica has started. → `Standing`
    Standing,
    /// Delays the changes of clients that arrive within `ms`. Zero ends this delay. The coordinator
    /// completes its running transactions meanwhile. A shard server first recalls all drafts and
    /// delegations. → `BarrierSet`
    Barrier {
        /// The pin that the caller is about to take. Barriers of several pins are independent.
        pin: u64,
        /// Milliseconds, at most [`BARRIER_MS_MAX`].
        ms: u32,
    },
    /// Pins a consistent view of each group that this process leads. The pin lasts until `Unpin`,
    /// or until it is unused for a minute. → `Pinned`
    Pin {
        /// A random id that the caller chooses.
        pin: u64,
    },
    /// Reads the next piece of a pinned state. → `Piece`
    Piece {
        pin: u64,
        group: GroupId,
        /// The last row of the piece before; `None` for the first piece.
        after: Option<StateKey>,
        /// A piece that the caller has. If the next piece equals it, the reply omits its bytes.
        known: Option<PieceId>,
    },
    /// Releases a pin. → `Done`
    Unpin { pin: u64 },
    /// Asks the leader to propose one step of restoring an empty group from a backup. Idempotent.
    /// → `Restoring`
    Restore {
        group: GroupId,
        /// The id of the restore, which is the same for all groups.
        restore: u64,
        step: RestoreStep,
    },
    /// Asks the leader to make all replicas hash their state at the same log index. → `Done`
    Digest {
        group: GroupId,
        /// A random id that the caller chooses.
        id: u64,
    },
    /// Returns the digest of this process's replica, or `None` if it is not ready. → `Digest`
    DigestOf { group: GroupId, id: u64 },
    /// Returns the free space on the metadata disk. → `Space`
    Space,
    /// A step of a recovery from the loss of a quorum.
    Recovery(RecoveryStep),
    /// Reads the pinned state of a shard for a snapshot. → `Captured`
    Capture {
        pin: u64,
        shard: ShardId,
        query: CaptureQuery,
    },
    /// Makes a shard server or coordinator fetch the cluster map and the settings now. → `Done`
    Refresh,
    /// From now on, notes which rows change in the groups that this process leads. It needs
    /// [`TRACKED_CHANGES`](crate::TRACKED_CHANGES). Idempotent. → `Done`
    TrackChanges {
        /// A random id that the caller chooses.
        mark: u64,
    },
    /// Returns the rows of this replica that have changed since a mark. → `Changed`
    ChangesSince { mark: u64, group: GroupId },
}

impl MetaRequest {
    /// Returns true if a client needs the request to record a snapshot. All peers may send these,
    /// except restricted clients.
    pub const fn serves_snapshots(&self) -> bool {
        matches!(
            self,
            Self::Barrier { .. } | Self::Pin { .. } | Self::Capture { .. } | Self::Unpin { .. }
        )
    }
}

/// A barrier of this many milliseconds only rehearses a cut: the server recalls drafts and
/// delegations, but delays no writer.
pub const REHEARSAL_MS: u32 = 1;

/// Longest time for which changes may be held, in milliseconds.
pub const BARRIER_MS_MAX: u32 = 30_000;

/// A step of restoring an empty group from a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreStep {
    /// Returns the progress, and changes nothing.
    Look,
    /// Starts or restarts the restore. The group serves no requests until `End`.
    Begin,
    /// The next part of its state.
    Part {
        /// Counts parts from zero.
        sequence: u32,
        /// Rows, see [`crate::image`].
        chunk: Bytes,
    },
    /// Completes the restore. The group serves requests again.
    End { parts: u32 },
}

/// The progress of a group's restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreState {
    /// No restore has started, and the group is empty.
    Empty,
    /// No restore has started, and the group contains data.
    InUse,
    Under {
        restore: u64,
        /// The part that comes next.
        next: u32,
    },
    Done {
        restore: u64,
    },
    /// This version cannot read the part. The state is unchanged.
    Unreadable,
}

/// A group whose state is pinned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinnedGroup {
    pub group: GroupId,
    /// Term of the last applied entry.
    pub term: u64,
    pub index: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatePiece {
    pub id: PieceId,
    /// Its bytes, a chunk as in [`crate::image`]; `None` if they are known.
    pub bytes: Option<Bytes>,
    /// Its last row, if there are more after it.
    pub next: Option<StateKey>,
}

/// The hashes of one replica's tables.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// The log index at which the state was hashed.
    pub index: u64,
    /// Tables with rows, in order.
    pub tables: Vec<TableDigest>,
}

/// Whether a replica has ever run in a process's data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Standing {
    /// No replica has ever started in its directory.
    New {
        /// The random number of the directory.
        incarnation: u64,
    },
    /// A replica has run, so it may have voted or acknowledged entries.
    Started {
        /// The incarnations of the group's founders. Empty if the process joined later.
        founders: Vec<u64>,
    },
}

/// One step of a change of the members of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberStep {
    /// Adds a learner: a process that receives the log and does not vote.
    AddLearner(NodeId),
    /// Promotes a learner that has caught up, and optionally removes another voter.
    Promote {
        add: NodeId,
        /// The voter that it replaces, if any.
        remove: Option<NodeId>,
    },
    Remove(NodeId),
    /// Finishes a change that was interrupted.
    Settle,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaInfo {
    pub group: GroupId,
    pub term: u64,
    pub leader: Option<NodeId>,
    /// Index of the last log entry.
    pub last_log: u64,
    /// Index of the last applied entry.
    pub applied: u64,
    /// Log index of the current membership.
    pub version: u64,
    /// The voters, ascending. During joint consensus, those of both configurations.
    pub voters: Vec<NodeId>,
    /// Whether the group is in joint consensus.
    pub changing: bool,
    /// The learners, ascending.
    pub learners: Vec<NodeId>,
    /// The replication progress of each member, if this replica leads.
    pub progress: Vec<ReplicaProgress>,
}

/// The replication progress of a member, as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaProgress {
    pub node: NodeId,
    /// Index of the last entry it is known to have.
    pub matched: Option<u64>,
    /// Milliseconds since it answered.
    pub heard_ms: Option<u64>,
}

/// Answers about replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MetaReply {
    Done,
    /// In order of their groups.
    Replicas(Vec<ReplicaInfo>),
    /// The step is not possible yet. Retry later.
    Waits(Wait),
    /// Whether a replica has ever run in the data directory.
    Standing(Standing),
    /// The pinned groups, in order.
    Pinned(Vec<PinnedGroup>),
    Piece(StatePiece),
    /// The progress of a group's restore.
    Restoring(RestoreState),
    /// The digest; `None` if it is not ready.
    Digest(Option<StateDigest>),
    /// The free space on the metadata disk.
    Space(SpaceReport),
    /// The replicas that a process can contribute to a recovery.
    Survey(ProcessSurvey),
    /// The shards that the process leads while it delays changes, each with its term.
    BarrierSet(Vec<(GroupId, u64)>),
    /// What a pinned state has.
    Captured(CaptureReply),
    /// The changed rows; `None` if the replica does not know the mark, or no longer.
    Changed(Option<ChangedRows>),
}

/// Why a step has to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Wait {
    /// Another change of this group is under way.
    #[error("another membership change is in progress")]
    Busy,
    /// A learner is not up to date yet.
    #[error("{0} is catching up")]
    Behind(NodeId),
    #[error("{0} is not a member yet")]
    NotMember(NodeId),
    /// The new set of voters would have no reachable quorum.
    #[error("too few members of the group are reachable for a quorum")]
    NoMajority,
    /// There would be too many members.
    #[error("the group already has the maximum number of members")]
    TooMany,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMembers {
    pub group: GroupId,
    /// Log index of this membership. A larger one is newer.
    pub version: u64,
    /// The voters, ascending.
    pub voters: Vec<NodeId>,
}
