//! Stops the thread that reads requests, so that further ones wait in the kernel.

use eggs_open_file::HeldLock;
use parking_lot::{Condvar, Mutex};
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A request for a lock that is not answered yet.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct LockWaiter {
    pub(crate) request: u64,
    pub(crate) lock: HeldLock,
}

/// What the requests of a mount have to know about a handover.
#[derive(Default)]
pub(crate) struct MountPause {
    reading: Mutex<ReadingState>,
    resumed: Condvar,
    /// Cancelled when the requests that wait for locks have to leave that to the next daemon.
    pub(crate) ends_waits: CancellationToken,
    pub(crate) waiters: Mutex<Vec<LockWaiter>>,
    /// The requests that still wait for a lock.
    pub(crate) lock_waits: TaskTracker,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ReadingState {
    #[default]
    Running,
    StopsAtMarker,
    Stopped,
}

impl MountPause {
    /// The thread that reads requests has answered a `QUEUE_MARKER`. It may have to stay here.
    pub(crate) fn pass_marker(&self) {
        let mut reading = self.reading.lock();
        if *reading == ReadingState::StopsAtMarker {
            *reading = ReadingState::Stopped;
            (self.resumed).wait_while(&mut reading, |now| *now == ReadingState::Stopped);
        }
    }

    /// Lets that thread read up to the next marker, and no further.
    pub(crate) fn stop_at_marker(&self) {
        *self.reading.lock() = ReadingState::StopsAtMarker;
        self.resumed.notify_all();
    }

    pub(crate) fn is_stopped(&self) -> bool {
        *self.reading.lock() == ReadingState::Stopped
    }
}
