//! A request's wait for a thread of its disk.
//!
//! **Invariant:** no request waits beyond its deadline, nor in the queue of a stuck disk.
//!
//! **Invariant:** a cancelled job holds no memory. It leaves an empty entry in the queue.

use std::sync::Arc;
use std::time::Duration;

use eggs_block_store::{Disk, StoreError};
use eggs_proto::block::BlockRefusal;
use eggs_trace::{OpenStep, TraceContext};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::ServedDisk;
use crate::disk_threads::WorkKind;

/// Time between checks for a stuck disk.
const LOOK: Duration = Duration::from_millis(250);

impl ServedDisk {
    /// Runs a job on a thread of this disk. Fails at the deadline, or if the disk is stuck.
    pub(crate) async fn run_job<T: Send + 'static>(
        self: &Arc<Self>,
        work: WorkKind,
        deadline: Instant,
        job: impl FnOnce(&Disk) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, BlockRefusal> {
        let waiting = OpenStep::begin(|| "wait for a thread of the disk".to_owned());
        let (served, request) = (self.clone(), TraceContext::current());
        let timed = move || {
            waiting.end();
            let started = Instant::now();
            let step = OpenStep::begin(|| "access the disk".to_owned());
            let result = job(&served.disk);
            step.end_with(&result);
            // Refusals take no time and would distort the latencies.
            Ok(result.inspect(|_| served.record_latency(work, started.elapsed()))?)
        };
        let (done, mut answer) = oneshot::channel();
        let place = Arc::new(Mutex::new(Some(timed)));
        let queued = place.clone();
        self.pool.submit_job(work, move || {
            if let Some(run) = take_job(&queued) {
                let _ = done.send(request.run(run)); // the request may have been cancelled
            }
        })?;
        loop {
            let look = deadline.min(Instant::now() + LOOK);
            match timeout_at(look, &mut answer).await {
                Ok(Ok(result)) => return result,
                // The job panicked, or the pool was dropped.
                Ok(Err(_)) => {
                    return Err(BlockRefusal::DiskFailed("the request failed".to_owned()));
                }
                Err(_) if Instant::now() >= deadline => {
                    drop(take_job(&place));
                    return Err(BlockRefusal::Overloaded);
                }
                // A running job may still succeed, so only a queued one is cancelled.
                Err(_) if self.pool.is_stuck(work) && take_job(&place).is_some() => {
                    return Err(BlockRefusal::Overloaded);
                }
                Err(_) => {}
            }
        }
    }
}

/// Takes a queued job out of its entry.
fn take_job<F>(place: &Mutex<Option<F>>) -> Option<F> {
    place.lock().take()
}
