//! What the answers to heartbeats confirm, so that an idle process sends no other requests.
//!
//! The registry answers a heartbeat with the epoch of the map and with its date. A process asks for
//! the map or for the clocks only if these differ from its own, or if the answers stop.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How long a confirmation counts: a little more than the time between heartbeats.
const VALID: Duration = Duration::from_millis(1200);

/// Whether the registry has recently confirmed one thing that this process knows.
#[derive(Debug, Default)]
pub(crate) struct Confirmation {
    at: Mutex<Option<Instant>>,
    contradiction: Notify,
}

impl Confirmation {
    /// Records the answer to a heartbeat that was sent at `asked`.
    pub(crate) fn record_answer(&self, asked: Instant, agrees: bool) {
        *self.at.lock() = agrees.then_some(asked);
        if !agrees {
            self.contradiction.notify_one();
        }
    }

    pub(crate) fn is_recent(&self) -> bool {
        self.at.lock().is_some_and(|at| at.elapsed() < VALID)
    }

    /// Waits for this time, or until an answer disagrees. Only one task may call this.
    pub(crate) async fn sleep_while_agreed(&self, time: Duration) {
        let _ = tokio::time::timeout(time, self.contradiction.notified()).await;
    }
}
