//! Inode ids: kind in bits 51–52, owning shard in the low byte, a counter in bits 8–49.
//!
//! Bit 50 marks the read-only inodes of snapshots (ADR 93). With the kind 0, it marks the directory
//! `.snapshots` of the directory with the same counter.
//!
//! **Invariant:** the shard that can answer for an inode is computed from the id alone.
//!
//! **Invariant:** every id is below 2^53. JavaScript, JSON readers and other programs keep inode
//! numbers in doubles, which round larger ones.

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::ShardId;
use crate::snapshot::CHAIN_LENGTH;

const KIND_SHIFT: u32 = 51;
const READ_ONLY: u64 = 1 << 50;
const COUNTER_MAX: u64 = (READ_ONLY >> 8) - 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum InodeKind {
    Directory,
    File,
    /// Holds a target path.
    Symlink,
}

impl InodeKind {
    const fn bits(self) -> u64 {
        match self {
            Self::Directory => 1,
            Self::File => 2,
            Self::Symlink => 3,
        }
    }
}

/// A number of the mounts and of the metadata alike.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[serde(try_from = "u64", into = "u64")]
#[display("{_0:#016x}")]
pub struct InodeId(u64);

/// The number is not an inode id: its kind bits are unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:#x} is not an inode id")]
pub struct NotAnInodeId(pub u64);

impl InodeId {
    /// The root directory, on shard 0.
    pub const ROOT: Self = Self(InodeKind::Directory.bits() << KIND_SHIFT);

    /// Builds an id. The counter wraps at 2^42, which no shard reaches.
    pub const fn new(kind: InodeKind, shard: ShardId, counter: u64) -> Self {
        Self((kind.bits() << KIND_SHIFT) | ((counter & COUNTER_MAX) << 8) | shard.0 as u64)
    }

    pub const fn kind(self) -> InodeKind {
        match self.0 >> KIND_SHIFT {
            0 | 1 => InodeKind::Directory,
            2 => InodeKind::File,
            _ => InodeKind::Symlink, // 3: other values are refused by `try_from`
        }
    }

    pub const fn shard(self) -> ShardId {
        ShardId((self.0 & 0xff) as u8)
    }

    /// The counter between kind and shard.
    pub const fn counter(self) -> u64 {
        (self.0 >> 8) & COUNTER_MAX
    }

    pub const fn get(self) -> u64 {
        self.0
    }

    /// The number of a directory that a shard makes in place of this new inode. It has the highest
    /// bit of the counter, which the numbers of the coordinator lack.
    #[must_use]
    pub const fn to_subdirectory(self) -> Self {
        Self::new(
            InodeKind::Directory,
            self.shard(),
            self.counter() | (COUNTER_MAX / 2 + 1),
        )
    }

    /// Returns true if this is the number of a directory that a shard has made by itself.
    pub const fn is_subdirectory(self) -> bool {
        self.0 == self.to_subdirectory().0
    }

    /// The number of a frozen inode with the same kind, counter and shard.
    #[must_use]
    pub const fn to_frozen(self) -> Self {
        Self(self.0 | READ_ONLY)
    }

    /// For a frozen directory, the position of its snapshot in its chain.
    pub const fn chain_position(self) -> u64 {
        self.counter() % CHAIN_LENGTH
    }

    /// The number of a frozen inode in another snapshot of its chain, which is given by its
    /// position or its number. Only a directory has one for each snapshot.
    #[must_use]
    pub fn at_position(self, position: u64) -> Self {
        if !self.is_frozen() || !self.is_directory() {
            return self;
        }
        Self(self.0 - (self.chain_position() << 8) + ((position % CHAIN_LENGTH) << 8))
    }

    /// Returns true if the inode belongs to a snapshot. It never changes, and its number is never
    /// used again, so clients may cache it without a lease.
    pub const fn is_frozen(self) -> bool {
        self.is_read_only() && self.0 >> KIND_SHIFT != 0
    }

    /// Returns true if the inode is frozen, or is a directory `.snapshots`.
    pub const fn is_read_only(self) -> bool {
        self.0 & READ_ONLY != 0
    }

    /// The number of the directory `.snapshots` of this directory.
    #[must_use]
    pub const fn to_catalog(self) -> Self {
        Self(self.0 & (READ_ONLY - 1) | READ_ONLY)
    }

    /// The directory whose snapshots this one lists, if this is a directory `.snapshots`.
    pub const fn catalog_owner(self) -> Option<Self> {
        match self.0 >> KIND_SHIFT {
            0 => Some(Self(self.0 & !READ_ONLY | Self::ROOT.0)),
            _ => None,
        }
    }

    pub fn is_directory(self) -> bool {
        self.kind() == InodeKind::Directory
    }
}

impl TryFrom<u64> for InodeId {
    type Error = NotAnInodeId;

    fn try_from(raw: u64) -> Result<Self, NotAnInodeId> {
        match raw / READ_ONLY {
            1..=7 => Ok(Self(raw)),
            _ => Err(NotAnInodeId(raw)),
        }
    }
}

impl From<InodeId> for u64 {
    fn from(id: InodeId) -> Self {
        id.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn inode_parts_round_trip() {
        for kind in [InodeKind::Directory, InodeKind::File, InodeKind::Symlink] {
            let id = InodeId::new(kind, ShardId(0xa7), 0x123_4567_89ab);
            assert_eq!(
                (id.kind(), id.shard(), id.counter()),
                (kind, ShardId(0xa7), 0x123_4567_89ab)
            );
            assert_eq!(InodeId::try_from(id.get()), Ok(id));
        }
    }

    #[test]
    fn unknown_kinds_are_refused() {
        for raw in [0, 1, 1 << 49, 1 << 53, 1 << 61, u64::MAX] {
            assert_eq!(InodeId::try_from(raw), Err(NotAnInodeId(raw)));
        }
    }

    #[test]
    fn doubles_hold_every_id() {
        let largest = InodeId::new(InodeKind::Symlink, ShardId(u8::MAX), u64::MAX);
        let largest = largest.to_frozen().get();
        assert_eq!(largest, (1 << 53) - 1);
        assert_eq!(largest as f64 as u64, largest);
    }

    #[test]
    fn catalog_is_a_read_only_directory_that_may_change() {
        let other = InodeId::new(InodeKind::Directory, ShardId(9), 77);
        for dir in [InodeId::ROOT, other] {
            let (catalog, frozen) = (dir.to_catalog(), dir.to_frozen());
            assert_eq!(InodeId::try_from(catalog.get()), Ok(catalog));
            assert_eq!(
                (catalog.catalog_owner(), catalog.shard()),
                (Some(dir), dir.shard())
            );
            assert!(catalog.is_directory() && catalog.is_read_only() && !catalog.is_frozen());
            assert!(frozen.is_directory() && frozen.is_frozen() && !dir.is_read_only());
            assert_eq!((frozen.catalog_owner(), dir.catalog_owner()), (None, None));
        }
    }

    #[test]
    fn root_is_pinned() {
        assert_eq!(InodeId::ROOT.get(), 0x0008_0000_0000_0000);
    }
}
