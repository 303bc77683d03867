//! What the answers to heartbeats confirm, so that an idle process sends no other requests.
//!
//! The registry answers a heartbeat with the epoch of the map and with its date. A process asks for
//! the map or for the clocks only if these differ from its own, or if the answers stop.

use std::time::Duration;

use eggs_proto::Epoch;
use eggs_rpc::next_tick;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How long a confirmation counts: a little more than the time between heartbeats.
const VALID: Duration = Duration::from_millis(1200);

/// A longer time between two answers ends a [`SteadyPeriod`].
const GAP_MAX: Duration = Duration::from_millis(2500);
/// A process repeats each report after this time, whatever the answers say.
pub(crate) const REPEAT_MAX: Duration = Duration::from_secs(300);

/// A time in which the leader has answered each heartbeat, with the same epoch and authority.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SteadyPeriod {
    began: Instant,
    last_answer: Instant,
    epoch: Epoch,
}

impl SteadyPeriod {
    /// The period after an answer that has arrived `now`.
    pub(crate) fn after_answer(before: Option<Self>, epoch: Epoch, now: Instant) -> Self {
        let before = before.filter(|it| it.epoch == epoch && now - it.last_answer < GAP_MAX);
        Self {
            began: before.map_or(now, |it| it.began),
            last_answer: now,
            epoch,
        }
    }

    /// Returns true if a report that was sent at `sent` would get the same reply `now`.
    pub(crate) fn covers_report(self, sent: Instant, now: Instant) -> bool {
        self.began <= sent && now - sent < REPEAT_MAX && now - self.last_answer < GAP_MAX
    }
}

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

    /// Waits for the next tick. Returns false as soon as an answer disagrees. Only one task may
    /// call this.
    pub(crate) async fn sleep_while_agreed(&self, period: Duration) -> bool {
        tokio::select! {
            biased;
            () = self.contradiction.notified() => false,
            () = next_tick(period) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_or_a_new_epoch_makes_reports_due() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let answer =
            |before, epoch, second| SteadyPeriod::after_answer(before, Epoch(epoch), at(second));
        let until =
            |end| (1..=end).fold(answer(None, 1, 0), |it, second| answer(Some(it), 1, second));
        assert!(until(20).covers_report(at(1), at(21)));
        assert!(
            !until(20).covers_report(at(1), at(23)),
            "the answers have stopped"
        );
        assert!(!answer(Some(until(20)), 1, 23).covers_report(at(1), at(23)));
        assert!(!answer(Some(until(20)), 2, 21).covers_report(at(1), at(21)));
        assert!(!until(301).covers_report(at(1), at(301)));
    }
}
