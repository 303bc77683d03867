//! Results of an online file system check.
//!
//! A shard or the CDC checks its own state page by page. The client of the check compares different
//! shards, using [`Claim`]s, [`PresentInode`]s and parents.

use serde::{Deserialize, Serialize};

use crate::cdc::EntryName;
use crate::shard::{Alteration, ChangeFootprint, ChangeRequest, ShardReply, VersionKey};
use crate::tree::{TreeReport, TreeTotals};
use crate::{BlockId, DiskId, InodeId, Name, ReferenceId, ShardId, Time, TransactionId};

pub use super::finding_code::FindingCode;

/// Damage with its location and fix.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Finding {
    pub code: FindingCode,
    pub inode: Option<InodeId>,
    pub name: Option<EntryName>,
    pub block: Option<BlockId>,
    pub disk_id: Option<DiskId>,
    pub detail: String,
    /// Steps of the fix, in order. Empty if only a person can fix it.
    pub fix: Vec<FixStep>,
}

impl Finding {
    /// A finding without a location.
    pub fn new(code: FindingCode, detail: impl Into<String>) -> Self {
        Self {
            code,
            inode: None,
            name: None,
            block: None,
            disk_id: None,
            detail: detail.into(),
            fix: Vec::new(),
        }
    }

    #[must_use]
    pub fn with_inode(mut self, inode: InodeId) -> Self {
        self.inode = Some(inode);
        self
    }

    #[must_use]
    pub fn with_name(mut self, dir: InodeId, name: Name) -> Self {
        self.name = Some(EntryName { dir, name });
        self
    }

    #[must_use]
    pub fn with_block(mut self, block: BlockId) -> Self {
        self.block = Some(block);
        self
    }

    #[must_use]
    pub fn with_disk(mut self, disk_id: DiskId) -> Self {
        self.disk_id = Some(disk_id);
        self
    }

    #[must_use]
    pub fn with_fix(mut self, step: FixStep) -> Self {
        self.fix.push(step);
        self
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum FixStep {
    /// A change by the shard that owns the inode or directory.
    Shard(ShardFix),
    /// Sets or removes the parent that the coordinator stores.
    Parent {
        dir: InodeId,
        /// The stored parent. The step has no effect if it has changed.
        known: Option<InodeId>,
        /// The correct parent.
        parent: Option<InodeId>,
    },
    /// Gives an inode without a name one in `/lost+found`.
    Adopt {
        inode: InodeId,
        /// The parent that the directory stores.
        parent: Option<InodeId>,
        /// The parent that the coordinator stores.
        known: Option<InodeId>,
    },
    /// Releases a lock of a transaction that has ended.
    Unlock {
        name: EntryName,
        transaction: TransactionId,
    },
    /// Releases a bar of a transaction that has ended.
    Unbar {
        dir: InodeId,
        transaction: TransactionId,
    },
    /// Takes back the removal of a directory that has neither a name nor an old version.
    Revive { dir: InodeId },
}

/// Rebuilds derived data of one shard, or adds a missing name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ShardFix {
    /// Starts to recount the entries of a directory, and drops placeholders without a lock.
    /// [`Self::GoOn`] continues until the end. Concurrent changes are included. → `Progress`
    Directory { dir: InodeId },
    /// Starts to recount the extents and references of a file, and rewrites its entry in the index
    /// of deadlines. Continues like [`Self::Directory`]. → `Progress`
    File { file: InodeId },
    /// Starts to recount the blocks of a file on a disk, for the index. Continues like
    /// [`Self::Directory`]. → `Progress`
    DiskIndex { disk_id: DiskId, file: InodeId },
    /// Rewrites one entry of the index of deadlines. → `Done`
    DeadlineIndex { deadline: Time, file: InodeId },
    /// Sets the number of names that own a file. `owners` are all of them on this shard. Refused
    /// with `Changed` if one of them does not own it. → `Done`
    Owners {
        file: InodeId,
        /// Dentries and old versions of the same shard that own it.
        owners: Vec<OwnerKey>,
    },
    /// Sets the parent that a directory stores. Refused with `Changed` if it stores another one
    /// than `known`. → `Done`
    Parent {
        dir: InodeId,
        /// The stored parent.
        known: InodeId,
        /// The correct parent.
        parent: InodeId,
    },
    /// Adds a name to a published file or a directory without one. → `Published`
    Adopt {
        /// The directory of the new name.
        dir: InodeId,
        /// The new name. It must be free, or belong to the inode.
        name: Name,
        inode: InodeId,
    },
    /// Recounts the whole shard, one part per request. The last part replaces the usage counters.
    /// Concurrent changes are included. → `Progress`
    Recount { shard: ShardId, from: RecountFrom },
    /// Continues to recount a directory or file. Succeeds without a recount in progress. Refused
    /// with `Changed` during another recount, because a shard runs one at a time. → `Progress`
    GoOn { inode: InodeId },
    /// Forgets the version of a child's last report, so that its next report counts. → `Done`
    ForgetReport {
        /// The directory that received the report.
        dir: InodeId,
        child: InodeId,
    },
    /// Makes a directory report to its parent again. → `Done`
    ReportAgain { dir: InodeId },
    /// Copies attributes of a file to its name, if both are on the same shard. → `Done`
    Carry { dir: InodeId, name: Name },
    /// Ends a name or old version that owns an inode and must not. Destroys no inode. → `Done`
    EndName {
        /// The name or old version.
        owner: OwnerKey,
        inode: InodeId,
        /// What has happened to the inode.
        end: NameEnd,
    },
    /// Sets the [future dates](crate::clock::FutureDates) of an inode to the present. → `Done`
    InodeDates { inode: InodeId },
    /// Moves the future dates of a name and its old versions to the present, and keeps their order.
    /// A name with many versions takes several requests. → `Progress`
    NameDates { dir: InodeId, name: Name },
    /// Replaces the references to a file with names in several directories. → `Done`
    References {
        file: InodeId,
        /// The number of its references. Refused with `Changed` if it has another number.
        known: u32,
        /// The names on other shards that have a reference, in order of these.
        foreign: Vec<ForeignName>,
    },
    /// Adds or removes one row of the index of names, as dentries and old versions demand. → `Done`
    NameIndex {
        shard: ShardId,
        /// The key of the row, from a finding. At most `SORT_BOUND_BYTES_MAX` bytes.
        key: Vec<u8>,
    },
}

impl ChangeRequest for ShardFix {
    type Reply = ShardReply;

    fn footprint(&self) -> ChangeFootprint<'_> {
        match self {
            Self::File { file } | Self::Owners { file, .. } => ChangeFootprint::alters_file(*file),
            Self::DiskIndex { .. } | Self::DeadlineIndex { .. } => ChangeFootprint::NONE,
            _other => ChangeFootprint::alters(Alteration::Anything),
        }
    }
}

impl ShardFix {
    pub const fn shard(&self) -> ShardId {
        match self {
            Self::Directory { dir }
            | Self::Parent { dir, .. }
            | Self::Adopt { dir, .. }
            | Self::ForgetReport { dir, .. }
            | Self::ReportAgain { dir }
            | Self::Carry { dir, .. }
            | Self::NameDates { dir, .. } => dir.shard(),
            Self::GoOn { inode } | Self::InodeDates { inode } => inode.shard(),
            Self::EndName { owner, .. } => owner.dir().shard(),
            Self::File { file }
            | Self::DiskIndex { file, .. }
            | Self::DeadlineIndex { file, .. }
            | Self::References { file, .. }
            | Self::Owners { file, .. } => file.shard(),
            Self::Recount { shard, .. } | Self::NameIndex { shard, .. } => *shard,
        }
    }
}

impl ShardFix {
    /// The request that continues an unfinished count. `None` if this fix does not count.
    pub const fn continuation(&self) -> Option<Self> {
        match self {
            Self::Directory { dir } => Some(Self::GoOn { inode: *dir }),
            Self::File { file } | Self::DiskIndex { file, .. } => Some(Self::GoOn { inode: *file }),
            Self::GoOn { inode } => Some(Self::GoOn { inode: *inode }),
            Self::Recount { shard, .. } => Some(Self::Recount {
                shard: *shard,
                from: RecountFrom::Here,
            }),
            Self::DeadlineIndex { .. }
            | Self::Owners { .. }
            | Self::Parent { .. }
            | Self::Adopt { .. }
            | Self::ForgetReport { .. }
            | Self::ReportAgain { .. }
            | Self::References { .. }
            | Self::EndName { .. }
            | Self::Carry { .. }
            | Self::InodeDates { .. }
            | Self::NameIndex { .. }
            | Self::NameDates { .. } => None,
        }
    }
}

/// A name or old version on another shard than its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ForeignName {
    pub reference: ReferenceId,
    /// False for an old version.
    pub is_current: bool,
}

/// Why a fix ends a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NameEnd {
    /// The inode has another name, or is gone. An old version remains that does not own it.
    Moved,
    /// The inode is a removed directory. An old version remains that owns it.
    Removed,
}

/// Where a recount starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RecountFrom {
    Beginning,
    /// At the end of the last request.
    Here,
}

/// Names a dentry or old version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum OwnerKey {
    Current { name: EntryName, created: Time },
    OldVersion { dir: InodeId, key: VersionKey },
}

impl OwnerKey {
    pub const fn dir(&self) -> InodeId {
        match self {
            Self::Current { name, .. } => name.dir,
            Self::OldVersion { dir, .. } => *dir,
        }
    }

    pub const fn name(&self) -> &Name {
        match self {
            Self::Current { name, .. } => &name.name,
            Self::OldVersion { key, .. } => &key.name,
        }
    }
}

/// The ownership of an inode by a dentry or old version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Claim {
    pub inode: InodeId,
    /// The dentry or old version.
    pub owner: OwnerKey,
    /// Whether it owns the inode. If not, the name was moved away, and this is its trace.
    pub owned: bool,
    /// Whether the inode may be gone, because the collector is removing both.
    pub collecting: bool,
    /// The transaction that has locked the name.
    pub lock: Option<TransactionId>,
    /// Its reference, if the inode is a file of another shard with names in several directories.
    pub reference: Option<ReferenceId>,
}

impl Claim {
    /// Returns true for a dentry, and false for an old version.
    pub const fn is_current(&self) -> bool {
        match self.owner {
            OwnerKey::Current { .. } => true,
            OwnerKey::OldVersion { .. } => false,
        }
    }
}

/// A locked name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HeldLock {
    pub name: EntryName,
    pub transaction: TransactionId,
}

/// An inode that needs an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PresentInode {
    /// A published file or symlink.
    Published {
        inode: InodeId,
        /// Number of owning names on its shard, according to its counter.
        owners: u32,
        /// Number of names in its directory, according to its counter.
        links: u32,
    },
    /// A directory that is part of the tree, or barred.
    Directory {
        inode: InodeId,
        parent: InodeId,
        /// The transaction that bars it.
        barred: Option<TransactionId>,
    },
    /// A directory that was removed.
    Removed { inode: InodeId },
    /// A file or symlink with names in several directories.
    CrossLinked {
        inode: InodeId,
        /// Number of owning names on its shard, according to its counter.
        owners: u32,
        /// Number of owning names on other shards, according to its counter.
        away: u32,
    },
}

/// Position of fsck. Only the shard that made it can read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FsckCursor(#[serde(with = "serde_bytes")] pub Vec<u8>);

/// A part of a shard, checked in one consistent view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FsckPage {
    /// Certain damage within the shard.
    pub findings: Vec<Finding>,
    /// Dentries and old versions.
    pub claims: Vec<Claim>,
    pub inodes: Vec<PresentInode>,
    pub locks: Vec<HeldLock>,
    pub blocks: Vec<(BlockId, InodeId)>,
    /// Where to continue. `None` at the end.
    pub next: Option<FsckCursor>,
    /// At the end: whether the shard changed since the first page. Then the sums over all pages
    /// could not be compared.
    pub moved: bool,
}

/// Position of fsck in its check of tree totals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TreeCursor {
    Directory(InodeId),
    /// The totals that a directory (first) stores for a child (second).
    Child(InodeId, InodeId),
}

/// A directory without unreported changes. Its parent has its current totals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportedTree {
    pub dir: InodeId,
    /// The parent that received the report.
    pub parent: InodeId,
    pub totals: TreeTotals,
}

/// A part of the totals on a shard, in one consistent view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeFsckPage {
    /// Directories without unreported changes.
    pub reported: Vec<ReportedTree>,
    /// The totals that directories store for their children.
    pub known: Vec<TreeReport>,
    /// Where to continue; `None` at the end.
    pub next: Option<TreeCursor>,
}

/// A transaction in progress, with the inodes that it changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningTransaction {
    pub transaction: TransactionId,
    /// Inodes that it creates, moves, removes or replaces.
    pub inodes: Vec<InodeId>,
}

/// A part of the coordinator's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CdcFsckPage {
    /// What is wrong within the coordinator.
    pub findings: Vec<Finding>,
    /// Directories and their parents, in order.
    pub parents: Vec<(InodeId, InodeId)>,
    /// All transactions in progress, on each page.
    pub running: Vec<RunningTransaction>,
    /// Whether there are more parents.
    pub more: bool,
}
