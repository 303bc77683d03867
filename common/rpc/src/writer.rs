//! Sends queued frames, as many as possible per system call.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};

use crate::least_rate::at_least_rate;
use crate::send_queue::{FrameHold, OutFrame, SendQueue};
use crate::transport::WriteSide;
use crate::{Bulk, PayloadSource};

/// Smaller parts are copied, because that is cheaper than another element of a vectored write.
const COPY_BYTES_MAX: usize = 2048;
/// Maximum number of elements per vectored write.
const SLICES_MAX: usize = 64;

/// Sends frames until the queue closes, then shuts down the sending side of the socket. `period` is
/// that of [`at_least_rate`].
pub(crate) async fn write_frames(
    mut socket: WriteSide,
    queue: &SendQueue,
    period: Duration,
) -> io::Result<()> {
    let (mut frames, sent) = (Vec::new(), AtomicU64::new(0));
    let mut batch = WriteBatch::default();
    while queue.take_batch(&mut frames).await {
        let sending = async {
            for frame in frames.drain(..) {
                if let Some(source) = batch.add_frame(frame) {
                    batch.send_all(&mut socket, &sent).await?;
                    send_source(&mut socket, source, &sent).await?;
                }
            }
            batch.send_all(&mut socket, &sent).await?;
            socket.flush().await
        };
        at_least_rate(period, &sent, sending).await?;
        batch.holds.clear();
    }
    socket.shutdown().await
}

/// Sends a payload that is not in memory.
async fn send_source(
    socket: &mut WriteSide,
    mut source: Box<dyn PayloadSource>,
    sent: &AtomicU64,
) -> io::Result<()> {
    while source.remaining() > 0 {
        count_written(socket.send_source(&mut *source).await?, sent)?;
    }
    Ok(())
}

fn count_written(written: usize, sent: &AtomicU64) -> io::Result<()> {
    if written == 0 {
        return Err(io::ErrorKind::WriteZero.into());
    }
    sent.fetch_add(written as u64, Ordering::Relaxed);
    Ok(())
}

/// Frames to send together. Small parts are copied, large ones are referenced.
#[derive(Default)]
struct WriteBatch {
    chunks: VecDeque<Bytes>,
    small: BytesMut,
    /// Released after the batch was written.
    holds: Vec<FrameHold>,
}

impl WriteBatch {
    /// Adds a frame. Returns its payload if that is not in memory.
    fn add_frame(&mut self, frame: OutFrame) -> Option<Box<dyn PayloadSource>> {
        let header = frame.header();
        self.holds.extend(frame.hold);
        self.small.extend_from_slice(&header.encode());
        frame.trace.write_to(&mut self.small);
        self.add_part(&frame.body);
        match frame.payload {
            Bulk::Memory(payload) => {
                payload.parts().iter().for_each(|part| self.add_part(part));
                None
            }
            Bulk::Source(source) => Some(source),
        }
    }

    fn add_part(&mut self, part: &Bytes) {
        if part.len() <= COPY_BYTES_MAX {
            self.small.extend_from_slice(part);
        } else {
            self.seal_chunk();
            self.chunks.push_back(part.clone());
        }
    }

    fn seal_chunk(&mut self) {
        if !self.small.is_empty() {
            self.chunks.push_back(self.small.split().freeze());
        }
    }

    async fn send_all(&mut self, socket: &mut WriteSide, sent: &AtomicU64) -> io::Result<()> {
        self.seal_chunk();
        while !self.chunks.is_empty() {
            let mut slices = [IoSlice::new(&[]); SLICES_MAX];
            let mut used = 0;
            for (slice, chunk) in slices.iter_mut().zip(&self.chunks) {
                *slice = IoSlice::new(chunk);
                used += 1;
            }
            let written = socket.write_vectored(&slices[..used]).await?;
            count_written(written, sent)?;
            self.advance(written);
        }
        Ok(())
    }

    fn advance(&mut self, mut written: usize) {
        while let Some(chunk) = self.chunks.front_mut() {
            if written < chunk.len() {
                chunk.advance(written);
                return;
            }
            written -= chunk.len();
            self.chunks.pop_front();
        }
    }
}
