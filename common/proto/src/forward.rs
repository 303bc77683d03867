//! Forwards: where the bytes of an extent went when they were encoded anew (ADR 70).
//!
//! Repair, drain and balancing keep the bytes of each block, so its checksum finds it again.
//! Conversion and appends do not. For them the shard writes a forward, and the garbage collector
//! stores it on disks. A restore then follows the forwards from the extents of its backup.
//!
//! **Invariant:** a forward is on disks before the collector erases a block of its old extent.

use serde::{Deserialize, Serialize};

use crate::{
    Checksum, ClusterMap, DiskId, DiskInfo, DiskState, ExtentBlock, ExtentBody, ExtentLayout,
    InodeId, StorageClass,
};

/// Identifies the bytes of an extent's blocks. It stays the same when blocks move.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExtentFingerprint {
    pub layout: ExtentLayout,
    /// The checksum of each block.
    pub checksums: Vec<Checksum>,
}

impl ExtentFingerprint {
    pub fn of_blocks(layout: ExtentLayout, blocks: &[ExtentBlock]) -> Self {
        let checksums = blocks.iter().map(|block| block.checksum).collect();
        Self { layout, checksums }
    }
}

/// Says that a range of an old extent is now stored in another way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExtentForward {
    /// The inode, its version, and the file whose old version it is. The forward holds for no other
    /// file, because a client can choose the checksums and the new bytes of its own files.
    pub files: Vec<InodeId>,
    /// Why the bytes were encoded anew.
    pub cause: ForwardCause,
    pub from: ExtentFingerprint,
    /// The first byte of the range, counted from the start of the old extent.
    pub start: u64,
    /// The size of the range, in bytes.
    pub size: u64,
    /// Where the range is now.
    pub to: ForwardTarget,
}

/// Why bytes were encoded anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ForwardCause {
    /// A server converted them. They are right for all files that shared the old extent.
    Conversion,
    /// A client stored the end of its file anew.
    Append,
}

/// Where a range of bytes is stored.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ForwardTarget {
    /// In the metadata. These are the bytes.
    Inline(#[serde(with = "serde_bytes")] Vec<u8>),
    Hole,
    Blocks {
        /// The class of the new extent.
        class: StorageClass,
        extent: ExtentFingerprint,
        /// The first byte of the range, counted from the start of the new extent.
        start: u64,
    },
}

/// A range of an extent's bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContentPiece {
    /// Where the extent is stored.
    pub body: ExtentBody,
    /// The first byte, counted from the start of the extent.
    pub start: u64,
    /// The size, in bytes.
    pub size: u64,
}

/// The disks that may store forwards, the best first: one of each failure domain, then the others.
///
/// Each `key` gives another order ([rendezvous hashing]), which a new disk hardly changes.
///
/// [rendezvous hashing]: https://en.wikipedia.org/wiki/Rendezvous_hashing
pub fn forward_disks(map: &ClusterMap, key: u64) -> Vec<DiskId> {
    let stays = |info: &&DiskInfo| match info.state {
        DiskState::Active | DiskState::NoRead | DiskState::NoWrite => true,
        DiskState::Stale | DiskState::Decommissioned => false,
    };
    let mut disks: Vec<_> = map.disks.iter().filter(stays).collect();
    disks.sort_by_cached_key(|info| {
        Checksum::of_block([key.to_le_bytes(), info.disk_id.0.to_le_bytes()].as_flattened())
    });
    let mut domains = std::collections::BTreeSet::new();
    let (first, others): (Vec<_>, Vec<_>) = disks
        .into_iter()
        .partition(|info| domains.insert(info.domain));
    let all = first.into_iter().chain(others);
    all.map(|info| info.disk_id).collect()
}
