//! Bounds the replies that a client does not read (ADR 80).
//!
//! The size of a reply is unknown until its handler returns. So there are two limits. At the first,
//! the server begins no further request of that client. Requests under way can still reach the
//! second, and then the server closes their connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;

/// The second limit is so many times the first.
const OVERRUN_MAX: usize = 4;

/// The replies to one identity or host that are not written yet.
#[derive(Debug, Default)]
pub(super) struct UnreadReplies {
    bytes: AtomicUsize,
    written: Notify,
}

/// Counts one reply as unread until it is dropped.
pub(crate) struct ReplyCharge {
    of: Arc<UnreadReplies>,
    bytes: usize,
}

/// The caller must drop the reply and close its connection.
#[derive(Debug, thiserror::Error)]
#[error("the client does not read its replies")]
pub(super) struct RepliesOverrun;

impl UnreadReplies {
    /// Waits until at most `limit` bytes are unread.
    pub(super) async fn until_within(&self, limit: usize) {
        loop {
            let written = self.written.notified();
            if self.bytes.load(Ordering::SeqCst) <= limit {
                return;
            }
            written.await;
        }
    }

    /// Counts a reply of so many bytes.
    pub(super) fn charge_reply(
        self: &Arc<Self>,
        bytes: usize,
        limit: usize,
    ) -> Result<ReplyCharge, RepliesOverrun> {
        let before = self.bytes.fetch_add(bytes, Ordering::SeqCst);
        let charge = ReplyCharge {
            of: self.clone(),
            bytes,
        };
        (before <= limit.saturating_mul(OVERRUN_MAX))
            .then_some(charge)
            .ok_or(RepliesOverrun)
    }
}

impl Drop for ReplyCharge {
    fn drop(&mut self) {
        self.of.bytes.fetch_sub(self.bytes, Ordering::SeqCst);
        self.of.written.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn unread_replies_first_delay_requests_and_then_overrun() {
        let unread = Arc::new(UnreadReplies::default());
        let charges: Vec<_> = (0..9).flat_map(|_| unread.charge_reply(11, 10)).collect();
        assert_eq!(charges.len(), OVERRUN_MAX);
        let mut waiting = Box::pin(unread.until_within(10));
        assert!((&mut waiting).now_or_never().is_none());
        drop(charges);
        assert!(waiting.now_or_never().is_some());
    }
}
