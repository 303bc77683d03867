//! Commands in the Raft log of a shard.

use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{AdvanceTime, ShardChange};
use eggs_proto::{
    BlockFacts, BlockId, Cookie, DiskId, FeatureLevel, InvalidArgument, Refusal, StorageClass,
    variants,
};
use serde::{Deserialize, Serialize};

/// A change and what the leader decided about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardCommand {
    pub change: ShardChange,
    /// The role of the sender. Some changes are for servers only.
    pub origin: PeerRole,
    pub decision: LeaderDecision,
}

impl ShardCommand {
    /// A refusal by the leader. It leaves out the original change, which could be large.
    pub const fn refused(refusal: Refusal) -> Self {
        Self {
            change: ShardChange::AdvanceTime(AdvanceTime),
            origin: PeerRole::Server,
            decision: LeaderDecision::Refused(refusal),
        }
    }

    /// A change that the leader makes by itself, and that needs no decision.
    pub const fn plain(change: ShardChange) -> Self {
        Self {
            change,
            origin: PeerRole::Server,
            decision: LeaderDecision::Nothing,
        }
    }

    /// Returns true if the leader's cluster map had too few disks for the change. A newer map may
    /// have enough.
    pub const fn is_short_of_space(&self) -> bool {
        matches!(
            self.decision,
            LeaderDecision::Refused(Refusal::NoSpace { .. } | Refusal::UnsafePlacement)
        )
    }
}

/// What only the leader can decide. The position of a variant is its number in the log: append
/// only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaderDecision {
    /// The change needs no decision.
    Nothing,
    /// The leader refuses the change. The refusal goes through the log, so that a retry of an
    /// accepted change still gets the first reply.
    Refused(Refusal),
    Cookie(Cookie),
    /// Disks for a new extent.
    Placed(ChosenDisks),
    Replaced(ReplacementDisks),
    /// The checked proofs, one per block of the extent. Empty if the leader knew no such extent.
    Proved(Vec<CheckedProof>),
    /// The blocks whose erasure is proved.
    Erased(Vec<BlockFacts>),
    /// Decisions for a new file with its first extent.
    Started(FirstDisks),
    /// [`LeaderDecision::Proved`] for several extents, in the order of the request.
    ProvedAll(Vec<Vec<CheckedProof>>),
    Repair(RepairDisks),
    /// One decision for each change of a batch.
    Each(Vec<LeaderDecision>),
    /// Another decision, for a change on behalf of the client that has acquired its directory.
    ForHolder(u64, Box<LeaderDecision>),
    /// Decisions for a change of content.
    Commit(CommitDecision),
    /// Another decision, and the feature level by which the replicas apply the change. Without
    /// this, they apply it as 0.3.0 does.
    AtLevel(FeatureLevel, Box<LeaderDecision>),
    /// Another decision, and a row in a table that older programs do not know.
    #[cfg(feature = "next-level")]
    Marked(Box<LeaderDecision>),
}

// An operation names the type of its decision. Only a forged command has one of another type.
variants! {
    LeaderDecision, InvalidArgument = InvalidArgument::Encoding;
    Nothing
    Cookie(Cookie)
    Placed(ChosenDisks)
    Replaced(ReplacementDisks)
    Proved(Vec<CheckedProof>)
    Erased(Vec<BlockFacts>)
    Started(FirstDisks)
    Repair(RepairDisks)
    Each(Vec<LeaderDecision>)
    Commit(CommitDecision)
}

/// Only a published file with proofs needs a decision.
impl From<Option<Vec<Vec<CheckedProof>>>> for LeaderDecision {
    fn from(proved: Option<Vec<Vec<CheckedProof>>>) -> Self {
        proved.map_or(Self::Nothing, Self::ProvedAll)
    }
}

impl TryFrom<LeaderDecision> for Option<Vec<Vec<CheckedProof>>> {
    type Error = InvalidArgument;

    fn try_from(decision: LeaderDecision) -> Result<Self, InvalidArgument> {
        match decision {
            LeaderDecision::Nothing => Ok(None),
            LeaderDecision::ProvedAll(proved) => Ok(Some(proved)),
            _other => Err(InvalidArgument::Encoding),
        }
    }
}

/// What the leader knows about a change of content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitDecision {
    /// As in [`LeaderDecision::ProvedAll`]; `None` for inline content.
    pub proved: Option<Vec<Vec<CheckedProof>>>,
    /// See [`PrepareContext::cut_epoch`](crate::PrepareContext::cut_epoch).
    pub cut_epoch: u64,
}

/// The disks for the blocks of a new extent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChosenDisks {
    /// The storage class of the disks. It differs from the requested class if that has too few
    /// failure domains.
    pub class: StorageClass,
    /// One per block; `None` where no failure domain was left.
    pub disks: Vec<Option<DiskId>>,
    /// For `AddExtent::certify`: see [`LeaderDecision::Proved`].
    pub certified: Option<Vec<CheckedProof>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplacementDisks {
    /// The blocks of the extent when the leader chose. If they differ on apply, the change is
    /// refused.
    pub seen: Vec<BlockId>,
    /// One per requested index; `None` where no failure domain was left.
    pub disks: Vec<Option<DiskId>>,
}

/// The disks for the first extent of a new file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstDisks {
    /// A fresh cookie for the file.
    pub cookie: Cookie,
    /// As in [`ChosenDisks`].
    pub class: StorageClass,
    /// As in [`ChosenDisks`].
    pub disks: Vec<Option<DiskId>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairDisks {
    /// A fresh cookie for the transient file that holds the new blocks.
    pub cookie: Cookie,
    /// One per requested index; `None` where no failure domain was left.
    pub disks: Vec<Option<DiskId>>,
}

/// The leader's verdict on the proof of one block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckedProof {
    /// The block as the leader knew it.
    pub facts: BlockFacts,
    /// Whether the proof shows that the block is written.
    pub verdict: ProofVerdict,
}

/// The result of checking a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProofVerdict {
    /// The request has no proof for this block.
    Absent,
    /// The proof matches the block.
    Genuine,
    /// The proof does not match the block.
    Forged,
    /// The leader does not know the key of the disk (yet).
    NoKey,
}
