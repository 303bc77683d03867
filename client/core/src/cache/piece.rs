//! A piece: up to 1 MiB of an extent, in a sparse file named `BUCKET/KEY-NUMBER`.
//!
//! The file has the bytes, and directly behind them a little-endian XXH64 of each page, or zero for
//! a missing page. Its modification time is that of its last use. A mode bit marks a pin.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use eggs_proto::PAGE_BYTES;

use super::ContentKey;

pub(super) const PIECE_BYTES: u64 = 1 << 20;
pub(super) const PAGE: u64 = PAGE_BYTES as u64;
const SUM_BYTES: usize = 8;

/// Whole pages of one piece. Only the last page of the content may be short.
#[derive(Clone, Debug)]
pub(super) struct PieceRange {
    pub(super) key: ContentKey,
    /// The position in the content.
    pub(super) bytes: Range<u64>,
}

/// What a read has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PieceState {
    Intact,
    Missing,
    Damaged,
}

pub(super) fn bucket_path(dir: &Path, bucket: u8) -> PathBuf {
    dir.join(format!("{bucket:02x}"))
}

impl PieceRange {
    /// Splits a range that begins with a page.
    pub(super) fn split(key: ContentKey, all: Range<u64>) -> impl Iterator<Item = Self> {
        let end = all.end.next_multiple_of(PAGE).min(key.size);
        let starts = (all.start - all.start % PIECE_BYTES..end).step_by(PIECE_BYTES as usize);
        let ranges = starts.map(move |start| all.start.max(start)..end.min(start + PIECE_BYTES));
        ranges
            .filter(|it| !it.is_empty())
            .map(move |bytes| Self { key, bytes })
    }

    pub(super) const fn len(&self) -> usize {
        (self.bytes.end - self.bytes.start) as usize
    }

    const fn number(&self) -> u64 {
        self.bytes.start / PIECE_BYTES
    }

    pub(super) const fn bucket(&self) -> u8 {
        (self.key.hash as u8).wrapping_add(self.number() as u8)
    }

    pub(super) fn path_in(&self, dir: &Path) -> PathBuf {
        bucket_path(dir, self.bucket()).join(format!("{:032x}-{}", self.key.hash, self.number()))
    }

    /// The space that these pages take on a disk with blocks of 4 KiB.
    pub(super) const fn space_bytes(&self) -> u64 {
        ((self.len() + self.len().div_ceil(PAGE_BYTES) * SUM_BYTES) as u64).next_multiple_of(PAGE)
    }

    fn sums_at(&self) -> u64 {
        (self.key.size - self.number() * PIECE_BYTES).min(PIECE_BYTES)
            + self.bytes.start % PIECE_BYTES / PAGE * SUM_BYTES as u64
    }

    fn compute_sums(&self, bytes: &[u8]) -> impl Iterator<Item = [u8; SUM_BYTES]> {
        (self.bytes.start / PAGE..)
            .zip(bytes.chunks(PAGE_BYTES))
            .map(|(page, bytes)| self.key.page_sum(page, bytes).to_le_bytes())
    }

    /// Returns the stored checksums, if the file has all these pages.
    pub(super) fn read_sums(&self, file: &File) -> io::Result<Option<Vec<[u8; SUM_BYTES]>>> {
        let mut sums = vec![[0; SUM_BYTES]; self.len().div_ceil(PAGE_BYTES)];
        let is_whole = read_whole(file, sums.as_flattened_mut(), self.sums_at())?;
        Ok((is_whole && !sums.contains(&[0; SUM_BYTES])).then_some(sums))
    }

    pub(super) fn read_pages(&self, file: &File, out: &mut [u8]) -> io::Result<PieceState> {
        let is_whole = read_whole(file, out, self.bytes.start % PIECE_BYTES)?;
        Ok(match self.read_sums(file)?.filter(|_| is_whole) {
            Some(sums) if self.compute_sums(out).eq(sums.iter().copied()) => PieceState::Intact,
            Some(_) => PieceState::Damaged,
            None => PieceState::Missing,
        })
    }

    pub(super) fn write_pages(&self, file: &File, bytes: &[u8]) -> io::Result<()> {
        file.write_all_at(bytes, self.bytes.start % PIECE_BYTES)?;
        file.write_all_at(
            Vec::from_iter(self.compute_sums(bytes)).as_flattened(),
            self.sums_at(),
        )
    }
}

/// Returns false if the file is too short.
pub(super) fn read_whole(file: &File, out: &mut [u8], offset: u64) -> io::Result<bool> {
    match file.read_exact_at(out, offset) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        read => read.map(|()| true),
    }
}

/// Another process may remove any file of the cache at any time.
pub(super) fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
