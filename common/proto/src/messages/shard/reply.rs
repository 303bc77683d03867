//! What a shard answers.

use serde::{Deserialize, Serialize};

use super::{
    Ancestors, CommittedFile, DelegatedDirectory, DirectoryDifferences, DraftSuccessor, FileOwners,
    FrozenInode, FrozenPage, HeldSpacePage, HoldingFile, Lease, LockRange, Recall, SortedPage,
    VersionKey, VersionKind,
};
use crate::fsck::{FsckPage, TreeFsckPage};
use crate::snapshot::{SnapshotCatalog, SnapshotInfo, SnapshotRange, ThinnedSchedule};
use crate::tree::{TreeReport, TreeTotals};
use crate::{
    Attributes, BlockFacts, ContentStamp, Cookie, DirectorySettings, Extent, FileTime, InodeId,
    MacTag, Name, NameHash, Policy, QuotaUse, ReferenceId, Refusal, Time, UnexpectedReply, Xattr,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardReply {
    /// The change was applied.
    Done,
    Dentry(Dentry),
    Attributes(Attributes),
    Listing(ListingPage),
    Target(SymlinkTarget),
    Extents(ExtentPage),
    /// The parent, policies and state of a directory.
    Directory(DirectoryInfo),
    Versions(VersionPage),
    Transients(TransientPage),
    Inodes(InodePage),
    Garbage(GarbagePage),
    Usage(Usage),
    /// A transient file was started.
    Transient(NewTransient),
    Placed(Vec<PlacedBlock>),
    Published(NewDentry),
    /// Part of a longer job was done.
    Progress(JobProgress),
    DentryLocked(LockedDentry),
    Walked(WalkedPath),
    /// A transient file was started and its first blocks were allocated.
    Started(StartedFile),
    /// Empty transient files were started.
    Reserved(Vec<(InodeId, Cookie)>),
    Xattr(XattrValue),
    Xattrs(Vec<Xattr>),
    /// A part of the shard was checked.
    Fsck(FsckPage),
    /// The totals of the tree below a directory.
    Tree(TreeTotals),
    /// For each report, whether the directory has such a child.
    TreesTaken(Vec<bool>),
    /// A part of the sums of directory trees.
    TreeFsck(TreeFsckPage),
    /// Extents were appended that another file has, too.
    Shared(SharedExtents),
    /// A lease of a directory; `None` while others change it.
    Leased(Option<Lease>),
    /// The content of a file has changed.
    Committed(CommittedFile),
    /// A lock of another client that is in the way, if there is one.
    LockConflict(Option<LockRange>),
    /// Another client has met a draft; `None` if none has for a while.
    Recall(Option<Recall>),
    /// The sizes of watched files.
    Watched(Vec<TreeReport>),
    /// Where the names of a file are.
    Owners(FileOwners),
    /// A page of a directory in the order of names.
    Sorted(SortedPage),
    Delegated(Vec<DelegatedDirectory>),
    Snapshot(Box<SnapshotInfo>),
    Frozen(Vec<InodeId>),
    Catalog(SnapshotCatalog),
    /// Snapshots of which the shard keeps a part.
    Snapshots(Vec<SnapshotRange>),
    FrozenInodes(Vec<FrozenInode>),
    FrozenEntries(FrozenPage),
    /// The space that only snapshots hold.
    HeldSpace(HeldSpacePage),
    /// The quota of a directory and those above it, the nearest first.
    Quotas(Vec<QuotaUse>),
    /// A name was removed at this time.
    Removed(Time),
    /// The target of a rename; `None` if both names had the same file, and stay.
    Renamed(Option<NewDentry>),
    /// The directories above a directory.
    Ancestors(Ancestors),
    Preallocated(Vec<StartedFile>),
    /// The first leases of a request, as many as fit into a reply.
    ManyLeased(Vec<Option<Lease>>),
    /// The quiesced shards that a process leads.
    Quiet(Vec<super::QuietShard>),
    Images(DirectoryDifferences),
    /// The frozen files with some content.
    HoldingFiles(Vec<HoldingFile>),
    /// The reply to `SettleAbandoned`.
    Settled(DraftSuccessor),
    Settings(DirectorySettings),
    Forms(crate::redundancy::ExtentForms),
    Schedule(Option<ThinnedSchedule>),
    Uses(super::UseRecords),
    LoggedReads(super::LoggedReads),
    FlashQueue(super::FlashQueuePage),
}

variants! {
    ShardReply, UnexpectedReply = UnexpectedReply;
    Done
    Attributes(Attributes)
    Catalog(SnapshotCatalog)
    Frozen(Vec<InodeId>)
    FrozenEntries(FrozenPage)
    FrozenInodes(Vec<FrozenInode>)
    HeldSpace(HeldSpacePage)
    Images(DirectoryDifferences)
    HoldingFiles(Vec<HoldingFile>)
    Quotas(Vec<QuotaUse>)
    Snapshot(Box<SnapshotInfo>)
    Snapshots(Vec<SnapshotRange>)
    Fsck(FsckPage)
    Committed(CommittedFile)
    Dentry(Dentry)
    DentryLocked(LockedDentry)
    Directory(DirectoryInfo)
    Delegated(Vec<DelegatedDirectory>)
    Removed(Time)
    Renamed(Option<NewDentry>)
    Ancestors(Ancestors)
    Settled(DraftSuccessor)
    Settings(DirectorySettings)
    Schedule(Option<ThinnedSchedule>)
    Uses(super::UseRecords)
    LoggedReads(super::LoggedReads)
    FlashQueue(super::FlashQueuePage)
    Preallocated(Vec<StartedFile>)
    Published(NewDentry)
    LockConflict(Option<LockRange>)
    Owners(FileOwners)
    Placed(Vec<PlacedBlock>)
    Progress(JobProgress)
    Reserved(Vec<(InodeId, Cookie)>)
    Shared(SharedExtents)
    Sorted(SortedPage)
    Started(StartedFile)
    Transient(NewTransient)
    Tree(TreeTotals)
    TreeFsck(TreeFsckPage)
    TreesTaken(Vec<bool>)
    Usage(Usage)
    Watched(Vec<TreeReport>)
    Xattrs(Vec<Xattr>)
    Listing(ListingPage)
    Extents(ExtentPage)
    Versions(VersionPage)
    Transients(TransientPage)
    Inodes(InodePage)
    Garbage(GarbagePage)
    Walked(WalkedPath)
    Target(SymlinkTarget)
    Xattr(XattrValue)
    Forms(crate::redundancy::ExtentForms)
    Leased(Option<Lease>)
    ManyLeased(Vec<Option<Lease>>)
    Recall(Option<Recall>)
    Quiet(Vec<super::QuietShard>)
}

/// A page of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListingPage {
    /// Ordered by hash, and then by name.
    pub entries: Vec<ListEntry>,
    /// Whether there may be more.
    pub more: bool,
}

impl ListingPage {
    /// Returns the position after this page, at which the next one begins.
    pub fn cursor(&self) -> Option<super::DirectoryCursor> {
        self.entries.last().map(|last| super::DirectoryCursor {
            hash: last.hash,
            name: Some(last.name.clone()),
        })
    }
}

/// A page of the extents of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentPage {
    /// In order.
    pub extents: Vec<Extent>,
    pub more: bool,
    pub content: ContentStamp,
}

/// A page of the old versions in a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionPage {
    /// Ordered by hash, name and time.
    pub versions: Vec<OldVersion>,
    /// Whether there may be more.
    pub more: bool,
}

/// A page of the transient files of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransientPage {
    /// In order.
    pub transients: Vec<TransientInfo>,
    /// Whether there may be more.
    pub more: bool,
    /// The shard's steady time, to compare the deadlines with.
    pub now: Time,
}

/// A page of inode numbers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InodePage {
    /// In order.
    pub inodes: Vec<InodeId>,
    /// Whether there may be more.
    pub more: bool,
}

/// Blocks to be erased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GarbagePage {
    /// In order.
    pub blocks: Vec<GarbageBlock>,
    /// Whether there may be more.
    pub more: bool,
    /// Forwards with their numbers, in order. The collector stores them on disks before it
    /// erases a block. If not all of them fit into the reply, it has no blocks.
    pub forwards: Vec<(crate::BlockId, crate::forward::ExtentForward)>,
}

/// The dentries of a walk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WalkedPath {
    /// One for each name passed, in order, at least one.
    pub dentries: Vec<Dentry>,
    /// Why the walk ended before its last name, in a directory of this shard; a refusal of its
    /// first name is that of the whole query.
    pub refusal: Option<Refusal>,
}

/// The path to which a symlink points.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SymlinkTarget(#[serde(with = "serde_bytes")] pub Vec<u8>);

/// The value of an extended attribute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct XattrValue(#[serde(with = "serde_bytes")] pub Vec<u8>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTransient {
    pub file: InodeId,
    pub cookie: Cookie,
}

/// A new transient file with its first blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartedFile {
    pub file: InodeId,
    pub cookie: Cookie,
    pub blocks: Vec<PlacedBlock>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewDentry {
    pub inode: InodeId,
    /// When it was made.
    pub created: Time,
}

/// The progress of a job that takes several requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobProgress {
    pub finished: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockedDentry {
    /// The inode that it refers to; `None` for a free name.
    pub inode: Option<InodeId>,
}

/// Extents that two files have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedExtents {
    /// Where the last of them ends in the file that had them first.
    pub end: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dentry {
    pub inode: InodeId,
    /// When the name was given.
    pub created: Time,
    /// Attributes, if the inode is on the same shard and is no delegated directory.
    pub attributes: Option<Attributes>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListEntry {
    /// The hash of the name, which orders the listing.
    pub hash: NameHash,
    pub name: Name,
    /// The inode that it refers to.
    pub dentry: Dentry,
}

/// The parent, policies and state of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryInfo {
    pub attributes: Attributes,
    /// The parent; root is its own.
    pub parent: InodeId,
    /// Policies set on the directory itself.
    pub policies: Vec<Policy>,
    /// Whether it was removed and is now only an old version.
    pub removed: bool,
    pub versions: u64,
    /// Whether the directory itself has a retention lock, as far as the server has heard.
    pub has_retention_lock: bool,
    pub acl: crate::EncodedAcl,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldVersion {
    pub key: VersionKey,
    /// The date at which it was removed or replaced.
    pub removed: Time,
    /// The steady time of the shard at that moment. Its age counts from here.
    pub removed_steady: Time,
    /// The inode that it refers to. No inode has the number of a delete marker.
    pub inode: InodeId,
    /// Whether collecting this old version also deletes the inode.
    pub owned: bool,
    pub collecting: bool,
    /// The reference that it holds to a file of another shard with names in several directories.
    pub reference: Option<ReferenceId>,
    /// Whether it is a version, a discarded version or a delete marker.
    pub kind: VersionKind,
}

/// A file being written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransientInfo {
    pub file: InodeId,
    /// Until when it may be finished, in steady time of its shard.
    pub deadline: Time,
    /// Bytes so far.
    pub size: u64,
    /// The name it was going to have.
    pub note: String,
    pub draft: Option<crate::cdc::EntryName>,
}

/// A block to be erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GarbageBlock {
    /// The block; for one that was never proved to be written, size and checksum are what was
    /// certified.
    pub facts: BlockFacts,
    /// When the last capability to write it expires.
    pub write_expiry: Time,
    /// Permission to erase it; `None` where the shard does not know the key of the disk.
    pub capability: Option<MacTag>,
}

/// A block to be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlacedBlock {
    /// Position in the extent.
    pub index: u8,
    pub facts: BlockFacts,
    pub expiry: Time,
    /// Permission to write it. All zero in the replicated reply: the leader signs on the way out.
    pub capability: MacTag,
}

/// Counters of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Published files and symlinks, old versions included.
    pub files: u64,
    pub directories: u64,
    pub transients: u64,
    pub bytes: u64,
    /// Bytes on disks, parity included.
    pub physical_bytes: u64,
    /// Blocks waiting to be erased.
    pub garbage_blocks: u64,
    /// The steady time of the shard, as its leader counts it.
    pub now: Time,
    /// The steady time of the last command. A new leader continues from here.
    pub logged: Time,
    /// Log time of the last accepted change.
    pub changed: FileTime,
    /// How often directories have changed in ways that give the collector work.
    pub counts: ChangeCounts,
}

/// Numbers of changes since the shard began. The collector looks only at what has changed (ADR 90).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeCounts {
    /// Old versions that were added, marked or removed.
    pub versions: u64,
    /// Retention policies that were set or cleared.
    pub retention_policies: u64,
    /// Age policies that were set or cleared.
    pub age_policies: u64,
    /// Directories that got another parent, and may inherit other policies.
    pub moves: u64,
    /// Changes of catalogs of snapshots, and requests that froze inodes.
    pub snapshots: u64,
}

impl ChangeCounts {
    /// The counts of two shards together. Sums wrap around.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self {
            versions: self.versions.wrapping_add(other.versions),
            retention_policies: self
                .retention_policies
                .wrapping_add(other.retention_policies),
            age_policies: self.age_policies.wrapping_add(other.age_policies),
            moves: self.moves.wrapping_add(other.moves),
            snapshots: self.snapshots.wrapping_add(other.snapshots),
        }
    }
}

impl Usage {
    /// Log time of the last accepted change. It never decreases.
    pub fn log_time(&self) -> Time {
        Time(u64::try_from(self.changed.0 / 1_000_000).unwrap_or(0))
    }
}
