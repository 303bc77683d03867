//! A deadline that moves with the progress of its operation.

use std::time::Duration;

use eggs_cluster::Deadline;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Ends an operation after a time without progress. Its transfers share it.
#[derive(Debug)]
pub(crate) struct IdleDeadline {
    timeout: Duration,
    deadline: Mutex<Deadline>,
}

impl IdleDeadline {
    /// After each progress, the operation has as much time again as it has now.
    pub(crate) fn new(deadline: Deadline) -> Self {
        Self {
            timeout: deadline.remaining().unwrap_or_default(),
            deadline: Mutex::new(deadline),
        }
    }

    pub(crate) fn get(&self) -> Deadline {
        *self.deadline.lock()
    }

    pub(super) fn note_progress(&self, at: Instant) {
        let mut deadline = self.deadline.lock();
        *deadline = Deadline::at((at + self.timeout).into_std()).max(*deadline);
    }
}
