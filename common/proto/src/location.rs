//! Tells a process or a disk from its copies.
//!
//! A copy has all bytes of its original, so no label can tell them apart. Their *locations* differ.
//! The registry grants each name to one location, for as long as it hears from there.

use serde::{Deserialize, Serialize};

use crate::registry::TypedRequest;
use crate::{DiskId, Epoch, NodeId, ShardId};

/// Names one directory of one running kernel. A restart of the process keeps it. A copy of the
/// directory, another host or a reboot changes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocationId(pub u64);

/// Two random numbers on a disk, which show whether it has all blocks that it has acknowledged.
///
/// After writes, the disk draws a new `next`, but only once the registry has stored the old one.
/// So the registry always knows one of the two, unless the disk is an older state or another copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskMark {
    /// The number that the registry has stored.
    pub confirmed: u64,
    /// The number that the registry is asked to store.
    pub next: u64,
}

/// A process asks to act under its name, and to serve its disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocationClaim {
    pub node: NodeId,
    pub location: LocationId,
    /// Where it serves, `host:port`.
    pub address: String,
    /// The process has just bound this very address, so no predecessor can serve there.
    pub has_bound_address: bool,
    /// The disks that it finds in their places.
    pub disks: Vec<DiskClaim>,
}

impl TypedRequest for LocationClaim {
    type Reply = ClaimVerdicts;
}

/// A process asks to serve a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskClaim {
    pub disk_id: DiskId,
    /// Its key, which proves that the process has the disk.
    pub key: crate::DiskKey,
    pub location: LocationId,
    pub mark: DiskMark,
    /// The registry has refused the disk as a copy. The process only says that it is still there.
    pub was_refused: bool,
}

/// Whether a process or a disk may act under its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LocationVerdict {
    /// It may.
    Granted,
    /// Another location has the name, and the registry cannot tell yet whether that one lives.
    Waits,
    /// Another location has the name, and lives.
    Copy(NameOwner),
}

/// The process that has a name or a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameOwner {
    pub node: NodeId,
    /// Where it serves, `host:port`.
    pub address: String,
}

/// The answer to a [`LocationClaim`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimVerdicts {
    pub process: LocationVerdict,
    /// One verdict for each disk of the claim. Empty unless the process may act.
    pub disks: Vec<LocationVerdict>,
}

impl ClaimVerdicts {
    pub fn granted(claim: &LocationClaim) -> Self {
        Self {
            process: LocationVerdict::Granted,
            disks: vec![LocationVerdict::Granted; claim.disks.len()],
        }
    }
}

/// Most reviews in one reply. The others follow when these have ended.
pub const REVIEWS_MAX: usize = 1024;

/// The collectors have to look at every extent with a block on a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskReview {
    pub disk_id: DiskId,
    /// The epoch of the map when the review began. A further cause begins it anew.
    pub began: Epoch,
    /// The disk has changed its failure domain, so extents may have two blocks in that one.
    pub is_moved: bool,
    /// The disk came back in an older state, or as a copy, so it may lack blocks.
    pub is_behind: bool,
    /// The shards that may still have such extents.
    pub shards_left: Vec<ShardId>,
}

/// A collector has found all extents of some shards in order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReviewProgress {
    pub disk_id: DiskId,
    pub began: Epoch,
    pub shards: Vec<ShardId>,
}

impl TypedRequest for ReviewProgress {
    type Reply = ();
}
