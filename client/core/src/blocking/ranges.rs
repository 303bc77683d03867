//! Reads many ranges at once into the memory of the caller.

use std::sync::Arc;

use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use tokio_util::task::AbortOnDropHandle;

use super::client::BlockingClient;
use super::error::BlockingError;
use super::reader::BlockingReader;
use crate::error::ClientError;
use crate::read::FileReader;

/// Longer ranges are read in pieces of this size.
const PIECE_BYTES: usize = 4 << 20;
/// Most bytes in flight.
const BYTES_IN_FLIGHT: usize = 64 << 20;
/// Most pieces in flight.
const PIECES_IN_FLIGHT: usize = 128;

/// A range of a file and the memory that it fills.
pub struct RangeRead<'a> {
    /// The file.
    pub file: &'a BlockingReader,
    /// Where the range begins, in bytes.
    pub offset: u64,
    /// As long as the range.
    pub into: &'a mut [u8],
}

/// A part of one range.
struct Piece<'a> {
    range: usize,
    file: Arc<FileReader>,
    offset: u64,
    into: &'a mut [u8],
}

impl BlockingClient {
    /// Reads ranges of any files, many at a time: up to 128 pieces or 64 MiB are on their way.
    /// Returns how many bytes each range got: fewer than asked for only where its file ends. After
    /// an error the memory holds a part of the bytes.
    ///
    /// The time-out of the client holds for each piece of up to 4 MiB.
    ///
    /// # Errors
    /// As [`FileReader::read_at`]. A retry is safe.
    pub fn read_many(&self, ranges: Vec<RangeRead<'_>>) -> Result<Vec<usize>, BlockingError> {
        let mut lens = vec![0; ranges.len()];
        let mut pieces = Vec::with_capacity(ranges.len());
        for (range, read) in ranges.into_iter().enumerate() {
            let file = read.file.current_reader()?;
            let mut offset = read.offset;
            for into in read.into.chunks_mut(PIECE_BYTES) {
                let (file, len) = (file.clone(), into.len() as u64);
                pieces.push(Piece {
                    range,
                    file,
                    offset,
                    into,
                });
                offset = offset.saturating_add(len);
            }
        }
        let largest = pieces.iter().map(|piece| piece.into.len()).max();
        let in_flight = BYTES_IN_FLIGHT / largest.unwrap_or(1).max(1);
        let in_flight = in_flight.clamp(1, PIECES_IN_FLIGHT);
        let alone = pieces.len() == 1;
        self.wait(async |_client| {
            let reads = pieces.into_iter().map(|piece| piece.read(alone));
            let mut reads = stream::iter(reads).buffer_unordered(in_flight);
            while let Some((range, len)) = reads.try_next().await? {
                lens[range] += len;
            }
            Ok(())
        })?;
        Ok(lens)
    }
}

impl Piece<'_> {
    /// Fills its memory. With several pieces, threads of the runtime receive and verify them in
    /// parallel.
    async fn read(self, alone: bool) -> Result<(usize, usize), ClientError> {
        let (file, offset, len) = (self.file, self.offset, self.into.len());
        let bytes = if alone {
            file.read_at(offset, len).await?
        } else {
            let read = tokio::spawn(async move { file.read_at(offset, len).await });
            match AbortOnDropHandle::new(read).await {
                Ok(bytes) => bytes?,
                Err(stopped) => std::panic::resume_unwind(stopped.into_panic()),
            }
        };
        self.into[..bytes.len()].copy_from_slice(&bytes);
        Ok((self.range, bytes.len()))
    }
}
