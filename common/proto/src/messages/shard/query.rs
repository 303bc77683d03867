//! Reads of a shard.

use serde::{Deserialize, Serialize};

use super::VersionKey;
use crate::fsck::{FsckCursor, TreeCursor};
use crate::snapshot::SnapshotRange;
use crate::{BlockId, Cookie, DiskId, InodeId, Name, NameHash, Time, XattrName};

/// Position in a directory listing: the next entry is the first one after it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DirectoryCursor {
    /// Hash of the last name seen, or the hash to begin at.
    pub hash: NameHash,
    /// The last name seen; `None` to begin at the hash itself.
    pub name: Option<Name>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardQuery {
    /// The current dentry of a name. → `Dentry`
    Lookup { dir: InodeId, name: Name },
    /// Attributes. Transient files are found too. → `Attributes`
    Stat { inode: InodeId },
    /// A page of a directory in order of (hash, name). → `Listing`
    List {
        dir: InodeId,
        /// Where to begin; `None` for the beginning.
        after: Option<DirectoryCursor>,
        /// The maximum number of entries, at most `LIST_ENTRIES_MAX`.
        limit: u32,
    },
    /// Target of a symlink. → `Target`
    ReadLink { inode: InodeId },
    /// Extents from the one that holds byte `offset` on. → `Extents`
    Extents {
        file: InodeId,
        /// First byte of interest.
        offset: u64,
        /// The maximum number of extents.
        limit: u32,
        /// To read a transient file.
        cookie: Option<Cookie>,
        /// The version to read; `None` for the current one. Refused with `NoVersion` if the file
        /// has another one by now, and this one is gone.
        version: Option<InodeId>,
    },
    /// The parent, policies and attributes of a directory. → `Directory`
    Directory { dir: InodeId },
    /// Old versions in a directory, in order of (hash, name, time of removal). → `Versions`
    Versions {
        dir: InodeId,
        /// The last entry of the previous page.
        after: Option<VersionKey>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Transient files in order of their deadlines. → `Transients`
    VisitTransients {
        /// The last entry of the previous page.
        after: Option<(Time, InodeId)>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Directories of the shard in order of their ids. → `Inodes`
    VisitDirectories {
        /// The last entry of the previous page.
        after: Option<InodeId>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Files and symlinks of the shard in order of their ids, transient ones included. → `Inodes`
    VisitFiles {
        /// The last entry of the previous page.
        after: Option<InodeId>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Servers only: blocks to be erased, with capabilities. → `Garbage`
    VisitGarbage {
        /// The last entry of the previous page.
        after: Option<BlockId>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Files that have blocks on a disk. → `Inodes`
    FilesOnDisk {
        disk_id: DiskId,
        /// The last entry of the previous page.
        after: Option<InodeId>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// Counters of the shard. → `Usage`
    Usage,
    /// Resolves a path as far as this shard can: to the last name, to an inode that is not a
    /// directory, or to a directory of another shard. → `Walked`
    Walk {
        dir: InodeId,
        /// 1 to `WALK_NAMES_MAX` names.
        names: Vec<Name>,
    },
    /// One extended attribute. → `Xattr`
    GetXattr { inode: InodeId, name: XattrName },
    /// All extended attributes, in order of their names. → `Xattrs`
    ListXattrs { inode: InodeId },
    /// Checks a part of the shard. → `Fsck`
    Fsck {
        /// Where to resume; `None` for the beginning.
        after: Option<FsckCursor>,
        /// Number of records to check, roughly. At most `FSCK_RECORDS_MAX`.
        limit: u32,
    },
    /// The totals below a directory. They lag a few seconds per level of directories. → `Tree`
    Tree { dir: InodeId },
    /// The totals that directories of the shard store for their children, and those to be reported.
    /// → `TreeFsck`
    FsckTrees {
        /// Where to resume; `None` for the beginning.
        after: Option<TreeCursor>,
        /// Most directories and most children, at most `LIST_ENTRIES_MAX`.
        limit: u32,
    },
    /// A lock of another client that conflicts with this one. → `LockConflict`
    TestLock {
        file: InodeId,
        /// The client, as in `SetLocks`.
        client: u64,
        /// The lock that the client wants.
        wanted: super::LockRange,
    },
    /// Where the names of a published file or a draft are. → `Owners`
    Owners { file: InodeId },
    /// A page of a directory in the order of names. → `Sorted`
    ListSorted(super::SortedListing),
    /// Like `VisitDirectories`, only those with old versions. The others cost nothing. → `Inodes`
    VisitVersionDirectories {
        /// The last entry of the previous page.
        after: Option<InodeId>,
        /// The maximum number of entries.
        limit: u32,
        /// An earlier [`ChangeCounts::versions`](super::ChangeCounts::versions). The shard lists
        /// only the directories whose old versions have changed since, if it still knows them all.
        since: Option<u64>,
    },
    /// The snapshots and the schedule of a directory. → `Catalog`
    Catalog { tree: InodeId },
    /// Directories of the shard that have snapshots or a schedule, by their ids. → `Inodes`
    VisitCatalogs {
        /// The last entry of the previous page.
        after: Option<InodeId>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// The ranges of snapshots for which this shard keeps inodes, deleted or not. The listing has
    /// ended if the page is empty. → `Snapshots`
    VisitSnapshots {
        /// The last entry of the previous page.
        after: Option<SnapshotRange>,
    },
    /// The first of these frozen inodes, as many as fit into a reply. → `FrozenInodes`
    DescribeFrozen {
        /// At most `FROZEN_BATCH_MAX` inodes.
        inodes: Vec<InodeId>,
    },
    /// A page of a frozen directory, with digests. → `FrozenEntries`
    ListFrozen {
        /// The frozen directory.
        dir: InodeId,
        /// The smallest sort key that the page may have.
        #[serde(with = "serde_bytes")]
        from: Vec<u8>,
        selection: super::FrozenSelection,
    },
    /// The content on this shard that only snapshots hold. → `HeldSpace`
    HeldSpace {
        /// The `next` of the previous page.
        after: Option<(InodeId, InodeId)>,
    },
    /// The directories below one that are on its shard, the nearest first. → `Inodes`
    Subdirectories {
        dir: InodeId,
        /// Maximum number to return, at most `DELEGATION_DIRECTORIES_MAX`.
        limit: u32,
    },
    /// A part of a directory, with all that a copy of its files needs. → `Images`
    ListImages {
        /// The directory. It is in no snapshot.
        dir: InodeId,
        /// A frozen copy of it. The page then has only what differs from that.
        unless: Option<InodeId>,
        /// The `next` of the previous page.
        after: Option<DirectoryCursor>,
    },
    /// The frozen files that have content of this file or old version. → `HoldingFiles`
    HoldingFiles { file: InodeId },
    /// The settings of a directory, also of a removed one. It needs
    /// [`KEPT_SETTINGS`](crate::KEPT_SETTINGS). → `Settings`
    Settings { dir: InodeId },
    /// Like `Directory`, with the policies as they were set. `Directory` replaces a redundancy
    /// policy with schemes that clients of 0.3.0 can write. It needs
    /// [`SHARED_DOMAINS`](crate::SHARED_DOMAINS). → `Directory`
    Policies { dir: InodeId },
    /// The forms of extents under the policies that are set on this directory itself. It needs
    /// [`SHARED_DOMAINS`](crate::SHARED_DOMAINS). → `Forms`
    Forms { dir: InodeId },
    /// Old versions in a queue of a directory, in its order. Refused with `NotFound` until
    /// [`QueueVersions`](super::QueueVersions) has finished. It needs
    /// [`COLLECTION_QUEUES`](crate::COLLECTION_QUEUES). → `Versions`
    QueuedVersions {
        dir: InodeId,
        queue: super::VersionQueue,
        /// The earliest [time in the queue](super::VersionQueue::place_of).
        from: Time,
        /// The last entry of the previous page, which has that time.
        after: Option<VersionKey>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// The whole schedule of a directory. `Catalog` leaves its periods out. → `Schedule`
    Schedule { tree: InodeId },
    /// The records of up to [`USE_BATCH_MAX`](crate::last_use::USE_BATCH_MAX) subjects. It needs
    /// [`LAST_USE`](crate::LAST_USE). → `Uses`
    Uses { subjects: Vec<InodeId> },
    /// Directories of any shard for which this shard has queued files. Refused with `NotFound`
    /// until [`FillFlashQueues`](super::FillFlashQueues) has finished. → `Inodes`
    VisitFlashQueues {
        selection: super::QueueSelection,
        /// The last entry of the previous page.
        after: Option<InodeId>,
        /// The maximum number of entries.
        limit: u32,
    },
    /// The files that this shard has queued for a directory. → `FlashQueue`
    FlashQueue {
        dir: InodeId,
        /// The last entry of the previous page.
        after: Option<super::QueuedFile>,
        /// The maximum number of entries.
        limit: u32,
    },
}

impl ShardQuery {
    /// Up to `limit` extents of a published file, from the byte `offset` on.
    pub const fn current_extents(file: InodeId, offset: u64, limit: u32) -> Self {
        Self::Extents {
            file,
            cookie: None,
            version: None,
            offset,
            limit,
        }
    }

    /// Asks for a directory with its policies as they were set, in a cluster of this level.
    pub const fn directory(dir: InodeId, level: crate::FeatureLevel) -> Self {
        match level.permits(&crate::SHARED_DOMAINS) {
            true => Self::Policies { dir },
            false => Self::Directory { dir },
        }
    }

    /// The inode that it is about; `None` if it is about the whole shard.
    pub fn subject(&self) -> Option<InodeId> {
        match self {
            Self::Lookup { dir, .. }
            | Self::List { dir, .. }
            | Self::ListImages { dir, .. }
            | Self::Directory { dir }
            | Self::Settings { dir }
            | Self::Policies { dir }
            | Self::Forms { dir }
            | Self::Versions { dir, .. }
            | Self::QueuedVersions { dir, .. }
            | Self::Schedule { tree: dir }
            | Self::Walk { dir, .. }
            | Self::Catalog { tree: dir }
            | Self::ListFrozen { dir, .. }
            | Self::Tree { dir } => Some(*dir),
            Self::DescribeFrozen { inodes } => inodes.first().copied(),
            Self::ListSorted(listing) => Some(listing.dir),
            Self::Stat { inode }
            | Self::ReadLink { inode }
            | Self::GetXattr { inode, .. }
            | Self::ListXattrs { inode } => Some(*inode),
            Self::Extents { file, .. } | Self::TestLock { file, .. } | Self::Owners { file } => {
                Some(*file)
            }
            Self::VisitTransients { .. }
            | Self::VisitDirectories { .. }
            | Self::VisitVersionDirectories { .. }
            | Self::VisitFiles { .. }
            | Self::VisitGarbage { .. }
            | Self::FilesOnDisk { .. }
            | Self::VisitCatalogs { .. }
            | Self::VisitSnapshots { .. }
            | Self::HeldSpace { .. }
            | Self::HoldingFiles { .. }
            | Self::Subdirectories { .. }
            | Self::Uses { .. }
            | Self::VisitFlashQueues { .. }
            | Self::FlashQueue { .. }
            | Self::Usage
            | Self::Fsck { .. }
            | Self::FsckTrees { .. } => None,
        }
    }
}
