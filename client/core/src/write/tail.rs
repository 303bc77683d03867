//! The end of a file that was not handed to the uploader yet.

use std::ops::Range;

use bytes::{Bytes, BytesMut};

use super::chunk_pool::Chunk;
use super::rope::ChunkRope;

/// Buffered bytes.
#[derive(Debug, Default)]
pub(super) struct UnsentTail {
    full: ChunkRope,
    last: Option<Chunk>,
}

impl UnsentTail {
    pub(super) fn len(&self) -> usize {
        self.full.len() + self.last_bytes().len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how many bytes fit without another chunk.
    pub(super) fn spare_bytes(&self) -> usize {
        self.last.as_ref().map_or(0, Chunk::spare_bytes)
    }

    pub(super) fn chunk_count(&self) -> usize {
        self.full.chunks().len() + usize::from(self.last.is_some())
    }

    /// Adds an empty chunk. The chunks before it must be full.
    pub(super) fn add_chunk(&mut self, chunk: Chunk) {
        self.seal_chunk();
        self.last = Some(chunk);
    }

    /// Appends bytes, which must fit.
    pub(super) fn append(&mut self, bytes: &[u8]) {
        if let Some(last) = &mut self.last {
            let left = last.append(bytes);
            debug_assert!(left.is_empty());
        }
    }

    pub(super) fn copy_range(&self, range: Range<usize>) -> BytesMut {
        let mut out = BytesMut::with_capacity(range.len());
        for part in self.full.parts(range.clone()) {
            out.extend_from_slice(&part);
        }
        let before = self.full.len();
        let from = range.start.saturating_sub(before);
        let to = range.end.saturating_sub(before);
        out.extend_from_slice(&self.last_bytes()[from.min(to)..to]);
        out
    }

    /// Takes all bytes and starts anew.
    pub(super) fn take_rope(&mut self) -> ChunkRope {
        self.seal_chunk();
        std::mem::take(&mut self.full)
    }

    /// Returns all bytes, and keeps them. It copies the last chunk.
    pub(super) fn to_rope(&self) -> ChunkRope {
        let mut rope = self.full.clone();
        if !self.last_bytes().is_empty() {
            rope.push(Bytes::copy_from_slice(self.last_bytes()));
        }
        rope
    }

    /// Copies all bytes into one vector.
    pub(super) fn to_vec(&self) -> Vec<u8> {
        self.copy_range(0..self.len()).into()
    }

    fn last_bytes(&self) -> &[u8] {
        self.last.as_ref().map_or(&[], AsRef::as_ref)
    }

    fn seal_chunk(&mut self) {
        if let Some(last) = self.last.take() {
            let bytes: Bytes = last.freeze();
            if !bytes.is_empty() {
                self.full.push(bytes);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::chunk_pool::{CHUNK_BYTES, ChunkPool};
    use super::*;

    #[test]
    fn appended_bytes_read_back_whole_and_in_parts() {
        let chunks = ChunkPool::new(0);
        let mut tail = UnsentTail::default();
        assert_eq!(
            (tail.len(), tail.spare_bytes(), tail.copy_range(0..0).len()),
            (0, 0, 0)
        );
        let bytes: Vec<u8> = (0..2 * CHUNK_BYTES + 9).map(|i| (i / 3) as u8).collect();
        let mut left = &bytes[..];
        while !left.is_empty() {
            if tail.spare_bytes() == 0 {
                tail.add_chunk(chunks.empty_chunk(None));
            }
            let (now, later) = left.split_at(left.len().min(100_000).min(tail.spare_bytes()));
            tail.append(now);
            left = later;
        }
        assert_eq!((tail.len(), tail.chunk_count()), (bytes.len(), 3));
        for range in [
            0..bytes.len(),
            3..4,
            CHUNK_BYTES - 1..bytes.len(),
            2 * CHUNK_BYTES + 1..2 * CHUNK_BYTES + 4,
        ] {
            assert!(tail.copy_range(range.clone())[..] == bytes[range]);
        }
        let taken = tail.take_rope();
        assert!(taken.to_vec() == bytes);
        assert!(tail.is_empty() && tail.spare_bytes() == 0);
    }
}
