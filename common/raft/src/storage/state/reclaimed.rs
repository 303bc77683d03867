//! Marks a replica whose state is deleted: see [`crate::node::reclaim`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::storage::kv::{Bug, planted};

/// Tells whether a replica, or one of its followers, is reclaimed. Clones share the state.
#[derive(Clone, Default)]
pub(crate) struct ReclaimState {
    itself: Arc<AtomicBool>,
    appends: Arc<AtomicUsize>,
    follower: Arc<AtomicBool>,
}

pub(crate) struct AppendGuard<'a>(&'a ReclaimState);

impl Drop for AppendGuard<'_> {
    fn drop(&mut self) {
        self.0.appends.fetch_sub(1, Ordering::SeqCst);
    }
}

impl ReclaimState {
    pub(crate) fn is_set(&self) -> bool {
        self.itself.load(Ordering::SeqCst)
    }

    pub(crate) fn set(&self, reclaimed: bool) {
        self.itself.store(reclaimed, Ordering::SeqCst);
    }

    /// Begins an append request, or returns `None` if the replica is reclaimed. The replica cannot
    /// become reclaimed while the guard lives.
    pub(crate) fn begin_append(&self) -> Option<AppendGuard<'_>> {
        // Count first, then check. `try_set` does the same in reverse, so one of the two sees the
        // other.
        self.appends.fetch_add(1, Ordering::SeqCst);
        let guard = AppendGuard(self);
        (!self.is_set() || planted(Bug::ReclaimedTakesEntries)).then_some(guard)
    }

    /// Marks the replica as reclaimed, unless an append is in progress.
    pub(crate) fn try_set(&self) -> bool {
        self.set(true);
        let is_appending = self.appends.load(Ordering::SeqCst) > 0;
        if is_appending {
            self.set(false);
        }
        !is_appending
    }

    /// A follower has answered that it needs a checkpoint.
    pub(crate) fn note_follower(&self) {
        self.follower.store(true, Ordering::Relaxed);
    }

    pub(crate) fn take_follower(&self) -> bool {
        self.follower.swap(false, Ordering::Relaxed)
    }
}
