//! Lets concurrent writers of small files start their uploads together (ADR 86).
//!
//! Each thread closes a file when its last one is stored. Without a delay the threads drift apart,
//! and each request to a disk carries one or two blocks. See `commit_delay` and `commit_siblings`
//! of PostgreSQL.
//!
//! **Invariant:** no upload waits unless [`WRITERS_MIN`] have overlapped.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

/// Fewer writers lose more by the delay than they gain.
const WRITERS_MIN: usize = 3;
/// A group of this size waits for no further file.
const WANTED_MAX: usize = 7;
/// A group waits for its next file twice as long as the last upload took, up to this limit.
const LINGER_MAX: Duration = Duration::from_millis(50);
/// After so many groups in a row that were full, the next one waits for one more file.
const GROWTH_PERIOD: u32 = 4;

/// The uploads of small files by one client.
#[derive(Default)]
pub(super) struct UploadGroups {
    state: Mutex<GroupState>,
    arrived: Notify,
}

#[derive(Default)]
struct GroupState {
    /// Files that wait, or are being uploaded.
    under_way: usize,
    /// The size of the last group, and the signal that starts it.
    last: Option<(usize, CancellationToken)>,
    /// The size to wait for.
    wanted: usize,
    full_in_a_row: u32,
    last_upload: Duration,
}

impl GroupState {
    /// Counts an upload. Returns its group, unless it starts at once.
    fn join_group(&mut self) -> Option<(usize, CancellationToken)> {
        self.under_way += 1;
        self.wanted = self.wanted.max(self.under_way.min(WANTED_MAX));
        self.last.take_if(|(_, start)| start.is_cancelled());
        let group = (self.wanted >= WRITERS_MIN).then(|| self.last.get_or_insert_default())?;
        group.0 += 1;
        Some(group.clone())
    }
}

/// An upload. It ends when this is dropped.
struct GroupedUpload<'a>(&'a UploadGroups, Instant);

impl Drop for GroupedUpload<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        (state.under_way, state.last_upload) = (state.under_way - 1, self.1.elapsed());
    }
}

impl UploadGroups {
    /// The signal for which a block waits that is queued now.
    pub(super) fn start_signal(&self) -> Option<CancellationToken> {
        self.state
            .lock()
            .last
            .as_ref()
            .map(|(_, start)| start.clone())
    }

    /// Runs an upload that queues its blocks when it is first polled.
    pub(super) async fn run_upload<T>(&self, upload: impl Future<Output = T>) -> T {
        let mut counted = GroupedUpload(self, Instant::now());
        let group = self.state.lock().join_group();
        let gather = async {
            match group {
                None => {}
                Some((1, start)) => {
                    let _starts = start.drop_guard();
                    self.gather_files().await;
                }
                Some((_, start)) => {
                    self.arrived.notify_one();
                    start.cancelled().await;
                }
            }
            counted.1 = Instant::now();
        };
        futures::future::join(upload, gather).await.0
    }

    /// The first file of a group waits for the others.
    async fn gather_files(&self) {
        let size = || self.state.lock().last.as_ref().map_or(0, |(size, _)| *size);
        let (wanted, linger) = {
            let state = self.state.lock();
            (state.wanted, (2 * state.last_upload).min(LINGER_MAX))
        };
        while size() < wanted && timeout(linger, self.arrived.notified()).await.is_ok() {}
        // Files that only wait for a processor come along.
        let mut reached = 0;
        while std::mem::replace(&mut reached, size()) < reached {
            tokio::task::yield_now().await;
        }
        let mut state = self.state.lock();
        if reached < wanted {
            (state.wanted, state.full_in_a_row) = (reached.midpoint(wanted), 0);
        } else {
            state.full_in_a_row = (state.full_in_a_row + 1) % GROWTH_PERIOD;
            state.wanted = WANTED_MAX.min(wanted + usize::from(state.full_in_a_row == 0));
        }
    }
}
