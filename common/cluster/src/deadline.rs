//! Deadlines of operations, and pauses between attempts.

use std::time::Duration;

use rand::RngExt as _;
use tokio::time::Instant;

/// The time at which an operation must end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline(Instant);

impl Deadline {
    /// Returns the time after `timeout` from now.
    pub fn after(timeout: Duration) -> Self {
        Self(Instant::now() + timeout)
    }

    pub fn at(time: std::time::Instant) -> Self {
        Self(time.into())
    }

    /// Returns the earlier one of this deadline and `timeout` from now.
    pub fn at_most(self, timeout: Duration) -> Self {
        Self(self.0.min(Instant::now() + timeout))
    }

    /// Returns the remaining time; `None` after the deadline.
    pub fn remaining(self) -> Option<Duration> {
        let left = self.0.saturating_duration_since(Instant::now());
        (!left.is_zero()).then_some(left)
    }

    /// Returns the time-out of one attempt: `attempt` or the remaining time. `None` after the
    /// deadline.
    pub fn attempt_timeout(self, attempt: Duration) -> Option<Duration> {
        self.remaining().map(|left| left.min(attempt))
    }
}

/// Exponential backoff from 5 to 100 ms, with jitter so that clients do not retry in step.
#[derive(Debug)]
pub struct Backoff {
    next: Duration,
}

const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(100);

impl Default for Backoff {
    fn default() -> Self {
        Self::new()
    }
}

impl Backoff {
    /// The next pause is the shortest one.
    pub const fn new() -> Self {
        Self { next: PAUSE_MIN }
    }

    /// Sleeps until the next attempt. Returns false if the deadline passes first.
    pub async fn pause(&mut self, deadline: Deadline) -> bool {
        let fraction = rand::rng().random_range(0.5..=1.0);
        let pause = self.next.mul_f64(fraction);
        self.next = (self.next * 2).min(PAUSE_MAX);
        match deadline.attempt_timeout(pause) {
            Some(pause) => tokio::time::sleep(pause).await,
            None => return false,
        }
        deadline.remaining().is_some()
    }
}
