//! Recording, reading and releasing snapshots (ADR 93).
//!
//! Lists have at most [`FROZEN_BATCH_MAX`](crate::snapshot::FROZEN_BATCH_MAX) items.

use serde::{Deserialize, Serialize};

use super::{Alteration, ChangeFootprint, ChangeRequest, DirectoryCursor, JobProgress};
use crate::snapshot::{
    DigestDetail, MerkleDigest, SnapshotId, SnapshotInfo, SnapshotLineage, SnapshotOrigin,
    SnapshotRange, SnapshotSchedule, ThinnedSchedule,
};
use crate::tree::TreeSums;
use crate::{Attributes, Feature, FileTime, InodeId, Name, Time, Xattr};

/// Adds an unfinished snapshot to the catalog of a directory. An expired one gives way.
///
/// Refused with `Exists` if a snapshot has the name, with `SnapshotName` if none may have it, with
/// `CatalogHidden`, with `SnapshotBusy` while another client records one, and with
/// `TooManySnapshots`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginSnapshot {
    pub tree: InodeId,
    pub name: Name,
    pub origin: SnapshotOrigin,
    /// The original, if a mirror has received the snapshot.
    pub copy_of: Option<SnapshotLineage>,
}

impl ChangeRequest for BeginSnapshot {
    type Reply = Box<SnapshotInfo>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

impl BeginSnapshot {
    /// A snapshot that is no copy of another one.
    pub const fn new(tree: InodeId, name: Name, origin: SnapshotOrigin) -> Self {
        Self {
            tree,
            name,
            origin,
            copy_of: None,
        }
    }
}

/// Changes a snapshot in its catalog. Refused with `NoSnapshot` if it is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateSnapshot {
    pub snapshot: SnapshotId,
    pub update: SnapshotUpdate,
}

impl ChangeRequest for UpdateSnapshot {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        match self.alters_catalog() {
            true => ChangeFootprint::alters(Alteration::Catalog(self.snapshot.tree)),
            false => ChangeFootprint::NONE,
        }
    }
}

impl UpdateSnapshot {
    /// Returns true if it may change what `.snapshots` shows. A lease of the tree covers that.
    pub const fn alters_catalog(&self) -> bool {
        use SnapshotUpdate::{Delete, DeleteHeld, Expire, Hold, Publish, Release, Renew};
        match self.update {
            Publish(_) | Delete | DeleteHeld => true,
            Renew | Expire | Hold(_) | Release(_) => false,
        }
    }
}

/// A change of a snapshot in its catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotUpdate {
    /// Extends the deadline of an unfinished snapshot.
    Renew,
    Publish(TreeSums),
    /// Removes the snapshot. The collector then releases what it holds. Refused with `SnapshotBusy`
    /// while a mirror holds it, and with `Forbidden` if its origin protects it from this caller.
    Delete,
    /// Removes the snapshot if it is unfinished and its deadline has passed. Otherwise the change
    /// is refused with `Changed`.
    Expire,
    /// Sets or renews the hold of this holder.
    Hold(u64),
    /// Ends the holds of this holder on all snapshots of the directory.
    Release(u64),
    /// Like `Delete`, whatever holds the snapshot has. Only for operators.
    DeleteHeld,
}

/// Sets or clears the schedule of a directory. While the directory has a scheduled snapshot, a
/// client is refused with `Forbidden`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleSnapshots {
    pub tree: InodeId,
    pub schedule: Option<SnapshotSchedule>,
}

impl ChangeRequest for ScheduleSnapshots {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Like [`ScheduleSnapshots`], for a schedule that also keeps snapshots by period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleThinned {
    pub tree: InodeId,
    pub schedule: ThinnedSchedule,
}

impl ChangeRequest for ScheduleThinned {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        Some(&crate::THINNED_SCHEDULES)
    }
}

/// An inode as it was at the moment of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InodeImage {
    /// Its attributes. They name the inode and its content.
    pub attributes: Attributes,
    /// Its extended attributes, in the order of their names.
    pub xattrs: Vec<Xattr>,
}

/// Freezes directories of this shard, and files whose names are on other shards. The reply has the
/// frozen inodes in the same order. The rest of the chain inherits them.
///
/// Refused with `NoVersion` if the content of a file is gone, and with `NoSnapshot` if the snapshot
/// is no longer being recorded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FreezeInodes {
    pub snapshot: SnapshotId,
    /// Each inode, after the frozen directory that names it. For the root, that is the catalog.
    pub inodes: Vec<(InodeId, InodeImage)>,
    /// Frozen inodes that the snapshot would inherit, but that have left the tree.
    pub departed: Vec<InodeId>,
}

impl ChangeRequest for FreezeInodes {
    type Reply = Vec<InodeId>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Like [`FreezeInodes`], and also removes dirty rows that the snapshot has read (ADR 135). It
/// needs [`DIRTY_NAMES`](crate::DIRTY_NAMES).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FreezeAndClean {
    pub freeze: FreezeInodes,
    pub rows: DirtyRows,
}

impl ChangeRequest for FreezeAndClean {
    type Reply = Vec<InodeId>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        Some(&crate::DIRTY_NAMES)
    }
}

/// The rows of a [`DirtyPage`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirtyRows {
    /// Where the page begins.
    #[serde(with = "serde_bytes")]
    pub from: Vec<u8>,
    /// The log time of the pinned state. Later rows stay.
    pub until: Time,
}

/// Records how frozen directories differ from their last snapshots. Refused like [`FreezeInodes`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordEntries {
    /// The snapshot, which has frozen the directories.
    pub snapshot: SnapshotId,
    pub entries: Vec<RecordedEntry>,
}

impl ChangeRequest for RecordEntries {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// A name in a frozen directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedEntry {
    /// The frozen directory.
    pub dir: InodeId,
    pub name: Name,
    /// What it refers to. [`EntryTarget::Inode`] names a result of [`FreezeInodes`].
    pub target: EntryTarget,
}

/// What a name refers to at the moment of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryTarget {
    Gone,
    /// A file or symlink on the shard of the directory.
    File(Box<InodeImage>),
    /// A directory, or a file of another shard.
    Inode(InodeId),
}

/// Stores the digests of frozen inodes. The digest of a root goes to the catalog, too. Refused with
/// `Changed` if an inode has another digest, and with `NoSnapshot` if it is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreDigests {
    pub digests: Vec<(InodeId, MerkleDigest, DigestDetail)>,
}

impl ChangeRequest for StoreDigests {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Servers only: releases a part of what this shard keeps for snapshots of which none is in
/// their catalog. A repeat succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseSnapshot {
    /// The snapshots, as `VisitSnapshots` lists them.
    pub range: SnapshotRange,
}

impl ChangeRequest for ReleaseSnapshot {
    type Reply = JobProgress;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Reads of the pinned state from which a client records a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CaptureQuery {
    /// The first of these inodes, as many as fit into a reply. → `Images`
    Images {
        /// The snapshot that is being recorded.
        snapshot: SnapshotId,
        /// Each inode, after the frozen directory that names it.
        inodes: Vec<(InodeId, InodeId)>,
    },
    /// How a part of a directory differs from its frozen copy. → `Differences`
    Differences {
        /// The frozen directory.
        dir: InodeId,
        /// The `next` of the previous page.
        after: Option<DirectoryCursor>,
    },
    /// The members that may have changed since the previous snapshot. This query and the following
    /// ones need [`DIRTY_NAMES`](crate::DIRTY_NAMES). → `Dirty`
    Dirty {
        snapshot: SnapshotId,
        /// The `next` of the previous page, or nothing.
        #[serde(with = "serde_bytes")]
        from: Vec<u8>,
    },
    /// Describes frozen inodes that the snapshot inherits. → `Members`
    Members {
        snapshot: SnapshotId,
        inodes: Vec<InodeId>,
    },
    /// Like `Differences`, for some names of an inherited directory. The sums say by how much its
    /// files have grown, modulo 2^n. → `Differences`
    Changes {
        dir: InodeId,
        after: Option<DirectoryCursor>,
        scope: ComparedNames,
    },
}

/// The names of a directory that a snapshot compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ComparedNames {
    /// Those that may have changed since the previous snapshot.
    Dirty,
    All,
    /// The directory has left the tree, so all its entries count as gone.
    Departed,
}

/// A part of what has changed in a tree on one shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirtyPage {
    /// The members that have changed, and the directories in which a name has.
    pub members: Vec<InheritedMember>,
    /// The rows to remove, if the page has any.
    pub rows: Option<DirtyRows>,
    /// False if the shard has members from before feature level 2, whose changes it does not know.
    pub is_complete: bool,
    /// The sums of the previous snapshot, if this shard has the catalog, and the new snapshot may
    /// build on that one.
    pub previous: Option<TreeSums>,
    /// The `from` of the next page, if there is one.
    #[serde(with = "serde_bytes")]
    pub next: Option<Vec<u8>>,
}

/// A directory of the previous snapshot, or a file whose name is on another shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InheritedMember {
    pub frozen: InodeId,
    /// The inode that it is a copy of.
    pub source: InodeId,
    /// The frozen directory that names it. `None` if it is a file that may have several names.
    pub parent: Option<InodeId>,
    /// What each of its names has added to the sums of the snapshot.
    pub sums: TreeSums,
}

/// Answers to a [`CaptureQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CaptureReply {
    /// The inodes, in the order of the query.
    Images(Vec<CapturedInode>),
    Differences(DirectoryDifferences),
    Dirty(DirtyPage),
    Members(Vec<InheritedMember>),
}

/// How a part of a directory differs from its frozen copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryDifferences {
    /// The names that differ, and all names of directories and of files of other shards.
    pub entries: Vec<NameDifference>,
    /// The sums of the files of this shard in that part, changed or not.
    pub sums: TreeSums,
    /// Where the next page begins, if there may be one.
    pub next: Option<DirectoryCursor>,
}

/// A frozen inode with all that a copy of it needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrozenInode {
    pub attributes: Attributes,
    /// The inode that it is a copy of. Hard links have the same source.
    pub source: InodeId,
    /// Its extended attributes, in the order of their names.
    pub xattrs: Vec<Xattr>,
    /// Its digest, once a client has computed it.
    pub digest: Option<MerkleDigest>,
    /// What was computed with its digest, or with that of an earlier state.
    pub detail: DigestDetail,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrozenEntry {
    pub name: Name,
    pub inode: InodeId,
    /// What the shard of the directory tells about it.
    pub details: EntryDetails,
}

/// What a listing of a frozen directory has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FrozenSelection {
    All,
    /// If this frozen directory is a copy of the same directory in a snapshot of the same tree, the
    /// page leaves out files that were recorded once for both. If the snapshots share the whole
    /// subtree, it leaves out all entries. The directory must be on the same shard.
    UnlessIn(InodeId),
    /// All entries, but of a file with a digest only [`EntryDetails::Hashed`].
    Digests,
}

/// What a listing tells about a frozen inode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryDetails {
    /// Nothing: it is a directory, or a file of another shard.
    Elsewhere,
    /// All that the digest of its directory needs. It has one name, and no extended attributes.
    Hashed {
        uid: u32,
        gid: u32,
        mtime: FileTime,
        /// The `mode` of its attributes.
        mode: u32,
        digest: MerkleDigest,
    },
    Whole(Box<FrozenInode>),
}

/// A page of a frozen directory, in the order of [sort keys](super::SortedListing).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrozenPage {
    /// The entries. A page may be empty although another one follows.
    pub entries: Vec<FrozenEntry>,
    /// The `from` of the next page, if there may be one.
    #[serde(with = "serde_bytes")]
    pub next: Option<Vec<u8>>,
}

/// A page of the space that only snapshots hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldSpacePage {
    /// The sums by the directory with the snapshots. Content that the snapshots of several
    /// directories hold counts for one of them.
    pub trees: Vec<(InodeId, TreeSums)>,
    /// The `after` of the next page, if there may be one.
    pub next: Option<(InodeId, InodeId)>,
}

/// A frozen file that keeps the content of another inode from being erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldingFile {
    /// The directory with the snapshots.
    pub tree: InodeId,
    pub frozen: InodeId,
}

/// A pinned inode, and what its snapshot has of it so far.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapturedInode {
    pub image: InodeImage,
    /// The frozen copy that the snapshot inherits from its chain, or has made already.
    pub inherited: Option<InodeId>,
    /// Whether that copy has these attributes and, unless it has hard links, this parent.
    pub is_unchanged: bool,
}

/// A name that may differ between a directory and its frozen copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameDifference {
    pub name: Name,
    /// What it refers to in the directory.
    pub target: EntryTarget,
    /// What it refers to in the copy, if that is a result of [`FreezeInodes`].
    pub recorded: Option<InodeId>,
}
