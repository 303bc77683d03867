//! Latency percentiles over the last minute, from a sliding histogram of fixed size.

use std::time::{Duration, Instant};

use base2histogram::Histogram;
use eggs_proto::registry::Latency;

/// The window drops the oldest of its slots whenever a new one begins.
const SLOTS: u64 = 6;
const SLOT: Duration = Duration::from_secs(10);

/// The latencies of one kind of operation on one disk.
pub(crate) struct LatencyWindow {
    micros: Histogram,
    since: Instant,
    /// Number of the newest slot, counted from `since`.
    slot: u64,
}

impl LatencyWindow {
    pub(crate) fn new(since: Instant) -> Self {
        Self {
            micros: Histogram::with_slots(SLOTS as usize),
            since,
            slot: 0,
        }
    }

    /// Records a successful operation that has ended `now`.
    pub(crate) fn record(&mut self, now: Instant, took: Duration) {
        self.advance_to(now);
        self.micros.record(took.as_micros() as u64);
    }

    pub(crate) fn latency(&mut self, now: Instant) -> Latency {
        self.advance_to(now);
        let narrow = |value| u32::try_from(value).unwrap_or(u32::MAX);
        Latency {
            count: narrow(self.micros.total()),
            p50_us: narrow(self.micros.percentile(0.50)),
            p95_us: narrow(self.micros.percentile(0.95)),
            p99_us: narrow(self.micros.percentile(0.99)),
        }
    }

    fn advance_to(&mut self, now: Instant) {
        let slot = now.duration_since(self.since).as_secs() / SLOT.as_secs();
        for _ in self.slot..slot.min(self.slot + SLOTS) {
            self.micros.advance(());
        }
        self.slot = self.slot.max(slot);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn percentiles_cover_the_last_minute() {
        let since = Instant::now();
        let at = |slot: u32| since + SLOT * slot;
        let mut window = LatencyWindow::new(since);
        assert_eq!(window.latency(at(0)), Latency::default());
        (0..90).for_each(|_| window.record(at(0), millis(10)));
        (0..10).for_each(|_| window.record(at(3), millis(800)));
        let latency = window.latency(at(5));
        assert_eq!(latency.count, 100);
        assert!((8_750..=11_250).contains(&latency.p50_us), "{latency:?}");
        assert!(
            (800_000..=1_000_000).contains(&latency.p95_us),
            "{latency:?}"
        );
        // The fast operations expire first.
        assert_eq!(window.latency(at(6)).count, 10);
        assert_eq!(window.latency(at(8)).count, 10);
        assert_eq!(window.latency(at(9)), Latency::default());
        window.record(at(1_000), millis(1));
        assert_eq!(window.latency(at(1_000)).count, 1);
    }
}
