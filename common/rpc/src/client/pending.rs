//! Requests of one connection that wait for a reply.

use std::collections::HashMap;
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::Delivery;
use crate::filled_reply::ReceivedReply;

/// Result of a call: the reply, or what is known about the request without one.
pub(super) type CallOutcome = Result<ReceivedReply, Delivery>;

/// A call that waits for its reply.
pub(super) struct WaitingCall {
    pub(super) reply_to: oneshot::Sender<CallOutcome>,
    /// Memory for the payload of the reply, if the caller supplied it.
    pub(super) parts: Option<Vec<BytesMut>>,
}

#[derive(Default)]
struct PendingState {
    next: u64,
    waiting: HashMap<u64, WaitingCall>,
    /// Time of the last sign of life while calls are waiting.
    silent_since: Option<Instant>,
}

#[derive(Default)]
pub(super) struct PendingCalls(Mutex<PendingState>);

impl PendingCalls {
    pub(super) fn add_call(
        &self,
        parts: Option<Vec<BytesMut>>,
        now: Instant,
    ) -> (u64, oneshot::Receiver<CallOutcome>) {
        let (reply_to, receiver) = oneshot::channel();
        let mut state = self.0.lock();
        let request = state.next;
        state.next += 1;
        state
            .waiting
            .insert(request, WaitingCall { reply_to, parts });
        state.silent_since.get_or_insert(now);
        (request, receiver)
    }

    /// Removes a request whose caller stopped waiting.
    pub(super) fn remove_call(&self, request: u64) {
        let forgotten = self.0.lock().waiting.remove(&request);
        drop(forgotten); // frees its memory outside the lock
    }

    /// Removes and returns the call whose reply has started to arrive.
    pub(super) fn take_answered(&self, request: u64, now: Instant) -> Option<WaitingCall> {
        let mut state = self.0.lock();
        let waiter = state.waiting.remove(&request);
        state.silent_since = (!state.waiting.is_empty()).then_some(now);
        waiter
    }

    /// Fails all waiting calls after the connection closed. Requests in `unsent` never left.
    pub(super) fn fail_all(&self, unsent: &[u64]) {
        let waiting = std::mem::take(&mut self.0.lock().waiting);
        for (request, waiter) in waiting {
            let delivery = if unsent.contains(&request) {
                Delivery::NotExecuted
            } else {
                Delivery::Unknown
            };
            // Sending fails if the caller was cancelled. Then the result does not matter.
            let _ = waiter.reply_to.send(Err(delivery));
        }
    }

    /// Returns true if calls have been waiting this long without a sign of life.
    pub(super) fn is_silent_for(&self, limit: Duration) -> bool {
        self.0
            .lock()
            .silent_since
            .is_some_and(|since| since.elapsed() >= limit)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().waiting.is_empty()
    }

    /// Returns a number that changes with every request.
    pub(super) fn activity(&self) -> u64 {
        self.0.lock().next
    }
}
