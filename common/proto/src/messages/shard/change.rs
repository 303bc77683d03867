//! The list of all changes of a shard. Each request is in the file of its subject, and states there
//! what it replies, reads and alters.

use serde::{Deserialize, Serialize};

use super::{
    AbandonDirectory, AbortForeign, AbortTransient, AddExtent, AddHole, AddInline, AddReference,
    AdvanceTime, AllowLongLeases, AssignToHdd, AttachDirectory, BeginCollect, BeginRepair,
    BeginSnapshot, CertifyExtent, ChangeFootprint, ClearPolicy, CollectVersion, CommitContent,
    ConvertExtent, CreateDirectory, CreateFile, CreateSymlink, CreateTransient, CreateWithExtent,
    DelegateDirectories, DelegationBatch, DestroyTransient, DetachDirectory, DiscardUnnamed,
    DiscardVersion, DropReference, EndDraft, ExpireFile, FillFlashQueues, FinishRepair,
    FreezeAndClean, FreezeInodes, GarbageErased, HardLink, KeepAlive, LockDentry, LockVersion,
    MakeSubdirectory, MarkBlocks, MarkDeleted, MoveFile, PreallocateExtents, Publish,
    QueueVersions, RecordEntries, RecordUses, ReleaseDentry, ReleaseSnapshot, RelinkExtent,
    RemoveDirectory, RemoveSubdirectory, RemoveXattr, RenameDentry, RenewDraft, ReplaceBlocks,
    ReportReferences, ReportTrees, ReserveFiles, ReserveName, RestartExtent, RestoreDentry,
    ReviveDirectory, SaveDraft, ScheduleSnapshots, ScheduleThinned, SetAttributes, SetLocks,
    SetPolicy, SetXattr, SettleAbandoned, SettleDirectory, SettleFlashQueues, SettleReferences,
    SettleTrees, ShardReply, ShareExtents, StoreDigests, TraceAncestors, UndeleteFile, UnlinkFile,
    UpdateSnapshot, WatchFiles,
};
use crate::fsck::ShardFix;
use crate::{Feature, FeatureLevel};

/// A replicated change of a shard.
pub trait ChangeRequest: Into<ShardChange> {
    /// What the shard replies if it accepts the change.
    type Reply: Into<ShardReply> + TryFrom<ShardReply>;

    /// What the change reads and alters.
    fn footprint(&self) -> ChangeFootprint<'_>;

    /// The feature without which some replica may be unable to decode the change. A test demands
    /// one of each kind of change that release 0.3.0 does not know.
    fn feature(&self) -> Option<&'static Feature> {
        None
    }
}

/// Calls the macro `$generate` with the list of all changes: `Kind(Request)`.
///
/// The position of a change is its number on the wire and in the log: add new ones at the end.
#[macro_export]
macro_rules! shard_changes {
    ($generate:ident) => {
        $generate! {
            CreateTransient(CreateTransient),
            AddInline(AddInline),
            AddHole(AddHole),
            AddExtent(AddExtent),
            ReplaceBlocks(ReplaceBlocks),
            CertifyExtent(CertifyExtent),
            Publish(Publish),
            CreateFile(CreateFile),
            Symlink(CreateSymlink),
            KeepAlive(KeepAlive),
            Abort(AbortTransient),
            Unlink(UnlinkFile),
            HardLink(HardLink),
            Rename(RenameDentry),
            SetAttributes(SetAttributes),
            SetPolicy(SetPolicy),
            ClearPolicy(ClearPolicy),
            DestroyTransient(DestroyTransient),
            CollectVersion(CollectVersion),
            BeginCollect(BeginCollect),
            AbortForeign(AbortForeign),
            RemoveDirectory(RemoveDirectory),
            GarbageErased(GarbageErased),
            CreateDirectory(CreateDirectory),
            AbandonDirectory(AbandonDirectory),
            AttachDirectory(AttachDirectory),
            LockDentry(LockDentry),
            ReleaseDentry(ReleaseDentry),
            DetachDirectory(DetachDirectory),
            SettleDirectory(SettleDirectory),
            CreateWithExtent(CreateWithExtent),
            Undelete(UndeleteFile),
            ReviveDirectory(ReviveDirectory),
            LockVersion(LockVersion),
            RestoreDentry(RestoreDentry),
            Reserve(ReserveFiles),
            ReserveName(ReserveName),
            SetXattr(SetXattr),
            RemoveXattr(RemoveXattr),
            Fix(ShardFix),
            ReportTrees(ReportTrees),
            SettleTrees(SettleTrees),
            AdvanceTime(AdvanceTime),
            BeginRepair(BeginRepair),
            FinishRepair(FinishRepair),
            ShareExtents(ShareExtents),
            AddReference(AddReference),
            DropReference(DropReference),
            ReportReferences(ReportReferences),
            SettleReferences(SettleReferences),
            AssignToHdd(AssignToHdd),
            SetLocks(SetLocks),
            Commit(CommitContent),
            SaveDraft(SaveDraft),
            RenewDraft(RenewDraft),
            EndDraft(EndDraft),
            WatchFiles(WatchFiles),
            SettleAbandoned(SettleAbandoned),
            ConvertExtent(ConvertExtent),
            MarkBlocks(MarkBlocks),
            RelinkExtent(RelinkExtent),
            DiscardUnnamed(DiscardUnnamed),
            MarkDeleted(MarkDeleted),
            DiscardVersion(DiscardVersion),
            Delegation(DelegationBatch),
            AllowLongLeases(AllowLongLeases),
            BeginSnapshot(BeginSnapshot),
            UpdateSnapshot(UpdateSnapshot),
            ScheduleSnapshots(ScheduleSnapshots),
            FreezeInodes(FreezeInodes),
            RecordEntries(RecordEntries),
            StoreDigests(StoreDigests),
            ReleaseSnapshot(ReleaseSnapshot),
            MakeSubdirectory(MakeSubdirectory),
            RemoveSubdirectory(RemoveSubdirectory),
            MoveFile(MoveFile),
            TraceAncestors(TraceAncestors),
            Delegate(DelegateDirectories),
            Preallocate(PreallocateExtents),
            RestartExtent(RestartExtent),
            QueueVersions(QueueVersions),
            ScheduleThinned(ScheduleThinned),
            RecordUses(RecordUses),
            ExpireFile(ExpireFile),
            FreezeAndClean(FreezeAndClean),
            FillFlashQueues(FillFlashQueues),
            SettleFlashQueues(SettleFlashQueues),
        }
    };
}

macro_rules! define {
    ($($kind:ident($request:ty),)*) => {
        request_enum! {
            /// Any change.
            ShardChange: $($kind($request),)*
        }

        impl ChangeRequest for ShardChange {
            type Reply = ShardReply;

            fn footprint(&self) -> ChangeFootprint<'_> {
                let mut footprint = match self {
                    $(Self::$kind(request) => request.footprint(),)*
                };
                // A client may name a directory where a file belongs.
                footprint.file.take_if(|inode| inode.is_directory());
                footprint
            }

            fn feature(&self) -> Option<&'static Feature> {
                match self {
                    $(Self::$kind(request) => request.feature(),)*
                }
            }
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
    pub fn fits_level(&self, level: FeatureLevel) -> bool {
        self.feature().is_none_or(|feature| level.permits(feature))
    }
}
