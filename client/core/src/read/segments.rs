//! Segments of a file that are being read ahead, each by its own task.
//!
//! **Invariant:** segments do not overlap. Each one holds its part of the readahead budget until
//! the last reference to its bytes is dropped.

use std::collections::BTreeMap;
use std::future::Future;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use eggs_trace::inherit;
use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::task::AbortOnDropHandle;

use super::layout::FileLayout;
use super::readahead::{BEHIND, GRAIN, Readahead};
use crate::error::ClientError;

/// Unit of the readahead budget, in bytes.
pub(crate) const PERMIT_BYTES: u64 = 1 << 20;

type ReadResult = Result<Bytes, ClientError>;
type SharedRead = Shared<BoxFuture<'static, ReadResult>>;

struct ReadaheadSegment {
    /// End of the segment (exclusive).
    end: u64,
    arriving: SharedRead,
}

/// The segments of one open file.
#[derive(Default)]
pub(super) struct ReadaheadSegments(Mutex<SegmentState>);

#[derive(Default)]
struct SegmentState {
    readahead: Readahead,
    /// Segments by their first byte.
    segments: BTreeMap<u64, ReadaheadSegment>,
}

/// What readahead needs to know about the file and the client.
pub(super) struct ReadaheadContext<'a> {
    /// Size of the file, in bytes.
    pub(super) size: u64,
    pub(super) runtime: &'a Handle,
    /// Readahead budget: one permit per [`PERMIT_BYTES`].
    pub(super) memory: &'a Arc<Semaphore>,
    pub(super) layout: &'a FileLayout,
}

impl ReadaheadSegments {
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
        let mut state = self.0.lock();
        let Some(ahead) = state
            .readahead
            .record_read(range.start, range.end, context.size)
        else {
            state.segments.clear();
            return None;
        };
        state.forget_before(ahead.start.saturating_sub(BEHIND));
        let mut at = ahead.start / GRAIN * GRAIN;
        while let Some(gap) = state.next_gap(at, context.size) {
            let piece = state.next_piece(&gap, &range, ahead.end, context.layout);
            let Some((piece, permit)) = piece.and_then(|piece| take_permit(piece, context.memory))
            else {
                break;
            };
            let (start, end) = (piece.start, piece.end);
            let task = AbortOnDropHandle::new(context.runtime.spawn(inherit(begin(piece, permit))));
            let arriving = task.map(|joined| joined.map_err(|_| ClientError::shutting_down())?);
            let segment = ReadaheadSegment {
                end,
                arriving: arriving.boxed().shared(),
            };
            state.segments.insert(start, segment);
            at = end;
        }
        state.pending_range(range)
    }

    /// Drops all segments after a failure, so that the next read starts anew.
    pub(super) fn clear(&self) {
        self.0.lock().segments.clear();
    }
}

impl SegmentState {
    fn forget_before(&mut self, offset: u64) {
        while let Some(first) = self
            .segments
            .first_entry()
            .filter(|first| first.get().end <= offset)
        {
            first.remove();
        }
    }

    /// Returns the first range from `at` on that no segment covers.
    fn next_gap(&self, at: u64, size: u64) -> Option<Range<u64>> {
        let covering = self.segments.range(..=at).next_back();
        let mut start = covering.map_or(at, |(_, segment)| segment.end.max(at));
        while let Some(segment) = self.segments.get(&start) {
            start = segment.end;
        }
        let next = self.segments.range(start..).next();
        let end = next.map_or(size, |(next, _)| *next);
        (start < end).then_some(start..end)
    }

    /// Returns the next range to request in a gap. Skips ranges that are too small and not needed
    /// yet.
    fn next_piece(
        &self,
        gap: &Range<u64>,
        needed: &Range<u64>,
        ahead: u64,
        layout: &FileLayout,
    ) -> Option<Range<u64>> {
        if gap.start >= ahead {
            return None;
        }
        let piece = self.readahead.request_bytes();
        let border = layout.end_of_extent(gap.start).unwrap_or(u64::MAX);
        let end = (gap.start / GRAIN * GRAIN).saturating_add(piece);
        let end = end.min(border).min(gap.end);
        (end <= ahead || gap.start < needed.end).then_some(gap.start..end)
    }

    fn pending_range(&self, range: Range<u64>) -> Option<PendingRange> {
        let (start, first) = self.segments.range(..=range.start).next_back()?;
        let mut parts = vec![first.arriving.clone()];
        let mut end = first.end;
        while end < range.end {
            let next = self.segments.get(&end)?;
            parts.push(next.arriving.clone());
            end = next.end;
        }
        (range.start < end).then_some(PendingRange {
            start: *start,
            parts,
            range,
        })
    }
}

/// Shrinks a range to what the readahead budget allows, and takes its permit.
fn take_permit(
    mut piece: Range<u64>,
    memory: &Arc<Semaphore>,
) -> Option<(Range<u64>, OwnedSemaphorePermit)> {
    loop {
        let permits = (piece.end - piece.start).div_ceil(PERMIT_BYTES);
        let permits = u32::try_from(permits).unwrap_or(u32::MAX);
        match memory.clone().try_acquire_many_owned(permits) {
            Ok(permit) => return Some((piece, permit)),
            Err(_) if permits <= 1 => return None,
            Err(_) => piece.end = piece.start + u64::from(permits / 2) * PERMIT_BYTES,
        }
    }
}

/// The segments that cover a range.
pub(super) struct PendingRange {
    /// Position of the first segment.
    start: u64,
    parts: Vec<SharedRead>,
    range: Range<u64>,
}

impl PendingRange {
    /// Waits for the bytes of the range.
    pub(super) async fn wait_for_bytes(self) -> ReadResult {
        let skip = (self.range.start - self.start) as usize;
        let len = (self.range.end - self.range.start) as usize;
        if let [only] = &self.parts[..] {
            let segment = only.clone().await?;
            return Ok(segment.slice(skip..(skip + len).min(segment.len())));
        }
        let mut whole = BytesMut::with_capacity(len);
        let mut skip = skip;
        for part in self.parts {
            let segment = part.await?;
            let left = len - whole.len();
            let end = (skip + left).min(segment.len());
            whole.extend_from_slice(&segment[skip.min(end)..end]);
            skip = 0;
        }
        Ok(whole.freeze())
    }
}
