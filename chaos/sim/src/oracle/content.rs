//! The content of a file in the model: its parts, one after the other.

use std::ops::Range;

use eggs_proto::{Checksum, Extent, ExtentBody};

/// A part of a file, as its writer made it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Inline(Vec<u8>),
    Hole(u64),
    Blocks {
        size: u64,
        skipped: u64,
        checksums: Vec<Checksum>,
    },
}

impl Part {
    /// Size in bytes.
    pub(crate) const fn size(&self) -> u64 {
        match self {
            Self::Inline(bytes) => bytes.len() as u64,
            Self::Hole(size) | Self::Blocks { size, .. } => *size,
        }
    }
}

pub(crate) fn size_of(parts: &[Part]) -> u64 {
    parts.iter().map(Part::size).sum()
}

/// The parts that overlap a range, each with the overlap as a range of its own bytes.
fn overlaps(parts: &[Part], range: Range<u64>) -> impl Iterator<Item = (&Part, Range<usize>)> {
    let mut end = 0;
    parts.iter().filter_map(move |part| {
        let start = end;
        end += part.size();
        let (from, to) = (range.start.max(start), range.end.min(end));
        (from < to).then(|| (part, (from - start) as usize..(to - start) as usize))
    })
}

pub(super) fn slice(parts: &[Part], range: Range<u64>) -> Vec<Part> {
    let cut = |(part, range): (&Part, Range<usize>)| match part {
        Part::Inline(bytes) => Part::Inline(bytes[range].to_vec()),
        Part::Hole(_) => Part::Hole(range.len() as u64),
        Part::Blocks {
            checksums, skipped, ..
        } => Part::Blocks {
            skipped: skipped + range.start as u64,
            size: range.len() as u64,
            checksums: checksums.clone(),
        },
    };
    overlaps(parts, range).map(cut).collect()
}

/// Returns true if an extent has the bytes of the parts. An append may join inline parts and holes.
pub(super) fn contains(parts: &[Part], extent: &Extent) -> bool {
    let mut at = 0;
    let is_same = overlaps(parts, extent.offset..extent.end()).all(|(part, range)| {
        let seen = at..at + range.len();
        at = seen.end;
        match (&extent.body, part) {
            (ExtentBody::Inline(stored), Part::Inline(bytes)) => {
                stored.get(seen) == bytes.get(range)
            }
            (ExtentBody::Inline(stored), Part::Hole(_)) => {
                (stored.get(seen)).is_some_and(|bytes| bytes.iter().all(|byte| *byte == 0))
            }
            (ExtentBody::Hole, Part::Hole(_)) => true,
            (
                ExtentBody::Blocks { blocks, .. },
                Part::Blocks {
                    size,
                    skipped,
                    checksums,
                },
            ) => {
                (range.start, extent.size, extent.skipped_bytes()) == (0, *size, *skipped)
                    && blocks.iter().map(|block| &block.checksum).eq(checksums)
            }
            (_, _) => false,
        }
    });
    is_same && at as u64 == extent.size
}
