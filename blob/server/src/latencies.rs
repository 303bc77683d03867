//! Latency percentiles over the last minute, from a sliding histogram of fixed size.

use std::time::{Duration, Instant};

use eggs_proto::registry::Latency;
use histogram::Histogram;

/// The window drops the oldest of its slots whenever a new one begins.
const SLOTS: u64 = 6;
const SLOT: Duration = Duration::from_secs(10);

/// The latencies of one kind of operation on one disk.
pub(crate) struct LatencyWindow {
    /// A ring, indexed by the number of the slot.
    micros: [Histogram; SLOTS as usize],
    since: Instant,
    /// Number of the newest slot, counted from `since`.
    slot: u64,
    /// The window is empty from this slot on. So an idle disk sums no histograms.
    empty_from: u64,
}

impl LatencyWindow {
    pub(crate) fn new(since: Instant) -> Self {
        // With 2^4 buckets for each power of two, a percentile is at most 6.25 % too high.
        let empty = Histogram::new(4, u32::BITS as u8).expect("the range exceeds the precision");
        Self {
            micros: std::array::from_fn(|_| empty.clone()),
            since,
            slot: 0,
            empty_from: 0,
        }
    }

    /// Records a successful operation that has ended `now`.
    pub(crate) fn record(&mut self, now: Instant, took: Duration) {
        self.advance_to(now);
        self.empty_from = self.slot + SLOTS;
        let micros = u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        let slot = &mut self.micros[(self.slot % SLOTS) as usize];
        slot.increment(micros.into()).expect("each u32 is in range");
    }

    pub(crate) fn latency(&mut self, now: Instant) -> Latency {
        self.advance_to(now);
        if self.slot >= self.empty_from {
            return Latency::default();
        }
        let all = Histogram::checked_sum(&self.micros.each_ref()).expect("all slots are alike");
        let narrow = |value: u64| u32::try_from(value).unwrap_or(u32::MAX);
        let micros_at = |quantile| {
            let bucket = all.quantile_bucket(quantile).expect("it is below 1");
            bucket.map_or(0, |bucket| narrow(bucket.end()))
        };
        Latency {
            count: narrow(all.as_slice().iter().sum()),
            p50_us: micros_at(0.50),
            p95_us: micros_at(0.95),
            p99_us: micros_at(0.99),
        }
    }

    fn advance_to(&mut self, now: Instant) {
        let slot = now.duration_since(self.since).as_secs() / SLOT.as_secs();
        for begun in self.slot + 1..=slot.min(self.slot + SLOTS) {
            self.micros[(begun % SLOTS) as usize].reset();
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
        assert!((10_000..=10_625).contains(&latency.p50_us), "{latency:?}");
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
