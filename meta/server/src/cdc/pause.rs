//! Pauses transactions, for operations that need a moment without any. New transactions wait, up to
//! their deadlines.
//!
//! A new leader does not know about the pause. So the caller checks afterwards that no transaction
//! was running.

use std::time::{Duration, Instant};

use eggs_proto::meta::HOLD_MS_MAX;
use tokio::sync::watch;

/// The end of the pause, if there is one.
pub(super) struct TransactionPause(watch::Sender<Option<Instant>>);

impl Default for TransactionPause {
    fn default() -> Self {
        Self(watch::Sender::new(None))
    }
}

/// Whether a transaction may start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PauseGate {
    Open,
    /// The pause lasts beyond the deadline.
    Shut,
}

impl TransactionPause {
    /// Starts a pause of `ms` milliseconds. Zero ends the current one.
    pub fn set_duration(&self, ms: u32) {
        let pause = Duration::from_millis(ms.min(HOLD_MS_MAX).into());
        let until = (!pause.is_zero()).then(|| Instant::now() + pause);
        self.0.send_replace(until);
    }

    /// Waits for the end of the pause.
    pub async fn wait_for_end(&self, deadline: Instant) -> PauseGate {
        let mut changes = self.0.subscribe();
        loop {
            let until = *changes.borrow_and_update();
            let Some(until) = until.filter(|until| *until > Instant::now()) else {
                return PauseGate::Open;
            };
            if Instant::now() >= deadline {
                return PauseGate::Shut;
            }
            let wake = until.min(deadline).into();
            // The channel cannot close, because this struct holds the sender.
            let _ = tokio::time::timeout_at(wake, changes.changed()).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn paused_request_waits_until_the_end_or_its_deadline() {
        let pause = TransactionPause::default();
        let long = || Instant::now() + Duration::from_secs(10);
        assert_eq!(pause.wait_for_end(long()).await, PauseGate::Open);
        pause.set_duration(20_000);
        let soon = Instant::now() + Duration::from_millis(20);
        assert_eq!(pause.wait_for_end(soon).await, PauseGate::Shut);
        let (released, ()) =
            tokio::join!(pause.wait_for_end(long()), async { pause.set_duration(0) });
        assert_eq!(released, PauseGate::Open);
        let begin = Instant::now();
        pause.set_duration(30);
        assert_eq!(pause.wait_for_end(long()).await, PauseGate::Open);
        assert!(begin.elapsed() >= Duration::from_millis(30));
    }
}
