//! Receives frames. One read may return many small frames; large ones go directly into their own
//! memory.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Buf, Bytes, BytesMut};
use eggs_proto::{BadHeader, HEADER_BYTES, Header, PAGE_BYTES};

use crate::filled_reply::spare_capacity;
use crate::transport::ReadSide;

/// Size of the buffer per connection, in bytes. It holds about a hundred small frames.
const BUFFER_BYTES: usize = 16 << 10;
/// Larger data start at a multiple of [`PAGE_BYTES`] in memory, so that direct I/O can write them.
const ALIGNED_BYTES_MIN: usize = 64 << 10;

/// Why the reader stopped.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("connection lost: {0}")]
    Io(#[from] io::Error),
    /// The received bytes are not a frame.
    #[error("{0}")]
    Header(#[from] BadHeader),
}

/// The receiving side of a connection.
///
/// Every method may be cancelled between reads, because received bytes stay in the buffer. The
/// exception is a partly received body: after that, the connection is unusable.
pub(crate) struct FrameReader {
    socket: ReadSide,
    buffer: Box<[u8]>,
    start: usize,
    end: usize,
    /// Counts all bytes from the socket.
    pub(crate) received: Arc<AtomicU64>,
}

impl FrameReader {
    pub(crate) fn new(socket: ReadSide) -> Self {
        Self {
            socket,
            buffer: vec![0; BUFFER_BYTES].into_boxed_slice(),
            start: 0,
            end: 0,
            received: Arc::default(),
        }
    }

    pub(crate) const fn buffered(&self) -> usize {
        self.end - self.start
    }

    /// Returns the next header; `None` if the peer disconnected between two frames.
    pub(crate) async fn read_header(&mut self) -> Result<Option<Header>, ReadError> {
        while self.buffered() < HEADER_BYTES {
            if self.fill_buffer().await? == 0 {
                if self.buffered() == 0 {
                    return Ok(None);
                }
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
        let bytes = self.buffer[self.start..self.start + HEADER_BYTES]
            .try_into()
            .expect("the slice has the length of a header");
        let header = Header::decode(bytes)?;
        self.start += HEADER_BYTES;
        Ok(Some(header))
    }

    /// Receives exactly `length` bytes into new memory.
    pub(crate) async fn read_bytes(&mut self, length: usize) -> io::Result<Bytes> {
        if length == 0 {
            return Ok(Bytes::new());
        }
        let mut out = payload_buffer(length);
        self.read_into(&mut out, length).await?;
        Ok(out.freeze())
    }

    /// Waits until the next `length` bytes are buffered, or the buffer is full.
    pub(crate) async fn prefetch(&mut self, length: usize) -> io::Result<()> {
        while self.buffered() < length.min(BUFFER_BYTES) {
            if self.fill_buffer().await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }

    /// Appends exactly `length` bytes to `out`, which must have room for them.
    pub(crate) async fn read_into(&mut self, out: &mut BytesMut, length: usize) -> io::Result<()> {
        self.fill_up(std::slice::from_mut(out), length).await
    }

    /// Fills all parts in order, without allocating memory.
    pub(crate) async fn fill_parts(&mut self, parts: &mut [BytesMut]) -> io::Result<()> {
        let missing = spare_capacity(parts);
        self.fill_up(parts, missing).await
    }

    /// Appends `missing` bytes to the parts, which must have room for them.
    async fn fill_up(&mut self, parts: &mut [BytesMut], mut missing: usize) -> io::Result<()> {
        loop {
            missing -= self.take_buffered(parts, missing);
            if missing == 0 {
                return Ok(());
            }
            // Read a small rest together with the frames that follow.
            let read = if missing < BUFFER_BYTES {
                self.fill_buffer().await?
            } else {
                let read = self.socket.read_parts(parts, missing).await?;
                self.received.fetch_add(read as u64, Ordering::Relaxed);
                missing -= read;
                read
            };
            if read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Moves up to `missing` bytes from the buffer to the parts.
    fn take_buffered(&mut self, parts: &mut [BytesMut], missing: usize) -> usize {
        let (begin, end) = (self.start, self.end.min(self.start + missing));
        for part in parts {
            let ready = (part.capacity() - part.len()).min(end - self.start);
            part.extend_from_slice(&self.buffer[self.start..self.start + ready]);
            self.start += ready;
        }
        self.start - begin
    }

    /// Discards exactly `length` bytes.
    pub(crate) async fn skip_bytes(&mut self, mut length: usize) -> io::Result<()> {
        loop {
            let ready = length.min(self.buffered());
            self.start += ready;
            length -= ready;
            if length == 0 {
                return Ok(());
            }
            if self.fill_buffer().await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    /// Discards everything until the peer disconnects.
    pub(crate) async fn discard_rest(&mut self) -> io::Result<()> {
        loop {
            self.start = self.end;
            if self.fill_buffer().await? == 0 {
                return Ok(());
            }
        }
    }

    /// Reads once into the buffer. Returns 0 if the peer disconnected.
    async fn fill_buffer(&mut self) -> io::Result<usize> {
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
        } else if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        }
        let read = self.socket.read(&mut self.buffer[self.end..]).await?;
        self.received.fetch_add(read as u64, Ordering::Relaxed);
        self.end += read;
        Ok(read)
    }
}

/// Allocates memory for at least `length` bytes. From 64 KiB on, it begins with a page.
///
/// Direct I/O needs that. And some AMD processors copy pages five times more slowly to an address
/// just behind the beginning of a page, where `malloc` puts large buffers.
pub fn payload_buffer(length: usize) -> BytesMut {
    if length < ALIGNED_BYTES_MIN {
        return BytesMut::with_capacity(length);
    }
    let mut buffer = BytesMut::with_capacity(length + PAGE_BYTES - 1);
    let address = buffer.as_ptr() as usize;
    let before = address.next_multiple_of(PAGE_BYTES) - address;
    buffer.resize(before, 0);
    buffer.advance(before);
    buffer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_buffers_begin_on_a_page_and_have_room() {
        for length in [ALIGNED_BYTES_MIN, 2 << 20, (2 << 20) + 12_345] {
            let kept: Vec<_> = (0..5).map(|_| payload_buffer(length)).collect();
            for buffer in kept {
                assert_eq!(buffer.as_ptr() as usize % PAGE_BYTES, 0);
                assert!(buffer.is_empty() && buffer.capacity() >= length);
            }
        }
        assert!(payload_buffer(100).capacity() < PAGE_BYTES);
    }
}
