//! A closed loop: each worker begins its next operation when the last one has ended.

use std::time::{Duration, Instant};

use futures::future::try_join_all;

/// How many workers repeat an operation, and until when.
#[derive(Clone, Copy, Debug)]
pub struct ClosedLoop {
    pub workers: usize,
    /// No operation begins after this time, except the first one of each worker.
    pub time: Duration,
    /// Most operations of each worker.
    pub count_max: u64,
}

impl ClosedLoop {
    /// Calls `operation` with the number of a worker and that of its operations so far. Returns
    /// each latency in microseconds, or the first error.
    pub async fn repeat<E, F: Future<Output = Result<(), E>>>(
        self,
        operation: impl Fn(usize, u64) -> F,
    ) -> Result<Vec<u32>, E> {
        let (began, operation) = (Instant::now(), &operation);
        let workers = (0..self.workers).map(|worker| async move {
            let mut micros = Vec::new();
            for count in 0..self.count_max {
                let start = Instant::now();
                operation(worker, count).await?;
                micros.push(u32::try_from(start.elapsed().as_micros()).unwrap_or(u32::MAX));
                if began.elapsed() >= self.time {
                    break;
                }
            }
            Ok::<_, E>(micros)
        });
        Ok(try_join_all(workers).await?.concat())
    }
}

/// Returns the median and the 99th percentile in milliseconds, or zeros without latencies.
pub fn percentiles_ms(mut micros: Vec<u32>) -> [f64; 2] {
    micros.sort_unstable();
    [50, 99].map(|percent| {
        let found = micros.get(micros.len() * percent / 100);
        f64::from(found.copied().unwrap_or(0)) / 1e3
    })
}
