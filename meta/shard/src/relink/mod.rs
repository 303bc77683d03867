//! Finds the content of files after the state of their shard went back in time (ADR 70).
//!
//! A [`ShardSurvey`] compares one consistent state of a shard with the blocks on the disks. For the
//! extents that lack blocks, it then looks in this order:
//!
//! 1. A block that moved has kept its size and checksum. The extent adopts it.
//! 2. An extent that was converted has a forward. The extent adopts the new encoding.
//! 3. Other bytes are copied from where the forwards lead.
//!
//! The caller does all I/O. It lists the disks before it pins the state.
//!
//! **Invariant:** no two extents adopt the same block, unless they shared their blocks before.
//!
//! **Invariant:** a block that an extent may lack is never reported as unnamed.

mod forward_index;
mod plan;
mod pool;
mod survey;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use eggs_proto::{BlockId, Checksum, DiskId, FailureDomainId, StorageClass};

pub use forward_index::ForwardIndex;
pub use plan::{RelinkPlan, RelinkStep};
pub use survey::ShardSurvey;

pub type BlockPlace = (DiskId, BlockId);

pub type RecordedChecksums = BTreeMap<BlockPlace, Checksum>;

/// All disks that the registry knows.
pub type KnownDisks = BTreeMap<DiskId, KnownDisk>;

/// A disk that the registry knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownDisk {
    pub domain: FailureDomainId,
    pub class: StorageClass,
    pub is_listed: bool,
}
