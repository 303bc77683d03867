//! A [token bucket](https://en.wikipedia.org/wiki/Token_bucket) that may go into debt.
//!
//! A caller waits until the bucket has no debt, and then takes any amount. So an amount may exceed
//! the burst, or be known only afterwards. The rate may change while callers wait.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// An idle bucket saves the tokens of this time.
const SAVED: Duration = Duration::from_millis(50);
/// A waiting caller notices a new rate after this time.
const RECHECK: Duration = Duration::from_millis(200);

/// Limits the rate of requests or bytes. A new bucket has no limit.
#[derive(Debug)]
pub struct TokenBucket {
    /// Callers wait in the order of their arrival.
    turn: tokio::sync::Mutex<()>,
    level: Mutex<BucketLevel>,
}

#[derive(Debug)]
struct BucketLevel {
    rate: Option<f64>,
    burst: f64,
    tokens: f64,
    filled: Instant,
    taken: u64,
}

impl BucketLevel {
    /// Adds the tokens since the last call. Returns the seconds until the debt is paid.
    fn refill(&mut self) -> f64 {
        let now = Instant::now();
        let elapsed = (now - std::mem::replace(&mut self.filled, now)).as_secs_f64();
        let Some(rate) = self.rate else {
            self.tokens = self.burst;
            return 0.0;
        };
        let most = self.burst + rate * SAVED.as_secs_f64();
        self.tokens = most.min(self.tokens + rate * elapsed);
        (-self.tokens / rate).max(0.0)
    }
}

impl Default for TokenBucket {
    fn default() -> Self {
        Self::with_burst(0)
    }
}

impl TokenBucket {
    /// A bucket that gives `burst` tokens at once after an idle time.
    pub fn with_burst(burst: u64) -> Self {
        let level = BucketLevel {
            rate: None,
            burst: burst as f64,
            tokens: 0.0,
            filled: Instant::now(),
            taken: 0,
        };
        Self {
            turn: tokio::sync::Mutex::default(),
            level: Mutex::new(level),
        }
    }

    /// Sets the tokens per second, at least one. `None` lifts the limit.
    pub fn set_rate(&self, per_second: Option<u64>) {
        let mut level = self.level.lock();
        level.refill();
        level.rate = per_second.map(|rate| rate.max(1) as f64);
    }

    /// Waits until the bucket has no debt, and takes tokens. A dropped future takes none.
    pub async fn take(&self, amount: u64) {
        let _turn = self.turn.lock().await;
        loop {
            let seconds = self.level.lock().refill();
            if seconds < 1e-6 {
                return self.charge(amount);
            }
            tokio::time::sleep(Duration::from_secs_f64(seconds.min(RECHECK.as_secs_f64()))).await;
        }
    }

    /// Takes tokens without waiting. Later callers wait for them.
    pub fn charge(&self, amount: u64) {
        let mut level = self.level.lock();
        level.refill();
        level.tokens -= amount as f64;
        level.taken = level.taken.saturating_add(amount);
    }

    /// All tokens that were taken so far.
    pub fn taken(&self) -> u64 {
        self.level.lock().taken
    }

    /// Returns true if a caller would have to wait.
    pub fn is_in_debt(&self) -> bool {
        self.level.lock().refill() > 0.0
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn seconds_of_debt_after(bucket: &TokenBucket, seconds: u64) -> u64 {
        let mut level = bucket.level.lock();
        level.filled = Instant::now() - Duration::from_secs(seconds);
        level.refill().ceil() as u64
    }

    #[test]
    fn debt_is_paid_at_the_rate_and_idle_time_saves_only_the_burst() {
        let bucket = TokenBucket::with_burst(1000);
        bucket.set_rate(Some(100));
        assert_eq!(seconds_of_debt_after(&bucket, 20), 0);
        bucket.charge(4000);
        assert_eq!(seconds_of_debt_after(&bucket, 0), 30);
        assert_eq!(seconds_of_debt_after(&bucket, 10), 20);
        bucket.set_rate(Some(200));
        assert_eq!(seconds_of_debt_after(&bucket, 0), 10);
    }

    #[tokio::test]
    async fn lifting_the_limit_frees_a_waiting_caller() {
        let bucket = TokenBucket::default();
        bucket.set_rate(Some(1));
        bucket.take(1 << 40).await;
        assert!(bucket.take(5).now_or_never().is_none());
        tokio::join!(bucket.take(1), async { bucket.set_rate(None) });
        assert_eq!(bucket.taken(), (1 << 40) + 1);
    }
}
