//! Replies whose payload fills memory of the caller. So a read from several servers needs no copy
//! to join its parts.

use bytes::{Bytes, BytesMut};
use eggs_proto::TraceField;

/// The reply to [`Client::call_into`](crate::Client::call_into).
#[derive(Debug)]
pub struct FilledReply {
    pub body: Bytes,
    /// The filled memory. `None` if the payload had another length, as in a refusal.
    pub parts: Option<Vec<BytesMut>>,
}

#[derive(Debug, Default)]
pub(crate) struct ReceivedReply {
    pub(crate) body: Bytes,
    /// The payload, if the caller did not supply memory.
    pub(crate) payload: Bytes,
    /// What the body begins with.
    pub(crate) trace: TraceField,
    /// The filled memory, if the caller supplied it.
    pub(crate) parts: Option<Vec<BytesMut>>,
}

/// Returns the free capacity of all parts, in bytes.
pub(crate) fn spare_capacity(parts: &[BytesMut]) -> usize {
    parts.iter().map(|part| part.capacity() - part.len()).sum()
}
