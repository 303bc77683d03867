//! A clock that counts only the time during which this process was running.

use std::time::Duration;

use tokio::time::Instant;

/// Counts the time between two readings, but at most `step`. After a pause of this process, its
/// peers must not look silent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WakingClock {
    step: Duration,
    looked: Instant,
    elapsed: Duration,
}

impl WakingClock {
    pub(crate) const fn new(step: Duration, now: Instant) -> Self {
        Self {
            step,
            looked: now,
            elapsed: Duration::ZERO,
        }
    }

    /// Reads the system clock.
    pub(crate) fn advance_to(&mut self, now: Instant) {
        self.elapsed += now.saturating_duration_since(self.looked).min(self.step);
        self.looked = self.looked.max(now);
    }

    /// The time at the last reading.
    pub(crate) const fn elapsed(&self) -> Duration {
        self.elapsed
    }
}
