//! Leases of directories. While a client holds a lease, other clients cannot change the directory
//! (ADR 49).

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeRequest};
use crate::{Attributes, Extent, InodeId, Name, NameHash, Time};

/// Requests or extends a lease of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRequest {
    /// The client, as in the ids of its changes.
    pub client: u64,
    /// The directory, on this shard. The lease of a frozen one promises nothing new, and only tells
    /// its names.
    pub dir: InodeId,
    /// The lease whose names the client has, if it wants no further ones. Otherwise 0.
    pub known: u64,
    /// The reply has at most so many names, and at most `LEASED_NAMES_MAX`. Of a larger directory
    /// it has none, unless the client asks for a range.
    pub names_max: u32,
    /// What the client wants to know about files.
    pub detail: LeaseDetail,
    /// The client accepts a long lease, and then awaits recalls as this owner. It answers a recall
    /// once it has stopped using the leases that it names. Restricted clients get none.
    pub recall_owner: Option<u64>,
}

/// Records that a directory may have long leases for the next minutes, so that the next leader
/// waits for them. A change of its names ends this time early. The leader proposes this itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AllowLongLeases {
    /// The directory, on this shard.
    pub dir: InodeId,
}

impl ChangeRequest for AllowLongLeases {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// What a lease includes about the files of its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseDetail {
    Attributes,
    /// Also the extents of small files. Restricted clients get none, because each file has its own
    /// permissions.
    Extents,
    /// Only the names in a range, or as many of its first ones as fit. It needs
    /// [`LEASED_RANGES`](crate::LEASED_RANGES).
    Range {
        hashes: HashRange,
        with_extents: bool,
    },
    /// A path lease. It covers only what a path through the directory needs: its attributes, its
    /// subdirectories and `.snapshots`. Its holder lets no kernel cache them, so a recall ends it
    /// at once. It needs [`LEASED_RANGES`](crate::LEASED_RANGES).
    Path,
}

impl LeaseDetail {
    pub const fn has_extents(self) -> bool {
        match self {
            Self::Attributes | Self::Path => false,
            Self::Extents => true,
            Self::Range { with_extents, .. } => with_extents,
        }
    }

    /// The same names without extents.
    #[must_use]
    pub const fn without_extents(self) -> Self {
        match self {
            Self::Attributes | Self::Extents => Self::Attributes,
            Self::Path => Self::Path,
            Self::Range { hashes, .. } => Self::Range {
                hashes,
                with_extents: false,
            },
        }
    }
}

/// A part of a listing: the names with these hashes, and those in between.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HashRange {
    pub first: NameHash,
    pub last: NameHash,
}

impl HashRange {
    /// The whole listing.
    pub const ALL: Self = Self::starting_at(NameHash(0));

    /// The rest of a listing.
    pub const fn starting_at(first: NameHash) -> Self {
        let last = NameHash(u64::MAX >> 1);
        Self { first, last }
    }

    pub const fn only(hash: NameHash) -> Self {
        let (first, last) = (hash, hash);
        Self { first, last }
    }

    /// Divides a listing into equal ranges, and returns the one with `hash`. Their number is the
    /// next power of two from `parts`.
    pub fn part_with(hash: NameHash, parts: u32) -> Self {
        let within = Self::ALL.last.0 >> u64::from(parts).next_power_of_two().ilog2();
        Self {
            first: NameHash(hash.0 & !within),
            last: NameHash(hash.0 | within),
        }
    }

    pub fn contains(self, hash: NameHash) -> bool {
        (self.first..=self.last).contains(&hash)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// Id of the lease, never 0. It stays the same while no other client could change the
    /// directory.
    pub id: u64,
    /// Duration in milliseconds, from the moment of the request. The lease is a long one if this
    /// exceeds [`LEASE_MS`](crate::LEASE_MS).
    pub ms: u32,
    pub attributes: Attributes,
    pub names: LeasedNames,
    /// Its parent, if it has no policy and no retention lock of its own. That saves the query
    /// `Directory`. Restricted clients are not told.
    pub inherits_from: Option<InodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasedName {
    pub name: Name,
    pub inode: InodeId,
    pub created: Time,
    /// Present if the lease covers the file or symlink: it is on this shard, has no other name and
    /// no draft, and no change of it is under way. A frozen directory may have it, too.
    pub file: Option<LeasedFile>,
}

/// A file that no other client changes while the lease lasts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasedFile {
    pub attributes: Attributes,
    /// All its extents, if the client asked for them and they fit into the reply. Repair may move
    /// their blocks during the lease.
    pub extents: Option<Vec<Extent>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeasedNames {
    /// The names that the client knows, including its own changes.
    AsKnown,
    /// All names, in the order of listings.
    All(Vec<LeasedName>),
    /// The directory has more names.
    TooMany,
    /// All names in a range that begins where the requested one does, in the order of listings.
    Range(HashRange, Vec<LeasedName>),
    /// Some or all subdirectories, for a path lease.
    Subdirectories(Vec<LeasedName>),
}

impl LeasedNames {
    /// The names that it tells, and the range in which there are no others.
    pub fn into_range(self) -> Option<(HashRange, Vec<LeasedName>)> {
        match self {
            Self::All(names) => Some((HashRange::ALL, names)),
            Self::Range(hashes, names) => Some((hashes, names)),
            Self::AsKnown | Self::TooMany | Self::Subdirectories(_) => None,
        }
    }
}
