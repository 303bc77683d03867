//! Changes of a shard: the list of all, and what each asks for.

use serde::{Deserialize, Serialize};

use super::arguments::{
    AddExtent, DirectoryOutcome, ErasedBlock, HealTarget, LockPurpose, NewExtent, Publish,
    ReleaseAction, Replace, ShareExtents, SnapshotKey,
};
use super::commit::{CommitContent, CommittedFile};
use super::convert::ConvertExtent;
use super::damage::MarkBlocks;
use super::draft::{EndDraft, RenewDraft, SaveDraft};
use super::lease::AllowLongLeases;
use super::loan::{AppliedBatch, LoanBatch};
use super::lock::{LockRange, SetLocks};
use super::relink::{DiscardUnnamed, RelinkExtent};
use super::reply::{
    JobProgress, LockedDentry, NewDentry, NewTransient, PlacedBlock, ShardReply, SharedExtents,
    StartedFile,
};
use super::versioning::{DiscardVersion, MarkDeleted};
use crate::audit::ShardRepair;
use crate::cdc::{EntryName, RemovalCondition};
use crate::tree::{FileWatch, TreeReport};
use crate::{
    AttributeChange, Attributes, BlockServiceId, Cookie, InodeId, MacTag, Name, NewAttributes,
    Policy, PolicyKind, ReferenceId, Time, TransactionId, XattrMode, XattrName,
};

/// A request for one kind of change.
pub trait ChangeRequest: Into<ShardChange> {
    /// What the shard replies if it accepts the change.
    type Reply: Into<ShardReply> + TryFrom<ShardReply>;
}

/// Any change, with any reply.
impl ChangeRequest for ShardChange {
    type Reply = ShardReply;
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
            Scrap(ScrapTransient) -> (),
            Unlink(UnlinkFile) -> (),
            AddName(AddName) -> NewDentry,
            Rename(RenameDentry) -> (),
            SetAttributes(SetAttributes) -> Attributes,
            SetPolicy(SetPolicy) -> (),
            ClearPolicy(ClearPolicy) -> (),
            DestroyTransient(DestroyTransient) -> JobProgress,
            CollectSnapshot(CollectSnapshot) -> (),
            BeginCollect(BeginCollect) -> (),
            ScrapForeign(ScrapForeign) -> (),
            RemoveDirectory(RemoveDirectory) -> (),
            GarbageErased(GarbageErased) -> (),
            CreateDirectory(CreateDirectory) -> (),
            AbandonDirectory(AbandonDirectory) -> (),
            LinkDirectory(LinkDirectory) -> NewDentry,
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
            Repair(ShardRepair) -> ShardReply,
            ReportTrees(ReportTrees) -> Vec<bool>,
            SettleTrees(SettleTrees) -> (),
            AdvanceTime(AdvanceTime) -> (),
            BeginHeal(BeginHeal) -> StartedFile,
            FinishHeal(FinishHeal) -> (),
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
            SettleAbandoned(SettleAbandoned) -> (),
            ConvertExtent(ConvertExtent) -> (),
            MarkBlocks(MarkBlocks) -> (),
            RelinkExtent(RelinkExtent) -> (),
            DiscardUnnamed(DiscardUnnamed) -> (),
            MarkDeleted(MarkDeleted) -> NewDentry,
            DiscardVersion(DiscardVersion) -> (),
            Loan(LoanBatch) -> AppliedBatch,
            AllowLongLeases(AllowLongLeases) -> (),
        }
    };
}

macro_rules! define {
    ($($kind:ident($request:ty) -> $reply:ty,)*) => {
        /// Any change of a shard.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum ShardChange {
            $(
                #[doc = concat!("See [`", stringify!($request), "`].")]
                $kind($request),
            )*
        }

        impl ShardChange {
            /// The names of all kinds of change, in order.
            pub const KINDS: &'static [&'static str] = &[$(stringify!($kind)),*];

            /// The name of this kind of change.
            pub const fn kind(&self) -> &'static str {
                match self {
                    $(Self::$kind(_) => stringify!($kind)),*
                }
            }
        }

        $(
            impl From<$request> for ShardChange {
                fn from(request: $request) -> Self {
                    Self::$kind(request)
                }
            }

            impl ChangeRequest for $request {
                type Reply = $reply;
            }
        )*
    };
}

shard_changes!(define);

/// Starts a transient file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateTransient {
    /// The directory whose policies it follows. It is on another shard if the content is meant for
    /// a file that has moved there.
    pub dir: InodeId,
    /// Its attributes.
    pub attributes: NewAttributes,
    /// For people: the name it is going to have; at most 255 bytes are kept.
    pub note: String,
}

/// Appends bytes kept in the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddInline {
    /// The file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// Must be the end of the file so far.
    pub offset: u64,
    /// 1 to `INLINE_BYTES_MAX` bytes.
    #[serde(with = "serde_bytes")]
    pub content: Vec<u8>,
}

/// Appends zeros that are kept nowhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddHole {
    /// The file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// Must be the end of the file so far.
    pub offset: u64,
    /// At least 1.
    pub size: u64,
}

/// Names new blocks in place of some that could not be written. The reply has just these blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplaceBlocks {
    /// The file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// The extent.
    pub offset: u64,
    /// Positions of the blocks in the extent; they must be pending.
    pub indexes: Vec<u8>,
    /// Services not to be chosen.
    pub exclude: Vec<BlockServiceId>,
}

/// Shows that the blocks of an extent are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertifyExtent {
    /// The file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// The extent.
    pub offset: u64,
    /// One for each block in order; `None` where no service could be found. At least
    /// `Scheme::blocks_min` must be there.
    pub proofs: Vec<Option<MacTag>>,
}

/// Creates and links a file with inline content in one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateFile {
    /// The directory.
    pub dir: InodeId,
    /// The name.
    pub name: Name,
    /// What to do if the name is taken.
    pub replace: Replace,
    /// Its attributes.
    pub attributes: NewAttributes,
    /// Up to `INLINE_BYTES_MAX` bytes, possibly none.
    #[serde(with = "serde_bytes")]
    pub content: Vec<u8>,
}

/// Creates a symlink, or a special file if the mode says so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateSymlink {
    /// The directory.
    pub dir: InodeId,
    /// The name; must be free.
    pub name: Name,
    /// Where it points; the number of the device in decimal digits for a special file.
    #[serde(with = "serde_bytes")]
    pub target: Vec<u8>,
    /// Its attributes.
    pub attributes: NewAttributes,
}

/// Extends the deadline of a transient file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepAlive {
    /// The file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
}

/// Gives up a transient file: it expires at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrapTransient {
    /// The file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
}

/// Deletes a file or symlink: its dentry becomes a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnlinkFile {
    /// The directory.
    pub dir: InodeId,
    /// The name.
    pub name: Name,
    /// Refuse with `Changed` unless the name stands for this inode.
    pub expected: Option<InodeId>,
}

/// Gives a file or symlink another name in the directory that has its first one (a hard link).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddName {
    /// The directory, on the shard of the file.
    pub dir: InodeId,
    /// A name that the file has.
    pub source: Name,
    /// The new name.
    pub name: Name,
    /// Refuse with `Changed` unless `source` stands for this inode.
    pub file: InodeId,
    /// Refuse with `Changed` unless the new name stands for this inode, or this transient file has
    /// reserved it. `None` if the name must be free.
    pub over: Option<InodeId>,
}

/// Renames within one directory. Two names of one file stay as they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenameDentry {
    /// The directory.
    pub dir: InodeId,
    /// The old name.
    pub source: Name,
    /// The new name.
    pub target: Name,
    /// What to do if it is taken. A directory in the way needs the CDC.
    pub replace: Replace,
}

/// Changes attributes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAttributes {
    /// The inode.
    pub inode: InodeId,
    /// What to change.
    pub change: AttributeChange,
}

/// Overrides a policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetPolicy {
    /// The directory.
    pub dir: InodeId,
    /// The policy.
    pub policy: Policy,
}

/// Inherits a policy again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClearPolicy {
    /// The directory.
    pub dir: InodeId,
    /// Which.
    pub kind: PolicyKind,
}

/// Moves blocks of an expired transient file to the garbage, a bounded number per request, then
/// removes the inode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DestroyTransient {
    /// The file.
    pub file: InodeId,
}

/// Removes a snapshot dentry. An owned file of this shard becomes an expired transient file; for an
/// owned inode of another shard see `ScrapForeign`, which must have come first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CollectSnapshot {
    /// The directory.
    pub dir: InodeId,
    /// Which snapshot.
    pub key: SnapshotKey,
    /// The inode it must stand for.
    pub inode: InodeId,
}

/// Marks an owned snapshot as being collected, so that it can no longer come back. The collector
/// removes a marked snapshot under any policy, so this is also how an operator purges one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginCollect {
    /// The directory.
    pub dir: InodeId,
    /// Which snapshot.
    pub key: SnapshotKey,
    /// The inode it must stand for.
    pub inode: InodeId,
}

/// Makes a file or symlink whose snapshot, on another shard, is being collected an expired
/// transient file; fine if it is gone already.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrapForeign {
    /// The file.
    pub inode: InodeId,
}

/// Removes a detached directory without dentries and snapshots; fine if it is gone already.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveDirectory {
    /// The directory.
    pub dir: InodeId,
}

/// Reports blocks as erased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GarbageErased {
    /// Which, with proofs.
    pub erased: Vec<ErasedBlock>,
    /// The forwards up to this one are on disks.
    pub forwarded: Option<crate::BlockId>,
}

/// A step of the CDC: makes a directory inode; fine if it was made by the same transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateDirectory {
    /// Chosen by the CDC.
    pub dir: InodeId,
    /// Its parent.
    pub parent: InodeId,
    /// Its attributes.
    pub attributes: NewAttributes,
    /// The transaction.
    pub transaction: TransactionId,
}

/// A step of the CDC: undoes `CreateDirectory` before anything was linked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbandonDirectory {
    /// The directory.
    pub dir: InodeId,
    /// The transaction.
    pub transaction: TransactionId,
}

/// A step of the CDC: gives a new directory its name in its parent. Fine if it has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkDirectory {
    /// The parent.
    pub parent: InodeId,
    /// The name; must be free.
    pub name: Name,
    /// The new directory.
    pub dir: InodeId,
    /// The transaction.
    pub transaction: TransactionId,
}

/// A step of the CDC: locks a current dentry. Fine if this transaction holds it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockDentry {
    /// The directory.
    pub dir: InodeId,
    /// The name.
    pub name: Name,
    /// What it is locked for.
    pub purpose: LockPurpose,
    /// The transaction.
    pub transaction: TransactionId,
}

/// A step of the CDC: ends a lock, with or without a change. Fine if the lock is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseDentry {
    /// The directory.
    pub dir: InodeId,
    /// The name.
    pub name: Name,
    /// What becomes of the dentry.
    pub action: ReleaseAction,
    /// The transaction.
    pub transaction: TransactionId,
}

/// A step of the CDC: bars a directory from getting entries, if it has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DetachDirectory {
    /// The directory.
    pub dir: InodeId,
    /// The transaction.
    pub transaction: TransactionId,
    /// What the client has asked for, besides that the directory is empty.
    pub condition: Option<RemovalCondition>,
}

/// A step of the CDC: ends the bar, or makes it final with the directory being a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleDirectory {
    /// The directory.
    pub dir: InodeId,
    /// What becomes of it.
    pub outcome: DirectoryOutcome,
    /// The transaction.
    pub transaction: TransactionId,
}

/// Starts a transient file together with its first extent, which is in blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateWithExtent {
    /// The directory whose policies it follows. It is on another shard if the content is meant for
    /// a file that has moved there.
    pub dir: InodeId,
    /// Its attributes.
    pub attributes: NewAttributes,
    /// For people: the name it is going to have; at most 255 bytes are kept.
    pub note: String,
    /// The extent, from byte 0 on.
    pub extent: NewExtent,
}

/// Brings an old version of a file or symlink back: its owned snapshot becomes a current dentry.
/// Directories need the CDC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndeleteFile {
    /// The directory.
    pub dir: InodeId,
    /// Which snapshot.
    pub key: SnapshotKey,
    /// The inode it must stand for.
    pub inode: InodeId,
    /// The name it gets, in the same directory.
    pub name: Name,
    /// What to do if the name is taken.
    pub replace: Replace,
}

/// A step of the CDC: bars a removed directory from being collected and from getting entries, until
/// `SettleDirectory`. Fine if this transaction has barred it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReviveDirectory {
    /// The directory.
    pub dir: InodeId,
    /// The transaction.
    pub transaction: TransactionId,
}

/// A step of the CDC: locks a free name for a directory that comes back, if its owned snapshot is
/// there and is not being collected. Fine if this transaction holds the name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockVersion {
    /// The parent.
    pub dir: InodeId,
    /// The name it gets.
    pub name: Name,
    /// Its snapshot, in the same directory.
    pub key: SnapshotKey,
    /// The directory it must stand for.
    pub inode: InodeId,
    /// The transaction.
    pub transaction: TransactionId,
}

/// A step of the CDC: the locked name now stands for the directory, and its snapshot is gone. Fine
/// if the lock is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreDentry {
    /// The parent.
    pub dir: InodeId,
    /// The name.
    pub name: Name,
    /// Its snapshot.
    pub key: SnapshotKey,
    /// The directory.
    pub inode: InodeId,
    /// The transaction.
    pub transaction: TransactionId,
}

/// Starts several empty transient files at once, for a mount that has to know the inode of a file
/// before it knows what will become of it. Their attributes are chosen when they are linked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReserveFiles {
    /// A directory, as in [`CreateTransient`].
    pub dir: InodeId,
    /// How many, 1 to `RESERVE_FILES_MAX`.
    pub count: u8,
}

/// Keeps a free name for a file that is being written: until it is published, given up or
/// destroyed, no other file or directory is made with this name. Readers do not see it. A file has
/// one such name at most: it leaves the one before. Refused with `Exists` if the name is taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReserveName {
    /// The transient file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// A directory of the same shard.
    pub dir: InodeId,
    /// The name. Fine if the file has reserved it.
    pub name: Name,
}

/// Sets an extended attribute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetXattr {
    /// The inode, linked or transient.
    pub inode: InodeId,
    /// Which.
    pub name: XattrName,
    /// Up to `XATTR_VALUE_BYTES_MAX` bytes.
    #[serde(with = "serde_bytes")]
    pub value: Vec<u8>,
    /// Whether it has to be there, or must not be.
    pub mode: XattrMode,
}

/// Removes an extended attribute; `NoAttribute` if there is none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveXattr {
    /// The inode.
    pub inode: InodeId,
    /// Which.
    pub name: XattrName,
}

/// Totals of directories, and sizes of files of other shards, for directories of this shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportTrees {
    /// At most `LIST_ENTRIES_MAX`.
    pub reports: Vec<TreeReport>,
}

/// Asks for the sizes of files of this shard, now and after each change, for directories of another
/// shard. The reply has one report for each pair, in order. A file that is gone has no bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchFiles {
    /// Pairs of a directory and a file in it; at most `LIST_ENTRIES_MAX`.
    pub files: Vec<(InodeId, InodeId)>,
}

/// Records what a round of reports has achieved. Each list has at most `LIST_ENTRIES_MAX` entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleTrees {
    /// Directories and files of this shard that have reported, with the versions of their reports.
    pub reported: Vec<(InodeId, Time)>,
    /// Directories that no longer have a file of this shard, with the version of the refused
    /// report. They get no more reports, unless the file has a later version by now.
    pub left: Vec<FileWatch>,
    /// Files of other shards that directories of this shard now watch. Each comes with the time
    /// since which its size was wanted, and with the reply to `WatchFiles`.
    pub watched: Vec<(Time, TreeReport)>,
}

/// A step of the CDC for a draft that belongs among the old versions of a directory of another
/// shard. A repeat succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleAbandoned {
    /// The draft.
    pub file: InodeId,
    /// The name under which it is to be kept.
    pub place: EntryName,
    /// What happens to it.
    pub step: AbandonedStep,
}

/// What the CDC does with an abandoned draft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AbandonedStep {
    /// Checks that the draft waits for this place. Refused with `NotFound` or `NotTransient` if it
    /// has ended, and with `Changed` if it has another place or an owner that is in time.
    Check,
    /// Turns it into a file that a snapshot of the place owns. The transaction has locked the name
    /// since before `Check`, so no other transaction can have done so.
    Adopt,
    /// Gives it up, because the directory is gone.
    Expire,
}

/// Logs the steady time that the leader has counted, and changes nothing else. A new leader
/// continues from the last logged time. → `Done`
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdvanceTime;

/// Names new blocks for some of a linked file's extent that are missing, lost or damaged. They
/// belong to a transient file of their own until `FinishHeal`. Fewer are placed where failure
/// domains ran out. The reply has the positions in the extent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginHeal {
    /// Which blocks.
    pub target: HealTarget,
    /// Services not to be chosen.
    pub exclude: Vec<BlockServiceId>,
}

/// Puts blocks that are proved to be written in the place of others, which go to the garbage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishHeal {
    /// The transient file of `BeginHeal`; it is gone afterwards.
    pub scratch: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// Which blocks: the positions as answered by `BeginHeal`.
    pub target: HealTarget,
    /// One for each position; blocks without one stay as they are.
    pub proofs: Vec<Option<MacTag>>,
}

/// Gives an extent of a linked file the class HDD. Its blocks stay where they are until they are
/// healed. Refused with `NoSpace` unless hard disks could take all of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignToHdd {
    /// The file.
    pub file: InodeId,
    /// First byte of the extent.
    pub offset: u64,
}

/// A step of the CDC: keeps a file until a locked name in another directory refers to it. Fine if
/// this transaction has done so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddReference {
    /// The file or symlink.
    pub file: InodeId,
    /// A name that it has. If it is on another shard, this transaction has locked it.
    pub source: EntryName,
    /// The transaction.
    pub transaction: TransactionId,
}

/// Ends a reference of another shard, whose snapshot is being collected. The file expires with its
/// last reference. Fine if the reference has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DropReference {
    /// The file or symlink.
    pub file: InodeId,
    /// Which reference.
    pub reference: ReferenceId,
}

/// Tells whether the dentry of a reference was removed or restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceReport {
    /// The file, on another shard.
    pub file: InodeId,
    /// Which reference.
    pub reference: ReferenceId,
    /// Whether a name has it. If not, an old version does.
    pub named: bool,
    /// Of two reports, the one with the later version counts.
    pub version: Time,
}

/// References to files of this shard, whose numbers of links depend on them. Fine if a reference
/// has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportReferences {
    /// At most `LIST_ENTRIES_MAX`.
    pub reports: Vec<ReferenceReport>,
}

/// The shards of the files have taken these reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettleReferences {
    /// At most `LIST_ENTRIES_MAX`.
    pub reported: Vec<ReferenceReport>,
}
