//! Ends a transfer whose peer falls below a least rate, so that it cannot hold memory for ever.

use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::timeout;

/// A transfer has to move this much in each period. With the default period that is 70 kbit/s.
const STEP_BYTES: u64 = 256 << 10;

/// Runs a transfer that counts its bytes in `moved`. Fails with `TimedOut` after a `period` in
/// which it has neither ended nor moved [`STEP_BYTES`].
pub(crate) async fn at_least_rate<T>(
    period: Duration,
    moved: &AtomicU64,
    transfer: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let mut transfer = pin!(transfer);
    loop {
        let before = moved.load(Ordering::Relaxed);
        match timeout(period, &mut transfer).await {
            Ok(ended) => return ended,
            Err(_) if moved.load(Ordering::Relaxed) - before >= STEP_BYTES => {}
            Err(elapsed) => return Err(elapsed.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_transfer_may_take_any_time_unless_it_is_too_slow() {
        for (step, ends) in [(STEP_BYTES / 4, true), (STEP_BYTES / 20, false)] {
            let moved = AtomicU64::new(0);
            let transfer = async {
                for _ in 0..1000 {
                    tokio::time::sleep(Duration::from_secs(3)).await;
                    moved.fetch_add(step, Ordering::Relaxed);
                }
                Ok(())
            };
            let result = at_least_rate(Duration::from_secs(30), &moved, transfer).await;
            assert_eq!(result.is_ok(), ends);
        }
    }
}
