//! The queue of frames to send on one connection.
//!
//! **Invariant:** a queued frame can be withdrawn as if it had never existed. A frame that the
//! writer has taken counts as sent.
//!
//! The queue itself is unbounded. But each frame holds a slot of its connection, and their number
//! is limited.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::{Direction, Header, MessageKind};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit};
use tokio_util::sync::DropGuard;

use crate::Bulk;
use crate::server::unread_replies::ReplyCharge;
use crate::trace_prefix::TracePrefix;

/// Approximate size of a batch, in bytes. The writer releases the slots of replies after each
/// batch.
const BATCH_BYTES: usize = 1 << 20;

/// What a frame holds until it is written.
pub(crate) enum FrameHold {
    Reply {
        _in_flight: OwnedSemaphorePermit,
        _unread: Option<ReplyCharge>,
    },
    /// Tells the caller that the socket has all of its request.
    LargeRequest { _written: DropGuard },
}

pub(crate) struct OutFrame {
    pub(crate) direction: Direction,
    pub(crate) kind: MessageKind,
    pub(crate) request: u64,
    /// How long the caller of a request waits after the server has received it.
    pub(crate) timeout: Duration,
    pub(crate) trace: TracePrefix,
    pub(crate) body: Bytes,
    pub(crate) payload: Bulk,
    pub(crate) hold: Option<FrameHold>,
}

impl OutFrame {
    pub(crate) fn len(&self) -> usize {
        self.trace.len() + self.body.len() + self.payload.len()
    }

    pub(crate) fn header(&self) -> Header {
        let deadline_ms = match self.direction {
            Direction::Request => u32::try_from(self.timeout.as_millis())
                .unwrap_or(u32::MAX)
                .max(1),
            Direction::Answer => 0,
        };
        let length = |bytes: usize| {
            u32::try_from(bytes).expect("lengths are checked before a frame is queued")
        };
        Header {
            direction: self.direction,
            kind: self.kind,
            trace: self.trace.field(),
            request: self.request,
            deadline_ms,
            body_bytes: length(self.trace.len() + self.body.len()),
            payload_bytes: length(self.payload.len()),
        }
    }
}

#[derive(Default)]
struct QueueState {
    frames: VecDeque<OutFrame>,
    closed: bool,
}

#[derive(Default)]
pub(crate) struct SendQueue {
    state: Mutex<QueueState>,
    wake: Notify,
}

/// The connection is closed, and the frame will not be sent.
pub(crate) struct QueueClosed;

impl SendQueue {
    pub(crate) fn push(&self, frame: OutFrame) -> Result<(), QueueClosed> {
        let mut state = self.state.lock();
        if state.closed {
            return Err(QueueClosed);
        }
        let was_empty = state.frames.is_empty();
        state.frames.push_back(frame);
        drop(state);
        if was_empty {
            self.wake.notify_one();
        }
        Ok(())
    }

    /// Removes a frame. Returns false if the writer has already taken it.
    pub(crate) fn withdraw_frame(&self, request: u64) -> bool {
        let mut state = self.state.lock();
        let at = state.frames.iter().position(|f| f.request == request);
        at.is_some_and(|at| state.frames.remove(at).is_some())
    }

    /// Waits for frames and takes one batch. Returns false once the queue is closed.
    pub(crate) async fn take_batch(&self, into: &mut Vec<OutFrame>) -> bool {
        loop {
            {
                let mut state = self.state.lock();
                let mut bytes = 0;
                while bytes < BATCH_BYTES {
                    let Some(frame) = state.frames.pop_front() else {
                        break;
                    };
                    bytes += frame.len();
                    into.push(frame);
                }
                if !into.is_empty() {
                    return true;
                }
                if state.closed {
                    return false;
                }
            }
            self.wake.notified().await;
            // Let other tasks add their frames first, so that all of them leave in one write.
            tokio::task::yield_now().await;
        }
    }

    /// Closes the queue and returns the requests that were never sent.
    pub(crate) fn close(&self) -> Vec<u64> {
        let mut state = self.state.lock();
        state.closed = true;
        let unsent = state.frames.drain(..).map(|f| f.request).collect();
        drop(state);
        self.wake.notify_one();
        unsent
    }
}
