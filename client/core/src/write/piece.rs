//! How to store a piece: inline in the metadata, as a hole, or in blocks.
//!
//! Pure.

use std::ops::Range;

use eggs_proto::{PAGE_BYTES, PolicySet};

use super::rope::ChunkRope;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PieceContent {
    /// Bytes to store in the metadata.
    Inline(Vec<u8>),
    /// This number of zeros.
    Hole(u64),
    /// Bytes to store in blocks.
    Blocks(ChunkRope),
}

impl PieceContent {
    /// Chooses how to store these bytes; requires at least one.
    pub(super) fn classify(bytes: ChunkRope, policies: &PolicySet) -> Self {
        if bytes.len() >= PAGE_BYTES && is_zero(&bytes) {
            Self::Hole(bytes.len() as u64)
        } else if bytes.len() <= policies.inline.inline_bytes_max as usize {
            Self::Inline(bytes.to_vec())
        } else {
            Self::Blocks(bytes)
        }
    }

    /// Copies the part of a range that lies within the piece.
    pub(super) fn copy_range(&self, range: Range<u64>) -> Vec<u8> {
        let within = |len: usize| {
            let clamp = |at: u64| at.min(len as u64) as usize;
            clamp(range.start)..clamp(range.end)
        };
        match self {
            Self::Inline(bytes) => bytes[within(bytes.len())].to_vec(),
            Self::Hole(size) => vec![0; range.end.min(*size).saturating_sub(range.start) as usize],
            Self::Blocks(rope) => Vec::from_iter(rope.parts(within(rope.len()))).concat(),
        }
    }
}

/// Returns how many bytes to buffer per extent: the policy's limit, in whole pages.
pub(super) fn gather_bytes(policies: &PolicySet) -> usize {
    let page = PAGE_BYTES as u64;
    let pages = (policies.extent_bytes_max() / page).max(1);
    usize::try_from(pages * page).unwrap_or(PAGE_BYTES)
}

/// Parts of a hole of `size` bytes that follows `tail` buffered bytes. Extents start at page
/// boundaries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HoleParts {
    /// Zeros that fill the last page of the tail.
    pub(super) before: u64,
    /// Size of the hole itself, in bytes.
    pub(super) hole: u64,
    /// Zeros that start the next tail.
    pub(super) after: u64,
}

/// Splits a hole at page boundaries.
pub(super) fn split_hole(tail: u64, size: u64) -> HoleParts {
    let page = PAGE_BYTES as u64;
    let before = (tail.next_multiple_of(page) - tail).min(size);
    let rest = size - before;
    HoleParts {
        before,
        hole: rest / page * page,
        after: rest % page,
    }
}

fn is_zero(bytes: &ChunkRope) -> bool {
    let zeros = [0u8; 1024];
    let mut parts = bytes
        .chunks()
        .iter()
        .flat_map(|chunk| chunk.chunks(zeros.len()));
    parts.all(|part| part == &zeros[..part.len()])
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn content_gets_the_cheapest_storage_form() {
        let policies = PolicySet::default();
        let of = |bytes: Vec<u8>| PieceContent::classify(ChunkRope::from(bytes), &policies);
        assert_eq!(of(vec![0; 8192]), PieceContent::Hole(8192));
        assert!(matches!(of(vec![0; 100]), PieceContent::Inline(_)));
        assert!(matches!(of(vec![1; 4096]), PieceContent::Inline(_)));
        for len in [5000, 1_000_000] {
            let mut almost = vec![0; len];
            almost[len - 1] = 1;
            assert!(matches!(of(almost), PieceContent::Blocks(_)));
        }
        assert_eq!(gather_bytes(&policies), 20 << 20);
    }

    proptest! {
        #[test]
        fn the_parts_of_a_hole_add_up(tail in 0u64..100_000, size in 0u64..100_000_000) {
            let parts = split_hole(tail, size);
            prop_assert_eq!(parts.before + parts.hole + parts.after, size);
            prop_assert!(parts.after < PAGE_BYTES as u64);
            if parts.hole > 0 {
                prop_assert_eq!((tail + parts.before) % PAGE_BYTES as u64, 0);
            }
        }
    }
}
