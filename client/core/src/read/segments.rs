//! Segments of a file that are being read ahead, each by its own task.
//!
//! **Invariant:** each segment holds its part of the readahead budget until
//! the last reference to its bytes is dropped.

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
use super::readahead::Readahead;
use crate::error::ClientError;

/// Unit of the readahead budget, in bytes.
pub(crate) const PERMIT_BYTES: u64 = 1 << 20;

type ReadResult = Result<Bytes, ClientError>;
type SharedRead = Shared<BoxFuture<'static, ReadResult>>;

/// The segments of one open file.
#[derive(Default)]
pub(super) struct ReadaheadSegments(Mutex<Readahead<SharedRead>>);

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
        let request = |wanted: Range<u64>| {
            let border = context
                .layout
                .end_of_extent(wanted.start)
                .unwrap_or(u64::MAX);
            let (piece, permit) =
                take_permit(wanted.start..wanted.end.min(border), context.memory)?;
            let end = piece.end;
            let task = AbortOnDropHandle::new(context.runtime.spawn(inherit(begin(piece, permit))));
            let arriving = task.map(|joined| joined.map_err(|_| ClientError::shutting_down())?);
            Some((end, arriving.boxed().shared()))
        };
        let (start, parts) = self
            .0
            .lock()
            .record_read(range.clone(), context.size, request)?;
        Some(PendingRange {
            start,
            parts,
            range,
        })
    }

    /// Drops all segments after a failure, so that the next read starts anew.
    pub(super) fn clear(&self) {
        self.0.lock().clear();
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
