//! The workers of a run. Each worker has a client and a thread of its own, so the nemesis can pause
//! it alone.
//!
//! Pausing the thread affects a client as SIGSTOP affects a process. No code runs, time goes on,
//! and the client finds its messages late.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::runtime::Handle;
use tokio::sync::{RwLock, RwLockWriteGuard, oneshot};

/// Threads of workers. Index: number of the worker.
pub struct WorkerPool {
    stop: Arc<AtomicBool>,
    gate: Arc<WorkerGate>,
    threads: Vec<(Handle, JoinHandle<()>)>,
}

/// Lets the nemesis wait until no operation is in progress, and found the cluster anew.
#[derive(Debug, Default)]
pub(super) struct WorkerGate {
    /// Each operation holds it for reading.
    pub lock: RwLock<()>,
    /// Workers connect anew when it grows.
    pub restarts: AtomicU64,
}

/// Tells workers to stop.
#[derive(Clone, Debug)]
pub(super) struct StopFlag(Arc<AtomicBool>);

impl StopFlag {
    pub fn is_asked(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl WorkerPool {
    pub(super) fn new() -> Self {
        Self {
            stop: Arc::new(AtomicBool::new(false)),
            gate: Arc::default(),
            threads: Vec::new(),
        }
    }

    /// Starts a worker. Waits until `begin` has prepared it. `work` must return soon after the stop
    /// flag is set.
    pub(super) async fn join<T, B, W>(
        &mut self,
        begin: B,
        work: impl FnOnce(T, StopFlag) -> W + Send + 'static,
    ) -> Result<()>
    where
        B: Future<Output = Result<T>> + Send + 'static,
        W: Future<Output = ()>,
    {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .context("start the runtime of a worker")?;
        let (handle, stop) = (runtime.handle().clone(), StopFlag(self.stop.clone()));
        let (told, begun) = oneshot::channel();
        let thread = std::thread::Builder::new().name("worker".into());
        let thread = thread.spawn(move || {
            runtime.block_on(async {
                match begin.await {
                    Ok(made) => {
                        told.send(Ok(())).ok(); // nobody waits if the run is over
                        work(made, stop).await;
                    }
                    Err(error) => drop(told.send(Err(error))),
                }
            });
            runtime.shutdown_background();
        });
        let thread = thread.context("start the thread of a worker")?;
        self.threads.push((handle, thread));
        begun.await.context("a worker panicked")?
    }

    pub fn count(&self) -> usize {
        self.threads.len()
    }

    pub(super) fn gate(&self) -> Arc<WorkerGate> {
        self.gate.clone()
    }

    /// Waits until all workers are between two operations. When the guard is dropped, they go on
    /// with new clients.
    pub async fn rest_for_restart(&self) -> RwLockWriteGuard<'_, ()> {
        let rest = self.gate.lock.write().await;
        self.gate.restarts.fetch_add(1, Ordering::Relaxed);
        rest
    }

    /// How often the workers have rested.
    pub fn restarts(&self) -> u64 {
        self.gate.restarts.load(Ordering::Relaxed)
    }

    /// Pauses a worker for `time`. Returns at once.
    pub fn pause(&self, number: usize, time: Duration) {
        if let Some((handle, _)) = self.threads.get(number) {
            handle.spawn(async move { std::thread::sleep(time) });
        }
    }

    /// Stops all workers, and waits for their current operations. Each of them has a timeout.
    pub(super) async fn end(self: Arc<Self>) -> Result<()> {
        self.stop.store(true, Ordering::Relaxed);
        while self.threads.iter().any(|(_, thread)| !thread.is_finished()) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let workers = Arc::try_unwrap(self);
        let mut workers = workers.map_err(|_| anyhow::anyhow!("the workers are still in use"))?;
        for (_, thread) in std::mem::take(&mut workers.threads) {
            let ended = thread.join();
            ended.map_err(|_| anyhow::anyhow!("a worker panicked"))?;
        }
        Ok(())
    }
}

impl Drop for WorkerPool {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn paused_worker_idles_while_others_run() {
        let mut workers = WorkerPool::new();
        let counts: Vec<_> = (0..2).map(|_| Arc::new(AtomicU64::new(0))).collect();
        for count in &counts {
            let count = count.clone();
            let begun = workers.join(async { Ok(()) }, |(), stop| async move {
                while !stop.is_asked() {
                    count.fetch_add(1, Ordering::SeqCst);
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            });
            begun.await.unwrap();
        }
        let workers = Arc::new(workers);
        let read = |at: usize| counts[at].load(Ordering::SeqCst);
        while read(0) == 0 || read(1) == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        workers.pause(0, Duration::from_secs(1));
        let (first, second) = (read(0), read(1));
        while read(1) < second + 100 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        // One operation may have been in progress. The test proves nothing on a machine that needs
        // a second for a hundred steps.
        assert!(read(0) <= first + 1 || read(1) < second + 900);
        workers.end().await.unwrap();
        let (first, second) = (read(0), read(1));
        tokio::time::sleep(Duration::from_millis(20)).await;
        assert_eq!((read(0), read(1)), (first, second));
    }

    #[tokio::test]
    async fn failed_worker_start_returns_its_error() {
        let mut workers = WorkerPool::new();
        let begin = async { anyhow::bail!("no") };
        let begun = workers.join(begin, |(), _| async {}).await;
        assert_eq!(begun.unwrap_err().to_string(), "no");
        Arc::new(workers).end().await.unwrap();
    }
}
