//! Leases of directories. While a client holds a lease, other clients cannot change the directory
//! (ADR 49).

use serde::{Deserialize, Serialize};

use crate::{Attributes, Extent, InodeId, Name, Time};

/// Requests or extends a lease of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRequest {
    /// The client, as in the ids of its changes.
    pub client: u64,
    /// The directory, on this shard.
    pub dir: InodeId,
    /// The lease with which the client last received all names, if it still has them. Otherwise 0.
    pub known: u64,
    /// The reply has no names if the directory has more than these, or than `LEASED_NAMES_MAX`.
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

/// What a lease includes about the files of its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseDetail {
    Attributes,
    /// Also the extents of small files. Restricted clients get none, because each file has its own
    /// permissions.
    Extents,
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
    /// no draft, and no change of it is under way.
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
}
