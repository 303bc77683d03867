//! Waits between attempts while a transaction locks a name.
//!
//! **Invariant:** the last attempt begins early enough to be answered. The deadline would cut a
//! later one short. The caller would then get a time-out, and not know whether its change happened.

use std::time::Duration;

use eggs_cluster::{Backoff, Deadline};

/// The last attempt gets a fifth of the time, but at most this.
const LAST_ATTEMPT_MAX: Duration = Duration::from_secs(2);

/// The pauses of one operation that is refused with `Refusal::Locked`.
#[derive(Debug, Default)]
pub(crate) struct LockWait {
    backoff: Backoff,
    /// No attempt begins after this time. The first pause sets it.
    last_attempt: Option<Deadline>,
}

impl LockWait {
    /// Sleeps until the next attempt. Returns false if the caller has to report the lock instead.
    pub(crate) async fn back_off(&mut self, deadline: Deadline) -> bool {
        let last_attempt = *self.last_attempt.get_or_insert_with(|| {
            let left = deadline.remaining().unwrap_or_default();
            deadline.at_most(left - (left / 5).min(LAST_ATTEMPT_MAX))
        });
        self.backoff.pause(last_attempt).await
    }
}
