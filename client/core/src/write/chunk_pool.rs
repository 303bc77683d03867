//! Memory of writers: reused chunks.
//!
//! Allocating large buffers anew costs more than filling them, because the kernel clears their
//! pages. So the pool keeps used chunks.
//!
//! **Invariant:** a chunk holds its part of the memory pool until the last reference to its bytes
//! is dropped. That may be a request to a slow server.

use std::sync::Arc;

use bytes::Bytes;
use eggs_proto::PAGE_BYTES;
use parking_lot::Mutex;

use crate::memory_pool::{UNIT_BYTES, WritePermit};

/// Size of a chunk, in bytes.
pub(super) const CHUNK_BYTES: usize = UNIT_BYTES;
/// With room to begin at a page: see [`eggs_rpc::payload_buffer`].
const ALLOCATED_BYTES: usize = CHUNK_BYTES + PAGE_BYTES;
/// Maximum number of idle chunks: as many as one extent returns at once.
const KEPT_MAX: usize = (32 << 20) / CHUNK_BYTES;

/// The idle chunks of all writers.
#[derive(Debug)]
pub(crate) struct ChunkPool {
    kept_max: usize,
    kept: Mutex<Vec<Box<[u8]>>>,
}

/// A buffer to fill.
#[derive(Debug)]
pub(super) struct Chunk {
    bytes: Box<[u8]>,
    /// Where the content begins.
    start: usize,
    len: usize,
    chunks: Arc<ChunkPool>,
    _permit: Option<Arc<WritePermit>>,
}

impl ChunkPool {
    /// The idle chunks take at most so many bytes.
    pub(crate) fn new(limit_bytes: u64) -> Arc<Self> {
        Arc::new(Self {
            kept_max: (limit_bytes / CHUNK_BYTES as u64).min(KEPT_MAX as u64) as usize,
            kept: Mutex::default(),
        })
    }

    /// Returns an empty chunk that holds the permit.
    pub(super) fn empty_chunk(self: &Arc<Self>, permit: Option<Arc<WritePermit>>) -> Chunk {
        let kept = self.kept.lock().pop();
        let bytes = kept.unwrap_or_else(|| vec![0; ALLOCATED_BYTES].into_boxed_slice());
        Chunk {
            start: bytes.as_ptr().align_offset(PAGE_BYTES),
            bytes,
            len: 0,
            chunks: self.clone(),
            _permit: permit,
        }
    }

    /// Returns a chunk of `len` bytes with arbitrary content; at most [`CHUNK_BYTES`].
    pub(super) fn filled_chunk(self: &Arc<Self>, len: usize) -> Chunk {
        debug_assert!(len <= CHUNK_BYTES);
        if len >= CHUNK_BYTES / 4 {
            let mut chunk = self.empty_chunk(None);
            chunk.len = len;
            return chunk;
        }
        Chunk {
            bytes: vec![0; len].into_boxed_slice(),
            start: 0,
            len,
            chunks: self.clone(),
            _permit: None,
        }
    }
}

impl Chunk {
    /// Returns the remaining capacity, in bytes.
    pub(super) fn spare_bytes(&self) -> usize {
        self.bytes.len().min(CHUNK_BYTES) - self.len
    }

    /// Makes the chunk full, with arbitrary content.
    pub(super) const fn fill(&mut self) {
        self.len = CHUNK_BYTES;
    }

    /// Appends as much as fits and returns the rest.
    pub(super) fn append<'a>(&mut self, bytes: &'a [u8]) -> &'a [u8] {
        let (now, later) = bytes.split_at(self.spare_bytes().min(bytes.len()));
        self.bytes[self.start + self.len..][..now.len()].copy_from_slice(now);
        self.len += now.len();
        later
    }

    pub(super) fn bytes_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[self.start..][..self.len]
    }

    /// Converts the chunk to immutable bytes.
    pub(super) fn freeze(self) -> Bytes {
        Bytes::from_owner(self)
    }
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes[self.start..][..self.len]
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        let bytes = std::mem::take(&mut self.bytes);
        let mut kept = self.chunks.kept.lock();
        if bytes.len() == ALLOCATED_BYTES && kept.len() < self.chunks.kept_max {
            kept.push(bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_used_again_and_not_hoarded() {
        let chunks = ChunkPool::new(u64::MAX);
        let first = chunks.empty_chunk(None);
        let address = first.as_ref().as_ptr();
        drop(first);
        let mut again = chunks.empty_chunk(None);
        assert_eq!(
            (again.as_ref().as_ptr(), again.as_ref().len()),
            (address, 0)
        );
        let long = vec![7; CHUNK_BYTES + 5];
        assert_eq!(again.append(&long).len(), 5);
        assert_eq!(again.spare_bytes(), 0);
        drop(again);
        let many: Vec<_> = (0..2 * KEPT_MAX)
            .map(|_| chunks.empty_chunk(None))
            .collect();
        drop(many);
        assert_eq!(chunks.kept.lock().len(), KEPT_MAX);
        drop(
            (0..10)
                .map(|_| chunks.filled_chunk(100))
                .collect::<Vec<_>>(),
        );
        assert!(
            chunks
                .kept
                .lock()
                .iter()
                .all(|kept| kept.len() == ALLOCATED_BYTES)
        );
    }
}
