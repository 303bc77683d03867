//! Messages of a metadata shard.

mod attributes;
mod change;
mod collect;
mod commit;
mod draft;
mod footprint;
mod heal;
mod lease;
mod loan;
mod lock;
mod names;
mod place;
mod query;
mod relink;
mod reply;
mod sorted;
mod totals;
mod transaction;
mod versioning;
mod write;

use serde::{Deserialize, Serialize};

use crate::{RequestId, ShardId};

pub use attributes::{ClearPolicy, RemoveXattr, SetAttributes, SetPolicy, SetXattr};
pub use change::{ChangeRequest, ShardChange};
pub use collect::{
    AdvanceTime, BeginCollect, CollectSnapshot, DestroyTransient, DropReference, ErasedBlock,
    GarbageErased, RemoveDirectory, ScrapForeign,
};
pub use commit::{CommitContent, CommittedFile, ContentChange, DraftAccess, KeepOld, NewContent};
pub use draft::{DraftFate, DraftTerms, EndDraft, RecallId, RecallRequest, RenewDraft, SaveDraft};
pub use footprint::{ChangeFootprint, ChangeInput, Touched};
pub use heal::{
    AssignToHdd, BeginHeal, ConvertExtent, FileOwners, FileStage, FinishHeal, HealTarget,
    MarkBlocks,
};
pub use lease::{
    AllowLongLeases, Lease, LeaseDetail, LeaseRequest, LeasedFile, LeasedName, LeasedNames,
};
pub use loan::{AppliedBatch, FinishedFile, LentChange, LoanBatch, LoanStage};
pub use lock::{LockKind, LockRange, LockSpace, SetLocks};
pub use names::{
    AddName, CreateSymlink, RenameDentry, Replace, SnapshotKey, UndeleteFile, UnlinkFile,
};
pub use place::{FilePlace, HeldInode, InodeHolder};
pub use query::{DirectoryCursor, ShardQuery};
pub use relink::{DiscardUnnamed, FoundContent, RelinkExtent};
pub use reply::{
    ChangeCounts, Dentry, DirectoryInfo, GarbageBlock, JobProgress, ListEntry, LockedDentry,
    NewDentry, NewTransient, PlacedBlock, ShardReply, SharedExtents, Snapshot, StartedFile,
    TransientInfo, Usage,
};
pub use sorted::{NameScope, SortedEntry, SortedListing, SortedPage};
pub use totals::{
    ReferenceReport, ReportReferences, ReportTrees, SettleReferences, SettleTrees, WatchFiles,
};
pub use transaction::{
    AbandonDirectory, AbandonedStep, AddReference, CreateDirectory, DetachDirectory,
    DirectoryOutcome, LinkDirectory, LockDentry, LockPurpose, LockVersion, ReleaseAction,
    ReleaseDentry, RestoreDentry, ReviveDirectory, SettleAbandoned, SettleDirectory,
};
pub use versioning::{DiscardVersion, MarkDeleted, MarkerKind, SnapshotKind};
pub use write::{
    AddExtent, AddHole, AddInline, CertifyExtent, CreateFile, CreateTransient, CreateWithExtent,
    ExtentProofs, GrantedExtent, KeepAlive, LastContent, NewExtent, Publish, PublishTarget,
    ReplaceBlocks, ReserveFiles, ReserveName, ScrapTransient, ShareExtents,
};

/// A request and the shard it is for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardCall {
    /// A process that does not host it answers `NotHosted`.
    pub shard: ShardId,
    /// What is asked.
    pub request: ShardRequest,
}

/// Asks or changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant)] // lives only between the socket and the machine
pub enum ShardRequest {
    /// Linearizable read.
    Query(ShardQuery),
    /// Replicated change; a retry carries the same id.
    Change {
        /// Names the change.
        id: RequestId,
        /// The change.
        change: ShardChange,
    },
    /// Linearizable read that any replica may answer: a follower asks the leader how far it has to
    /// be. Audits are answered by the leader all the same.
    QueryAny(ShardQuery),
    /// Servers only: a change that a client asked the CDC for.
    ChangeFor {
        /// The client, as in the ids of its changes.
        client: u64,
        /// Names the change.
        id: RequestId,
        /// The change.
        change: ShardChange,
    },
    /// Asks for a lease of a directory. → `Leased`
    Lease(LeaseRequest),
    /// Waits until another client meets a draft or loan of the sender. → `Recall`
    AwaitRecall(RecallRequest),
    /// `Query` about a file, by a restricted client that says where the file is.
    QueryPlaced {
        /// Where it is.
        place: FilePlace,
        /// The read.
        query: ShardQuery,
    },
    /// `Change` of a file, by a restricted client that says where the file is.
    ChangePlaced {
        /// Where it is.
        place: FilePlace,
        /// Names the change.
        id: RequestId,
        /// The change.
        change: ShardChange,
    },
    /// `Query` by the holder of a loan, which does not recall that loan.
    QueryLent {
        /// The holder.
        holder: u64,
        /// The read.
        query: ShardQuery,
    },
}
