//! Extents: how a byte range of a file is stored.
//!
//! The bytes of an extent fill its stripes row by row: cell 0 of stripe 0 is in block 0, cell 1 in
//! block 1, and so on. After `D` cells the next stripe begins. All cells have the same size, a
//! multiple of [`PAGE_BYTES`], and the end is padded with zeros. Blocks `D..D+P` hold the parity
//! cells.
//!
//! An edit splits an extent into *slices*, which keep its blocks and use only some of their pages.
//!
//! **Invariant:** the extents of a published file cover `0..size` without gaps or overlaps.

use std::collections::BTreeSet;
use std::ops::Range;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::{
    BLOCK_BYTES_MAX, BlockId, Checksum, DiskId, EXTENT_BYTES_MAX, PAGE_BYTES, STRIPES_MAX, Scheme,
};

/// Classes of disks. A policy chooses one by size.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[display(rename_all = "UPPERCASE")]
pub enum StorageClass {
    Hdd,
    /// Solid-state disks.
    Flash,
}

impl StorageClass {
    /// The class that helps out if this one has too few disks.
    pub const fn other(self) -> Self {
        match self {
            Self::Hdd => Self::Flash,
            Self::Flash => Self::Hdd,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ExtentLayout {
    pub scheme: Scheme,
    /// Number of stripes, at least 1.
    pub stripes: u32,
    /// Bytes of one cell, a multiple of [`PAGE_BYTES`].
    pub cell_bytes: u32,
}

/// The position of a byte in an extent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CellPosition {
    pub stripe: u32,
    /// The data block, `0..D`.
    pub block: u8,
    pub block_offset: u64,
    /// Bytes from here to the end of the cell.
    pub cell_remaining: u32,
}

impl ExtentLayout {
    /// The layout for `size` bytes with stripes of about `stripe_bytes`: as many stripes as fit,
    /// or one less if that saves much padding, and cells just large enough. `size` must be at
    /// least 1.
    pub fn for_size(size: u64, scheme: Scheme, stripe_bytes: u32) -> Self {
        let stripes = (size / u64::from(stripe_bytes.max(1))).clamp(1, u64::from(STRIPES_MAX));
        let row_bytes = u64::from(scheme.data.max(1)) * PAGE_BYTES as u64;
        let pages_of = |stripes: u64| size.max(1).div_ceil(stripes * row_bytes);
        let rows = |stripes: u64| stripes * pages_of(stripes);
        // Each cell is padded to whole pages. With slightly larger stripes, that may cost less.
        let is_wasteful = stripes > 8 && rows(stripes) * row_bytes - size > size / 50;
        let stripes = stripes - u64::from(is_wasteful && rows(stripes - 1) < rows(stripes));
        let pages = pages_of(stripes);
        let cell_bytes = u32::try_from(pages * PAGE_BYTES as u64).unwrap_or(u32::MAX);
        Self {
            scheme,
            stripes: stripes as u32,
            cell_bytes,
        }
    }

    /// Size of each block in bytes.
    pub const fn block_bytes(&self) -> u64 {
        self.stripes as u64 * self.cell_bytes as u64
    }

    /// Most data bytes in this layout.
    pub const fn capacity(&self) -> u64 {
        self.block_bytes() * self.scheme.data as u64
    }

    /// Bytes on disk, parity included.
    pub const fn physical_bytes(&self) -> u64 {
        self.block_bytes() * self.scheme.blocks() as u64
    }

    /// Whether this layout suits `size` bytes: within all limits, without unused rows of pages.
    pub fn fits_size(&self, size: u64) -> bool {
        self.can_hold(size)
            && self.capacity() - size
                < u64::from(self.stripes) * u64::from(self.scheme.data) * PAGE_BYTES as u64
    }

    /// Whether `size` bytes can be the beginning of data in this layout. A file that shares an
    /// extent with an older version may use only a part of it.
    pub fn can_hold(&self, size: u64) -> bool {
        self.scheme.is_valid()
            && (1..=STRIPES_MAX).contains(&self.stripes)
            && self.cell_bytes > 0
            && (self.cell_bytes as usize).is_multiple_of(PAGE_BYTES)
            && self.block_bytes() <= BLOCK_BYTES_MAX
            && (1..=EXTENT_BYTES_MAX).contains(&size)
            && size <= self.capacity()
    }

    /// Finds byte `offset` of the extent.
    pub fn locate(&self, offset: u64) -> CellPosition {
        let cell = u64::from(self.cell_bytes);
        let row = cell * u64::from(self.scheme.data);
        let (stripe, in_row) = (offset / row, offset % row);
        let in_cell = in_row % cell;
        CellPosition {
            stripe: stripe as u32,
            block: (in_row / cell) as u8,
            block_offset: stripe * cell + in_cell,
            cell_remaining: (cell - in_cell) as u32,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum BlockState {
    /// Permitted to be written, without a proof yet.
    Pending,
    /// Proved to be stored.
    Stored,
    /// Never written, because too few failure domains were healthy. The garbage collector will
    /// rebuild it.
    Missing,
    /// Was stored, but a check found it corrupt or absent. Some of its pages may be intact. The
    /// garbage collector will rebuild it.
    Damaged,
}

impl BlockState {
    /// Returns true if a disk has proved that it stored the block.
    pub const fn was_stored(self) -> bool {
        match self {
            Self::Stored | Self::Damaged => true,
            Self::Pending | Self::Missing => false,
        }
    }
}

impl ExtentBlock {
    /// The number of different disks that these blocks name.
    pub fn count_disks<'a>(blocks: impl IntoIterator<Item = &'a Self>) -> usize {
        let disks = blocks.into_iter().map(|block| block.disk_id);
        std::collections::BTreeSet::from_iter(disks).len()
    }

    /// The disk of the block. [`DiskId::NOWHERE`] for a missing one.
    pub fn location(&self) -> DiskId {
        match self.state {
            BlockState::Pending | BlockState::Stored | BlockState::Damaged => self.disk_id,
            BlockState::Missing => DiskId::NOWHERE,
        }
    }

    /// The disk of the block, unless it is missing.
    pub fn place(&self) -> Option<DiskId> {
        (self.state != BlockState::Missing).then_some(self.disk_id)
    }

    /// The disk under which repair finds the block. [`DiskId::NOWHERE`] for a missing or
    /// damaged one.
    pub fn repair_list(&self) -> DiskId {
        match self.state {
            BlockState::Pending | BlockState::Stored => self.disk_id,
            BlockState::Missing | BlockState::Damaged => DiskId::NOWHERE,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentBlock {
    pub block: BlockId,
    pub disk_id: DiskId,
    pub checksum: Checksum,
    pub state: BlockState,
}

/// How the bytes of an extent are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExtentBody {
    /// In the metadata.
    Inline(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Zeros, which need no space.
    Hole,
    /// In blocks: `D` data blocks, then `P` parity blocks.
    Blocks {
        class: StorageClass,
        layout: ExtentLayout,
        /// The blocks in order.
        blocks: Vec<ExtentBlock>,
    },
}

/// A byte range of a file stored in one way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extent {
    /// First byte in the file.
    pub offset: u64,
    /// Bytes of the file.
    pub size: u64,
    pub body: ExtentBody,
    /// Set if the extent is a slice of what its blocks store.
    pub slice: Option<ExtentSlice>,
}

/// Where the bytes of an extent are within its blocks (ADR 101).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentSlice {
    /// The number of stored bytes before them, a multiple of [`PAGE_BYTES`].
    pub skipped: u64,
    /// The number of bytes that the blocks store, without padding.
    pub stored: u64,
}

/// Finds one extent for each set of blocks of a file, so that maintenance does no work twice.
#[derive(Debug, Default)]
pub struct DistinctBlocks(BTreeSet<BlockId>);

impl DistinctBlocks {
    /// Returns false for a slice of the same blocks as an earlier one.
    pub fn is_first(&mut self, extent: &Extent) -> bool {
        let first = extent.slice.and_then(|_| extent.first_block());
        first.is_none_or(|block| self.0.insert(block))
    }
}

impl Extent {
    /// An extent that shows all of its body.
    pub const fn whole(offset: u64, size: u64, body: ExtentBody) -> Self {
        Self {
            offset,
            size,
            body,
            slice: None,
        }
    }

    /// First byte after the extent.
    pub const fn end(&self) -> u64 {
        self.offset.saturating_add(self.size)
    }

    /// Whether all blocks are written or known to be missing, so that the file may be published.
    pub fn is_certified(&self) -> bool {
        match &self.body {
            ExtentBody::Inline(_) | ExtentBody::Hole => true,
            ExtentBody::Blocks { blocks, .. } => blocks
                .iter()
                .all(|block| block.state != BlockState::Pending),
        }
    }

    /// The first block. All extents with the same blocks have the same one.
    pub fn first_block(&self) -> Option<BlockId> {
        match &self.body {
            ExtentBody::Inline(_) | ExtentBody::Hole => None,
            ExtentBody::Blocks { blocks, .. } => blocks.first().map(|first| first.block),
        }
    }

    /// The number of bytes in the blocks before those of this extent.
    pub fn skipped_bytes(&self) -> u64 {
        self.slice.map_or(0, |slice| slice.skipped)
    }

    /// The number of bytes that another encoding of the blocks has to store.
    pub fn stored_bytes(&self) -> u64 {
        self.slice.map_or(self.size, |slice| slice.stored)
    }

    /// All stored bytes as one extent. It keeps the offset, by which requests name the blocks.
    #[must_use]
    pub fn unsliced(mut self) -> Self {
        (self.size, self.slice) = (self.stored_bytes(), None);
        self
    }

    /// The part of the extent within a range of the file, if there is one. The range begins at a
    /// page boundary.
    pub fn part_within(&self, range: &Range<u64>) -> Option<Self> {
        let (offset, end) = (self.offset.max(range.start), self.end().min(range.end));
        let size = end.checked_sub(offset).filter(|size| *size > 0)?;
        let before = offset - self.offset;
        let (body, slice) = match &self.body {
            _ if size == self.size => (self.body.clone(), self.slice),
            ExtentBody::Inline(bytes) => {
                let part = bytes.iter().skip(before as usize).take(size as usize);
                (ExtentBody::Inline(part.copied().collect()), None)
            }
            ExtentBody::Hole => (ExtentBody::Hole, None),
            ExtentBody::Blocks { .. } => {
                let slice = ExtentSlice {
                    skipped: self.skipped_bytes().saturating_add(before),
                    stored: self.stored_bytes(),
                };
                (self.body.clone(), Some(slice))
            }
        };
        Some(Self {
            offset,
            size,
            body,
            slice,
        })
    }

    /// Bytes on disks, including missing blocks. So rebuilding them changes no totals. A slice
    /// counts its share of the blocks.
    pub fn physical_bytes(&self) -> u64 {
        match &self.body {
            ExtentBody::Inline(_) | ExtentBody::Hole => 0,
            ExtentBody::Blocks { layout, .. } => {
                let share = u128::from(layout.physical_bytes()) * u128::from(self.size);
                u64::try_from(share / u128::from(self.stored_bytes().max(1))).unwrap_or(u64::MAX)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_has_its_own_place() {
        let scheme = Scheme { data: 3, parity: 2 };
        let layout = ExtentLayout {
            scheme,
            stripes: 2,
            cell_bytes: 8192,
        };
        let mut seen = std::collections::BTreeSet::new();
        for offset in (0..layout.capacity()).step_by(1024) {
            let at = layout.locate(offset);
            assert!(at.block < 3 && at.block_offset < layout.block_bytes());
            assert_eq!(at.block_offset / 8192, u64::from(at.stripe));
            assert!(seen.insert((at.block, at.block_offset)), "offset {offset}");
        }
    }

    #[test]
    fn layout_fits_its_requested_size() {
        for (data, parity) in [(1, 4), (4, 4), (10, 4), (16, 16)] {
            let scheme = Scheme { data, parity };
            for size in [
                1,
                4095,
                4096,
                4097,
                65_537,
                1 << 20,
                (1 << 20) + 1,
                20 << 20,
            ] {
                let layout = ExtentLayout::for_size(size, scheme, 1 << 20);
                assert!(layout.fits_size(size), "{size} in {layout:?}");
                assert!(!layout.fits_size(layout.capacity() + 1));
            }
        }
    }
}
