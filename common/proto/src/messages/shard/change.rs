//! The list of all changes of a shard. Each request is in the file of its subject.

use serde::{Deserialize, Serialize};

use super::{
    AbandonDirectory, AbortForeign, AbortTransient, AddExtent, AddHole, AddInline, AddReference,
    AdvanceTime, AllowLongLeases, Ancestors, AssignToHdd, AttachDirectory, BeginCollect,
    BeginRepair, BeginSnapshot, CertifyExtent, ClearPolicy, CollectVersion, CommitContent,
    CommittedFile, ConvertExtent, CreateDirectory, CreateFile, CreateSymlink, CreateTransient,
    CreateWithExtent, DelegateDirectories, DelegatedDirectory, DelegationBatch, DestroyTransient,
    DetachDirectory, DiscardUnnamed, DiscardVersion, DraftSuccessor, DropReference, EndDraft,
    ExpireFile, FillFlashQueues, FinishRepair, FreezeAndClean, FreezeInodes, GarbageErased,
    HardLink, JobProgress, KeepAlive, LockDentry, LockRange, LockVersion, LockedDentry,
    MakeSubdirectory, MarkBlocks, MarkDeleted, MoveFile, NewDentry, NewTransient, PlacedBlock,
    PreallocateExtents, Publish, QueueVersions, RecordEntries, RecordUses, ReleaseDentry,
    ReleaseSnapshot, RelinkExtent, RemoveDirectory, RemoveSubdirectory, RemoveXattr, RenameDentry,
    RenewDraft, ReplaceBlocks, ReportReferences, ReportTrees, ReserveFiles, ReserveName,
    RestartExtent, RestoreDentry, ReviveDirectory, SaveDraft, ScheduleSnapshots, ScheduleThinned,
    SetAttributes, SetLocks, SetPolicy, SetXattr, SettleAbandoned, SettleDirectory,
    SettleFlashQueues, SettleReferences, SettleTrees, ShardReply, ShareExtents, SharedExtents,
    StartedFile, StoreDigests, TraceAncestors, UndeleteFile, UnlinkFile, UpdateSnapshot,
    WatchFiles,
};
use crate::fsck::ShardFix;
use crate::snapshot::SnapshotInfo;
use crate::tree::TreeReport;
use crate::{Attributes, Cookie, InodeId, Time};

pub trait ChangeRequest: Into<ShardChange> {
    /// What the shard replies if it accepts the change.
    type Reply: Into<ShardReply> + TryFrom<ShardReply>;
}

/// Calls the macro `$generate` with the list of all changes: `Kind(Request) -> Reply`.
///
/// The position of a change is its number on the wire and in the log: add new ones at the end.
#[macro_export]
macro_rules! shard_changes {
    ($generate:ident) => {
        $generate! {
            CreateTransient(CreateTransient) -> NewTransient,
            AddInline(AddInline) -> (),
            AddHole(AddHole) -> (),
            AddExtent(AddExtent) -> Vec<PlacedBlock>,
            ReplaceBlocks(ReplaceBlocks) -> Vec<PlacedBlock>,
            CertifyExtent(CertifyExtent) -> (),
            Publish(Publish) -> NewDentry,
            CreateFile(CreateFile) -> NewDentry,
            Symlink(CreateSymlink) -> NewDentry,
            KeepAlive(KeepAlive) -> (),
            Abort(AbortTransient) -> (),
            Unlink(UnlinkFile) -> Time,
            HardLink(HardLink) -> NewDentry,
            Rename(RenameDentry) -> Option<NewDentry>,
            SetAttributes(SetAttributes) -> Attributes,
            SetPolicy(SetPolicy) -> (),
            ClearPolicy(ClearPolicy) -> (),
            DestroyTransient(DestroyTransient) -> JobProgress,
            CollectVersion(CollectVersion) -> (),
            BeginCollect(BeginCollect) -> (),
            AbortForeign(AbortForeign) -> (),
            RemoveDirectory(RemoveDirectory) -> (),
            GarbageErased(GarbageErased) -> (),
            CreateDirectory(CreateDirectory) -> (),
            AbandonDirectory(AbandonDirectory) -> (),
            AttachDirectory(AttachDirectory) -> NewDentry,
            LockDentry(LockDentry) -> LockedDentry,
            ReleaseDentry(ReleaseDentry) -> (),
            DetachDirectory(DetachDirectory) -> (),
            SettleDirectory(SettleDirectory) -> (),
            CreateWithExtent(CreateWithExtent) -> StartedFile,
            Undelete(UndeleteFile) -> NewDentry,
            ReviveDirectory(ReviveDirectory) -> (),
            LockVersion(LockVersion) -> LockedDentry,
            RestoreDentry(RestoreDentry) -> (),
            Reserve(ReserveFiles) -> Vec<(InodeId, Cookie)>,
            ReserveName(ReserveName) -> (),
            SetXattr(SetXattr) -> (),
            RemoveXattr(RemoveXattr) -> (),
            Fix(ShardFix) -> ShardReply,
            ReportTrees(ReportTrees) -> Vec<bool>,
            SettleTrees(SettleTrees) -> (),
            AdvanceTime(AdvanceTime) -> (),
            BeginRepair(BeginRepair) -> StartedFile,
            FinishRepair(FinishRepair) -> (),
            ShareExtents(ShareExtents) -> SharedExtents,
            AddReference(AddReference) -> (),
            DropReference(DropReference) -> (),
            ReportReferences(ReportReferences) -> (),
            SettleReferences(SettleReferences) -> (),
            AssignToHdd(AssignToHdd) -> (),
            SetLocks(SetLocks) -> Option<LockRange>,
            Commit(CommitContent) -> CommittedFile,
            SaveDraft(SaveDraft) -> Attributes,
            RenewDraft(RenewDraft) -> (),
            EndDraft(EndDraft) -> CommittedFile,
            WatchFiles(WatchFiles) -> Vec<TreeReport>,
            SettleAbandoned(SettleAbandoned) -> DraftSuccessor,
            ConvertExtent(ConvertExtent) -> (),
            MarkBlocks(MarkBlocks) -> (),
            RelinkExtent(RelinkExtent) -> (),
            DiscardUnnamed(DiscardUnnamed) -> (),
            MarkDeleted(MarkDeleted) -> NewDentry,
            DiscardVersion(DiscardVersion) -> (),
            Delegation(DelegationBatch) -> (),
            AllowLongLeases(AllowLongLeases) -> (),
            BeginSnapshot(BeginSnapshot) -> Box<SnapshotInfo>,
            UpdateSnapshot(UpdateSnapshot) -> (),
            ScheduleSnapshots(ScheduleSnapshots) -> (),
            FreezeInodes(FreezeInodes) -> Vec<InodeId>,
            RecordEntries(RecordEntries) -> (),
            StoreDigests(StoreDigests) -> (),
            ReleaseSnapshot(ReleaseSnapshot) -> JobProgress,
            MakeSubdirectory(MakeSubdirectory) -> NewDentry,
            RemoveSubdirectory(RemoveSubdirectory) -> Time,
            MoveFile(MoveFile) -> Option<NewDentry>,
            TraceAncestors(TraceAncestors) -> Ancestors,
            Delegate(DelegateDirectories) -> Vec<DelegatedDirectory>,
            Preallocate(PreallocateExtents) -> Vec<StartedFile>,
            RestartExtent(RestartExtent) -> Vec<PlacedBlock>,
            QueueVersions(QueueVersions) -> JobProgress,
            ScheduleThinned(ScheduleThinned) -> (),
            RecordUses(RecordUses) -> (),
            ExpireFile(ExpireFile) -> (),
            FreezeAndClean(FreezeAndClean) -> Vec<InodeId>,
            FillFlashQueues(FillFlashQueues) -> JobProgress,
            SettleFlashQueues(SettleFlashQueues) -> (),
        }
    };
}

macro_rules! define {
    ($($list:tt)*) => {
        request_enum! {
            ShardChange: ChangeRequest -> ShardReply;
            $($list)*
        }
    };
}

shard_changes!(define);

impl ShardChange {
    /// The extent for which this change asks for disks.
    pub const fn new_extent(&self) -> Option<&super::NewExtent> {
        match self {
            Self::AddExtent(AddExtent { extent, .. })
            | Self::Preallocate(PreallocateExtents { extent, .. })
            | Self::RestartExtent(RestartExtent { extent, .. })
            | Self::CreateWithExtent(CreateWithExtent { extent, .. }) => Some(extent),
            _without_extent => None,
        }
    }

    /// Returns true if all replicas of a cluster at this level can decode the change.
    pub fn fits_level(&self, level: crate::FeatureLevel) -> bool {
        use crate::{Policy, RECALLED_LOCKS, SHARED_DOMAINS, redundancy::Placement};
        let placement = self.new_extent().map(|extent| extent.placement);
        let is_ruled = matches!(placement, Some(Placement::Ruled(_) | Placement::Repair(_)));
        match self {
            Self::SetLocks(request) if request.is_recallable() => level.permits(&RECALLED_LOCKS),
            Self::FreezeAndClean(_) => level.permits(&crate::DIRTY_NAMES),
            Self::QueueVersions(_) | Self::FillFlashQueues(_) | Self::SettleFlashQueues(_) => {
                level.permits(&crate::COLLECTION_QUEUES)
            }
            Self::ScheduleThinned(_) => level.permits(&crate::THINNED_SCHEDULES),
            Self::RecordUses(_) | Self::ExpireFile(_) => level.permits(&crate::LAST_USE),
            Self::RestartExtent(_)
            | Self::SetPolicy(SetPolicy {
                policy: Policy::Redundancy(_),
                ..
            }) => level.permits(&SHARED_DOMAINS),
            _other => !is_ruled || level.permits(&SHARED_DOMAINS),
        }
    }
}
