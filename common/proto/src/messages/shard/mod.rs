//! Messages of a metadata shard.

mod attributes;
mod change;
mod collect;
mod commit;
mod delegation;
mod draft;
mod flash_queue;
mod footprint;
mod lease;
mod local;
mod lock;
mod names;
mod place;
mod query;
mod relink;
mod repair;
mod reply;
mod snapshot;
mod sorted;
mod totals;
mod transaction;
mod uses;
mod versioning;
mod write;

use serde::{Deserialize, Serialize};

use crate::{InodeId, RequestId, ShardId};

pub use attributes::{ClearPolicy, RemoveXattr, SetAttributes, SetPolicy, SetXattr};
pub use change::{ChangeRequest, ShardChange};
pub use collect::{
    AbortForeign, AdvanceTime, BeginCollect, CollectVersion, DestroyTransient, DropReference,
    ErasedBlock, GarbageErased, QueueVersions, RemoveDirectory, VersionQueue,
};
pub use commit::{
    CommitContent, CommittedFile, ContentChange, DraftAccess, KeepOld, NewContent, PageEdit,
    ShownName,
};
pub use delegation::{
    DelegateDirectories, DelegatedAction, DelegatedChange, DelegatedDirectory, DelegationBatch,
    DelegationStage, FinishedFile,
};
pub use draft::{
    DraftEnding, DraftTerms, EndDraft, Recall, RecallId, RecallRequest, RenewDraft, SaveDraft,
};
pub use flash_queue::{
    FILLED_FILES_MAX, FillFlashQueues, FlashQueuePage, QueueSelection, QueuedFile,
    SETTLED_ROWS_MAX, SettleFlashQueues,
};
pub use footprint::{Alteration, ChangeFootprint, ChangeInput, Touched};
pub use lease::{
    AllowLongLeases, HashRange, Lease, LeaseDetail, LeaseRequest, LeasedFile, LeasedName,
    LeasedNames,
};
pub use local::{MakeSubdirectory, MoveFile, RemoveSubdirectory};
pub use lock::{LockKind, LockRange, LockSpace, SetLocks};
pub use names::{
    CreateSymlink, HardLink, RenameDentry, Replace, UndeleteFile, UnlinkFile, VersionKey,
};
pub use place::{FilePlace, HeldInode, InodeOwner};
pub use query::*;
pub use relink::{DiscardUnnamed, FoundContent, RelinkExtent};
pub use repair::{
    AssignToHdd, BeginRepair, ContentPart, ConvertExtent, FileOwners, FileStage, FinishRepair,
    MarkBlocks, RepairTarget,
};
pub use reply::{
    ChangeCounts, Dentry, DirectoryInfo, ExtentPage, GarbageBlock, GarbagePage, InodePage,
    JobProgress, ListEntry, ListingPage, LockedDentry, NewDentry, NewTransient, OldVersion,
    PlacedBlock, ShardReply, SharedExtents, StartedFile, SymlinkTarget, TransientInfo,
    TransientPage, Usage, VersionPage, WalkedPath, XattrValue,
};
pub use snapshot::{
    BeginSnapshot, CaptureQuery, CaptureReply, CapturedInode, ComparedNames, DirectoryDifferences,
    DirtyPage, DirtyRows, EntryDetails, EntryTarget, FreezeAndClean, FreezeInodes, FrozenEntry,
    FrozenInode, FrozenPage, FrozenSelection, HeldSpacePage, HoldingFile, InheritedMember,
    InodeImage, NameDifference, RecordEntries, RecordedEntry, ReleaseSnapshot, ScheduleSnapshots,
    ScheduleThinned, SnapshotUpdate, StoreDigests, UpdateSnapshot,
};
pub use sorted::{NameScope, SortedEntry, SortedListing, SortedPage};
pub use totals::{
    ReferenceReport, ReportReferences, ReportTrees, SettleReferences, SettleTrees, WatchFiles,
};
pub use transaction::{
    AbandonDirectory, AbandonedStep, AddReference, Ancestors, AttachDirectory, CreateDirectory,
    DetachDirectory, DirectoryOutcome, DraftSuccessor, LockDentry, LockPurpose, LockVersion,
    ReleaseAction, ReleaseDentry, RestoreDentry, ReviveDirectory, SettleAbandoned, SettleDirectory,
    TraceAncestors,
};
pub use uses::{
    ExpireFile, LoggedReads, ReadLogRequest, RecordUses, UseEvent, UseRecords, UseTracking,
};
pub use versioning::{DiscardVersion, MarkDeleted, MarkerKind, VersionKind};
pub use write::{
    AbortTransient, AddExtent, AddHole, AddInline, CertifyExtent, CreateFile, CreateTransient,
    CreateWithExtent, ExtentProofs, KeepAlive, LastContent, NewExtent, PreallocateExtents,
    PreallocatedExtent, Publish, PublishTarget, ReplaceBlocks, ReserveFiles, ReserveName,
    RestartExtent, ShareExtents,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardCall {
    /// A process that does not host it answers `NotHosted`.
    pub shard: ShardId,
    pub request: ShardRequest,
}

/// A request to a shard. The query or change comes last, so a client can encode it once for all
/// attempts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::large_enum_variant)] // lives only between the socket and the machine
pub enum ShardRequest {
    /// A linearizable read.
    Query {
        route: QueryRoute,
        /// Where the file is, for the access check of a restricted client.
        place: Option<FilePlace>,
        query: ShardQuery,
    },
    /// A replicated change.
    Change {
        /// A retry carries the same id, and gets the first reply.
        id: RequestId,
        /// Servers only: the client for which the CDC sends this step of a transaction.
        client: Option<u64>,
        /// Where the file is, for the access check of a restricted client.
        place: Option<FilePlace>,
        /// Whether it may wait for other changes.
        urgency: Urgency,
        change: ShardChange,
    },
    /// Asks for a lease of a directory. → `Leased`
    Lease(LeaseRequest),
    /// Waits until another client needs a draft or delegation of the sender. → `Recall`
    AwaitRecall(RecallRequest),
    /// The quotas that limit a directory. The server gathers them from other shards. → `Quotas`
    Quotas(InodeId),
    /// Asks for up to [`LEASES_MAX`](crate::LEASES_MAX) leases. Not for restricted clients.
    /// → `ManyLeased`
    Leases(Vec<LeaseRequest>),
    /// Asks the leader which of the shards that its process leads are quiesced. Not for restricted
    /// clients. → `Quiet`
    QuietShards,
    /// Tells or asks a server of the reads that no commit has recorded.
    ReadLog(ReadLogRequest),
}

/// A shard whose leader has had no change for a while (`docs/design/performance.md`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuietShard {
    pub shard: ShardId,
    /// The index of its last entry. An election adds an entry, too.
    pub applied: u64,
}

/// When the leader writes a change into its log (`docs/design/performance.md`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Urgency {
    /// A program waits for it.
    Immediate,
    /// It shares the entry of the next change, or gets its own after
    /// [`DEFERRAL_MS`](crate::DEFERRAL_MS). An immediate retry ends that wait.
    Deferred,
}

/// Which replica answers a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum QueryRoute {
    Leader,
    /// Any replica. A follower first asks the leader for a read index. Only the leader answers the
    /// queries of fsck.
    AnyReplica,
    /// The leader, without recalling the delegation that this client holds.
    DelegationHolder(u64),
    /// The leader, without any recall. A client needs this while recalls wait for it.
    Unrecalled,
}

impl ShardRequest {
    /// A query without a place.
    pub const fn query(route: QueryRoute, query: ShardQuery) -> Self {
        Self::Query {
            route,
            place: None,
            query,
        }
    }

    /// The sender's own change, without a place.
    pub const fn change(id: RequestId, change: ShardChange) -> Self {
        Self::Change {
            id,
            client: None,
            place: None,
            urgency: Urgency::Immediate,
            change,
        }
    }
}
