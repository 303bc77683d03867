//! The values of the table of snapshots (ADR 93).

use eggs_machine::Stored;
use eggs_proto::shard::{ContentPart, FrozenInode, InodeImage};
use eggs_proto::snapshot::{
    DigestDetail, KeptPeriods, MerkleDigest, SnapshotCatalog, SnapshotId, SnapshotRange,
};
use eggs_proto::tree::TreeSums;
use eggs_proto::{Attributes, InodeId};
use serde::{Deserialize, Serialize};

use crate::keys::snapshot::CopySeries;

/// The snapshots and the schedule of a directory. An empty catalog has no row.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CatalogRecord(pub(crate) SnapshotCatalog);

/// The periods of a schedule. One without any has no row.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct PeriodsRecord(pub(crate) KeptPeriods);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FrozenRecord {
    /// Its source at the moment of the snapshot.
    pub(crate) image: InodeImage,
    pub(crate) digest: Option<MerkleDigest>,
    pub(crate) detail: DigestDetail,
    pub(crate) body: FrozenBody,
}

/// What only a frozen directory or only a frozen file has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FrozenBody {
    /// A directory names the snapshot that has made it, and its parent in that one.
    Directory {
        snapshot: SnapshotId,
        parent: InodeId,
    },
    /// A file or symlink may belong to several snapshots of one tree.
    File {
        /// The inodes whose first bytes are the content, in order. The first part starts at zero,
        /// and may be empty.
        parts: Vec<ContentPart>,
        /// The number of entries of this shard and of members that refer to the file.
        references: u32,
        /// The series and the first snapshot of its entry, as long as it has had only that one.
        home: Option<(CopySeries, u64)>,
    },
}

/// An inode that a range of snapshots keeps until it is released.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct MemberRecord {
    pub(crate) frozen: InodeId,
    /// Set while a directory is being released: the key from which its entries are still unchecked.
    #[serde(with = "serde_bytes")]
    pub(crate) unswept: Option<Vec<u8>>,
}

/// Finds a member by its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CopyRecord {
    pub(crate) frozen: InodeId,
    pub(crate) range: SnapshotRange,
}

/// A name in a range of snapshots. The key has the beginning of the range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntryRecord {
    /// The number of the first snapshot that no longer has the entry, if there has been one.
    pub(crate) end: Option<u64>,
    /// The frozen inode. A directory has its number at position 0.
    pub(crate) inode: InodeId,
    /// The attributes of its source, if that is a file of this shard.
    pub(crate) source: Option<Attributes>,
}

/// The frozen files whose content an inode has, the oldest one first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct HoldList(pub(crate) Vec<ContentHold>);

/// A frozen file that holds the content of an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContentHold {
    pub(crate) frozen: InodeId,
    /// The directory with the snapshots.
    pub(crate) tree: InodeId,
    /// How many of the inode's first bytes the frozen file has.
    pub(crate) bytes: u64,
}

/// The trees that note the changes of an inode.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct TrackerList(pub(crate) Vec<Tracker>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Tracker {
    pub(crate) tree: InodeId,
    /// The frozen directory that had a name of the inode when it was last frozen.
    pub(crate) parent: InodeId,
}

/// The size of a file that only snapshots hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeldSums(pub(crate) TreeSums);

impl Stored for CatalogRecord {
    const WHAT: &'static str = "catalogs of snapshots";
}
impl Stored for PeriodsRecord {
    const WHAT: &'static str = "periods of schedules";
}
impl Stored for FrozenRecord {
    const WHAT: &'static str = "frozen inodes";
    const VERSION: u8 = 2;
}
impl Stored for MemberRecord {
    const WHAT: &'static str = "members of snapshots";
}
impl Stored for CopyRecord {
    const WHAT: &'static str = "copies of inodes";
}
impl Stored for EntryRecord {
    const WHAT: &'static str = "entries of snapshots";
}
impl Stored for HoldList {
    const WHAT: &'static str = "holds";
}
impl Stored for TrackerList {
    const WHAT: &'static str = "trackers of inodes";
}
impl Stored for HeldSums {
    const WHAT: &'static str = "held space";
}

impl FrozenRecord {
    /// The reply to `stat`.
    pub(crate) const fn to_stat(&self, id: InodeId) -> Attributes {
        frozen_attributes(id, self.image.attributes)
    }

    pub(crate) fn into_details(self, id: InodeId) -> FrozenInode {
        FrozenInode {
            attributes: self.to_stat(id),
            source: self.image.attributes.inode,
            xattrs: self.image.xattrs,
            digest: self.digest,
            detail: self.detail,
        }
    }
}

impl EntryRecord {
    /// Returns true if the snapshot with this number has the entry, whose range begins at `first`.
    pub(crate) fn is_in(&self, first: u64, number: u64) -> bool {
        first <= number && self.end.is_none_or(|end| number < end)
    }
}

pub(crate) const fn frozen_attributes(id: InodeId, source: Attributes) -> Attributes {
    Attributes {
        inode: id,
        version: id,
        ..source
    }
}

/// Returns true if a file has not changed. Each change sets its ctime, also one of an extended
/// attribute. A conversion changes only its space on disks, and does not count.
pub(crate) fn is_unchanged(before: &Attributes, after: &Attributes) -> bool {
    let physical_bytes = after.physical_bytes;
    let before = Attributes {
        physical_bytes,
        ..*before
    };
    before == *after
}
