//! Latency of disks, to decide when to hedge a read.
//!
//! Tracks the 95th percentile with stochastic approximation: a slower sample raises the estimate by
//! 19 times as much as a faster one lowers it.

use std::time::Duration;

use parking_lot::Mutex;

/// Minimum delay before hedging. Earlier requests would only add load.
const HEDGE_MIN: Duration = Duration::from_millis(100);
/// Maximum delay before hedging.
const HEDGE_MAX: Duration = Duration::from_millis(1000);
/// Initial estimate, in milliseconds.
const START_MS: f64 = 100.0;
const QUANTILE: f64 = 0.95;

#[derive(Debug)]
pub(crate) struct ReadLatency(Mutex<f64>);

impl Default for ReadLatency {
    fn default() -> Self {
        Self(Mutex::new(START_MS))
    }
}

impl ReadLatency {
    pub(crate) fn record(&self, took: Duration) {
        let mut estimate = self.0.lock();
        let step = (*estimate * 0.05).max(0.5);
        if took.as_secs_f64() * 1000.0 > *estimate {
            *estimate += step * QUANTILE;
        } else {
            *estimate = (*estimate - step * (1.0 - QUANTILE)).max(0.0);
        }
    }

    /// Returns how long to wait for a disk before reading from others, too.
    pub(crate) fn hedge_after(&self) -> Duration {
        let estimate = *self.0.lock();
        Duration::from_secs_f64(estimate * 1.5 / 1000.0).clamp(HEDGE_MIN, HEDGE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimate_tracks_tail_latency() {
        let latencies = ReadLatency::default();
        for i in 0..20_000 {
            let slow = i % 10 == 0; // one in ten is slow, so the 95th percentile is slow, too
            latencies.record(Duration::from_millis(if slow { 400 } else { 5 }));
        }
        let hedge = latencies.hedge_after();
        assert!(hedge > Duration::from_millis(400), "{hedge:?}");
        for _ in 0..20_000 {
            latencies.record(Duration::from_millis(1));
        }
        assert_eq!(latencies.hedge_after(), HEDGE_MIN);
    }
}
