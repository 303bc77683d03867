//! Sequential streams.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use eggs_trace::TraceContext;
use futures::Stream;
use futures::stream::try_unfold;

use super::reader::FileReader;
use crate::error::ClientError;

/// Size of one item, in bytes.
const PIECE_BYTES: usize = 1 << 20;

impl FileReader {
    /// Streams a range of the file in order, in items of up to 1 MiB. It reads ahead, but not
    /// beyond the range.
    ///
    /// The stream ends at the end of the file and after an error. The time-out applies to each
    /// item.
    pub fn stream(
        self: &Arc<Self>,
        range: Range<u64>,
    ) -> impl Stream<Item = Result<Bytes, ClientError>> + Send + 'static {
        let end = range.end.min(self.size());
        let reader = self.fork_within(range.start..end);
        let request = TraceContext::current();
        try_unfold(range.start, move |at| {
            let reader = reader.clone();
            request.clone().scope(async move {
                let len = usize::try_from(end.saturating_sub(at)).unwrap_or(usize::MAX);
                if len == 0 {
                    return Ok(None);
                }
                let bytes = reader.read_at(at, len.min(PIECE_BYTES)).await?;
                let next = at + bytes.len() as u64;
                Ok((!bytes.is_empty()).then_some((bytes, next)))
            })
        })
    }
}
