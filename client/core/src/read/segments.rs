//! Segments of a file that are being read ahead, each by its own task.
//!
//! **Invariant:** each segment holds its part of the memory pool until
//! the last reference to its bytes is dropped.

use std::future::Future;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use eggs_proto::ExtentBody;
use eggs_trace::inherit;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::fetch::source_quality;
use super::layout::FileLayout;
use super::plan::SourceQuality;
use super::readahead::{Readahead, WINDOW_MAX};
use crate::client::Inner;
use crate::error::ClientError;
use crate::memory_pool::{MemoryPool, ReadaheadOwner};

/// A slow link still gets a window of several requests, in bytes.
const SLOW_WINDOW_BYTES: u64 = 4 << 20;
/// The smallest request for which a reader takes scarce memory, in bytes.
const PIECE_BYTES_MIN: u64 = 1 << 20;

type ReadResult = Result<Bytes, ClientError>;
type SharedRead = Shared<BoxFuture<'static, ReadResult>>;

/// The segments of one open file.
#[derive(Default)]
pub(super) struct ReadaheadSegments(Arc<Mutex<ReaderState>>);

#[derive(Default)]
struct ReaderState {
    readahead: Readahead<SharedRead>,
    /// When the last read began or ended.
    last_read: Option<Instant>,
    /// Reads that wait for segments.
    waiting: usize,
    /// The pool knows this reader.
    has_memory: bool,
}

impl ReadaheadOwner for Mutex<ReaderState> {
    fn release_after(&self, limit: Duration) -> Duration {
        let Some(mut state) = self.try_lock().filter(|state| state.waiting == 0) else {
            return Duration::ZERO;
        };
        let idle = state.last_read.map_or(limit, |at| at.elapsed());
        if idle >= limit {
            state.readahead.release();
            state.has_memory = false;
        }
        idle
    }
}

/// What readahead needs to know about the file and the client.
pub(super) struct ReadaheadContext<'a> {
    /// Size of the file, in bytes.
    pub(super) size: u64,
    pub(super) inner: &'a Inner,
    pub(super) layout: &'a FileLayout,
}

impl ReadaheadContext<'_> {
    /// If a stream reaches data that has to be decoded, returns the end of that stripe. Decoding
    /// needs the whole stripe, so parts would fetch its bytes twice.
    ///
    /// A stream that has come from another extent is long, so any lost cell counts. Otherwise only
    /// those in `wanted` do, because the reader may want just the header of the file.
    fn end_of_degraded_stripe(&self, wanted: &Range<u64>) -> Option<u64> {
        let extent = self.layout.known_extent(wanted.start)?;
        let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            return None;
        };
        let data = blocks.get(..layout.scheme.data.into())?;
        let cell_bytes = u64::from(layout.cell_bytes);
        let stripe_bytes = cell_bytes * data.len() as u64;
        let stored = (wanted.start - extent.offset).saturating_add(extent.skipped_bytes());
        let within = stored.checked_rem(stripe_bytes)?;
        let reach = match wanted.start > 0 && wanted.start == extent.offset {
            true => stripe_bytes,
            false => stripe_bytes.min(within + (wanted.end - wanted.start)),
        };
        let cells = &data[(within / cell_bytes) as usize..reach.div_ceil(cell_bytes) as usize];
        let is_lost = |block| source_quality(&self.inner.disks, block) != SourceQuality::Good;
        (data.len() > 1 && cells.iter().any(is_lost)).then(|| wanted.start + stripe_bytes - within)
    }
}

impl ReadaheadSegments {
    /// The segments of a reader that is going to read just this range, in order.
    pub(super) fn within(range: Range<u64>) -> Self {
        Self(Arc::new(Mutex::new(ReaderState {
            readahead: Readahead::within(range),
            ..ReaderState::default()
        })))
    }

    /// Records a read of `range` and starts the readahead that it implies.
    ///
    /// `begin` creates the task that reads a range. Returns the segments of this read if all of
    /// them are in flight.
    pub(super) fn record_read<F>(
        &self,
        range: Range<u64>,
        context: &ReadaheadContext<'_>,
        begin: impl Fn(Range<u64>, OwnedSemaphorePermit) -> F,
    ) -> Option<PendingRange>
    where
        F: Future<Output = ReadResult> + Send + 'static,
    {
        let Inner {
            memory,
            disks,
            runtime,
            ..
        } = context.inner;
        let state = &mut *self.0.lock();
        let wanted = disks
            .downloads
            .stream_bytes(WINDOW_MAX)
            .max(SLOW_WINDOW_BYTES);
        state.readahead.window_max = wanted.min(memory.reader_share());
        state.last_read = Some(Instant::now());
        let has_memory = &mut state.has_memory;
        let request = |mut wanted: Range<u64>, limit: u64| {
            if let Some(end) = context.end_of_degraded_stripe(&wanted) {
                wanted.end = wanted.end.max(end.min(limit));
            }
            let border = context
                .layout
                .end_of_extent(wanted.start)
                .unwrap_or(u64::MAX);
            let (piece, permit) = take_permit(wanted.start..wanted.end.min(border), memory)?;
            if !std::mem::replace(has_memory, true) {
                memory.add_reader(Arc::<Mutex<ReaderState>>::downgrade(&self.0));
            }
            let end = piece.end;
            let task = AbortOnDropHandle::new(runtime.spawn(inherit(begin(piece, permit))));
            let arriving = task.map(|joined| joined.map_err(|_| ClientError::shutting_down())?);
            Some((end, arriving.boxed().shared()))
        };
        let (start, parts) = state
            .readahead
            .record_read(range.clone(), context.size, request)?;
        state.waiting += 1;
        Some(PendingRange {
            reader: self.0.clone(),
            start,
            parts,
            range,
        })
    }

    /// Drops all segments after a failure, so that the next read starts anew.
    pub(super) fn clear(&self) {
        self.0.lock().readahead.clear();
    }
}

/// Shrinks a range to what the memory pool allows, and takes its permit.
fn take_permit(
    mut piece: Range<u64>,
    memory: &MemoryPool,
) -> Option<(Range<u64>, OwnedSemaphorePermit)> {
    loop {
        let bytes = piece.end - piece.start;
        match memory.try_read_ahead(bytes) {
            Some(permit) => return Some((piece, permit)),
            None if bytes <= PIECE_BYTES_MIN => return None,
            None => piece.end = piece.start + bytes.div_ceil(PIECE_BYTES_MIN) / 2 * PIECE_BYTES_MIN,
        }
    }
}

/// The segments that cover a range.
pub(super) struct PendingRange {
    reader: Arc<Mutex<ReaderState>>,
    /// Position of the first segment.
    start: u64,
    parts: Vec<SharedRead>,
    range: Range<u64>,
}

impl Drop for PendingRange {
    fn drop(&mut self) {
        let mut state = self.reader.lock();
        (state.waiting, state.last_read) = (state.waiting - 1, Some(Instant::now()));
    }
}

impl PendingRange {
    /// Waits for the bytes of the range.
    pub(super) async fn wait_for_bytes(mut self) -> ReadResult {
        let skip = (self.range.start - self.start) as usize;
        let len = (self.range.end - self.range.start) as usize;
        if let [only] = &self.parts[..] {
            let segment = only.clone().await?;
            return Ok(segment.slice(skip..(skip + len).min(segment.len())));
        }
        let mut whole = BytesMut::with_capacity(len);
        let mut skip = skip;
        for part in std::mem::take(&mut self.parts) {
            let segment = part.await?;
            let left = len - whole.len();
            let end = (skip + left).min(segment.len());
            whole.extend_from_slice(&segment[skip.min(end)..end]);
            skip = 0;
        }
        Ok(whole.freeze())
    }
}
