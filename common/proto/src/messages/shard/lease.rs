//! Leases of directories. While a client holds a lease, other clients cannot change the directory
//! (ADR 49).

use serde::{Deserialize, Serialize};

use crate::{Attributes, InodeId, Name, Time};

/// Requests or extends a lease of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRequest {
    /// The client, as in the ids of its changes.
    pub client: u64,
    /// The directory, on this shard.
    pub dir: InodeId,
    /// The lease with which the client last received all names, if it still has them. Otherwise 0.
    pub known: u64,
}

/// A lease of a directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// Id of the lease, never 0. It stays the same while no other client could change the
    /// directory.
    pub id: u64,
    /// Duration in milliseconds, from the moment of the request.
    pub ms: u32,
    /// Attributes of the directory.
    pub attributes: Attributes,
    /// The names in the directory.
    pub names: LeasedNames,
}

/// A name in a leased directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeasedName {
    /// The name.
    pub name: Name,
    /// Its inode.
    pub inode: InodeId,
    /// Creation time of the name.
    pub created: Time,
}

/// The names that a lease covers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeasedNames {
    /// The names that the client knows, including its own changes.
    AsKnown,
    /// All names, at most `LEASED_NAMES_MAX`.
    All(Vec<LeasedName>),
    /// The directory has more names.
    TooMany,
}
