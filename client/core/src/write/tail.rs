//! The end of a file that was not handed to the uploader yet.
//!
//! When memory is short, the first chunks wait in a file. So an extent gets its full size, however
//! many files a program writes at once.
//!
//! **Invariant:** dropping the future of a method changes nothing.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_blocking;

use super::chunk_pool::{CHUNK_BYTES, Chunk, ChunkPool};
use super::rope::ChunkRope;
use crate::memory_pool::WritePermit;

/// Buffered bytes.
#[derive(Debug, Default)]
pub(super) struct UnsentTail {
    /// A file without a name that has the first chunks, and their number.
    spool: Option<(Arc<File>, usize)>,
    full: ChunkRope,
    last: Option<Chunk>,
    /// The part of the memory for unfinished extents that the chunks take.
    gathered: Vec<OwnedSemaphorePermit>,
}

impl UnsentTail {
    pub(super) fn len(&self) -> usize {
        self.spooled_chunks() * CHUNK_BYTES + self.full.len() + self.last_bytes().len()
    }

    pub(super) fn spooled_chunks(&self) -> usize {
        self.spool.as_ref().map_or(0, |(_, chunks)| *chunks)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns how many bytes fit without another chunk.
    pub(super) fn spare_bytes(&self) -> usize {
        self.last.as_ref().map_or(0, Chunk::spare_bytes)
    }

    pub(super) fn chunk_count(&self) -> usize {
        self.spooled_chunks() + self.full.chunks().len() + usize::from(self.last.is_some())
    }

    /// Adds an empty chunk. The chunks before it must be full.
    pub(super) fn add_chunk(&mut self, chunk: Chunk, gathered: Option<OwnedSemaphorePermit>) {
        self.seal_chunk();
        self.last = Some(chunk);
        self.gathered.extend(gathered);
    }

    /// Moves all chunks, which must be full, to a file in `dir`.
    pub(super) async fn spool_chunks(&mut self, dir: PathBuf) -> io::Result<()> {
        self.seal_chunk();
        let (spool, full) = (self.spool.clone(), self.full.clone());
        let write = move || {
            let (file, mut chunks) = match spool {
                Some(spool) => spool,
                None => (Arc::new(tempfile::tempfile_in(dir)?), 0),
            };
            for chunk in full.chunks() {
                file.write_all_at(chunk, (chunks * CHUNK_BYTES) as u64)?;
                chunks += 1;
            }
            io::Result::Ok((file, chunks))
        };
        self.spool = Some(spawn_blocking(write).await??);
        (self.full, self.gathered) = Default::default();
        Ok(())
    }

    /// Brings the chunks of the file back into memory, which `permit` covers.
    pub(super) async fn load_chunks(
        &mut self,
        pool: Arc<ChunkPool>,
        permit: Option<Arc<WritePermit>>,
    ) -> io::Result<()> {
        let Some((file, chunks)) = self.spool.clone() else {
            return Ok(());
        };
        // On the many threads for blocking work, each arena of the allocator would keep an extent.
        let empty = Vec::from_iter((0..chunks).map(|_| pool.empty_chunk(permit.clone())));
        let read = move || {
            let mut rope = ChunkRope::default();
            for (number, mut chunk) in empty.into_iter().enumerate() {
                chunk.fill();
                file.read_exact_at(chunk.bytes_mut(), (number * CHUNK_BYTES) as u64)?;
                rope.push(chunk.freeze());
            }
            io::Result::Ok(rope)
        };
        let mut rope = spawn_blocking(read).await??;
        self.full
            .chunks()
            .iter()
            .for_each(|chunk| rope.push(chunk.clone()));
        (self.spool, self.full) = (None, rope);
        Ok(())
    }

    /// Copies a range, wherever its bytes are.
    pub(super) async fn read_range(&self, range: Range<usize>) -> io::Result<BytesMut> {
        let spooled = self.spooled_chunks() * CHUNK_BYTES;
        let rest = range.start.saturating_sub(spooled)..range.end.saturating_sub(spooled);
        let Some((file, _)) = self.spool.clone().filter(|_| range.start < spooled) else {
            return Ok(self.copy_range(rest));
        };
        let read = move || {
            let mut bytes = BytesMut::zeroed(range.end.min(spooled) - range.start);
            file.read_exact_at(&mut bytes, range.start as u64)
                .map(|()| bytes)
        };
        let mut bytes = spawn_blocking(read).await??;
        bytes.extend_from_slice(&self.copy_range(rest));
        Ok(bytes)
    }

    /// Appends bytes, which must fit.
    pub(super) fn append(&mut self, bytes: &[u8]) {
        if let Some(last) = &mut self.last {
            let left = last.append(bytes);
            debug_assert!(left.is_empty());
        }
    }

    /// Copies a range of the bytes in memory.
    fn copy_range(&self, range: Range<usize>) -> BytesMut {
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

    /// Takes all bytes, which must be in memory, and starts anew.
    pub(super) fn take_rope(&mut self) -> ChunkRope {
        assert!(self.spool.is_none());
        self.seal_chunk();
        self.gathered.clear();
        std::mem::take(&mut self.full)
    }

    /// Returns all bytes, which must be in memory, and keeps them. It copies the last chunk.
    pub(super) fn to_rope(&self) -> ChunkRope {
        assert!(self.spool.is_none());
        let mut rope = self.full.clone();
        if !self.last_bytes().is_empty() {
            rope.push(Bytes::copy_from_slice(self.last_bytes()));
        }
        rope
    }

    /// Copies all bytes of a tail within one chunk.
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
    use super::*;

    #[tokio::test]
    async fn appended_bytes_read_back_whole_and_in_parts() {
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
                if tail.chunk_count() == 1 {
                    tail.spool_chunks(std::env::temp_dir()).await.unwrap();
                }
                tail.add_chunk(chunks.empty_chunk(None), None);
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
            assert!(tail.read_range(range.clone()).await.unwrap()[..] == bytes[range]);
        }
        tail.load_chunks(chunks, None).await.unwrap();
        let taken = tail.take_rope();
        assert!(taken.to_vec() == bytes);
        assert!(tail.is_empty() && tail.spare_bytes() == 0);
    }
}
