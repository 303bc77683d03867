//! Lets a copy succeed if its result fits into the quotas.
//!
//! A copy adds to one directory before it has removed from another, and a quota counts a removed
//! file for a few more seconds. So the copy postpones the entries that a quota refuses. It tries
//! them again when it has removed all that has to go, and the quotas have followed.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

use crate::error::{EntryFault, EntryResult};

/// How long a quota may still count a removed file.
pub(crate) const QUOTA_DELAY: Duration = Duration::from_secs(5);
/// Most entries that wait in memory. Further ones only wait for what was removed so far.
const POSTPONED_MAX: u64 = 1 << 20;

/// What one copy knows about the room in its quotas.
#[derive(Default)]
pub(crate) struct QuotaRoom {
    /// When the copy last removed or replaced an entry.
    freed: Cell<Option<Instant>>,
    postponed: Cell<u64>,
    /// Whether the walk has ended, so that a refusal is final once the quotas have followed.
    is_last_attempt: Cell<bool>,
}

impl QuotaRoom {
    pub(crate) fn note_freed(&self) {
        self.freed.set(Some(Instant::now()));
    }

    pub(crate) fn begin_last_attempts(&self) {
        self.is_last_attempt.set(true);
    }

    fn is_last_attempt(&self) -> bool {
        self.is_last_attempt.get() || self.postponed.get() >= POSTPONED_MAX
    }

    /// Returns true if no more room can come for a request that a quota has refused at `began`.
    pub(crate) fn is_final(&self, began: Instant) -> bool {
        self.is_last_attempt() && self.freed.get().is_none_or(|at| at + QUOTA_DELAY <= began)
    }

    /// Waits until the quotas know of all removals so far.
    pub(crate) async fn await_totals(&self) {
        if let Some(freed) = self.freed.get() {
            tokio::time::sleep_until(freed + QUOTA_DELAY).await;
        }
    }

    /// Runs a step that adds an entry. Returns `None` if the caller has to postpone the entry.
    pub(crate) async fn add_entry<T>(
        &self,
        step: impl AsyncFn() -> EntryResult<T>,
    ) -> Option<EntryResult<T>> {
        loop {
            let began = Instant::now();
            let result = step().await;
            if !matches!(&result, Err(EntryFault(_, cause)) if cause.exceeds_quota()) {
                return Some(result);
            }
            if !self.is_last_attempt() {
                self.postponed.set(self.postponed.get() + 1);
                return None;
            }
            if self.is_final(began) {
                return Some(result);
            }
            self.await_totals().await;
        }
    }
}
