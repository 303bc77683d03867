//! Latency percentiles of one disk over the last minute.
//!
//! Latencies are counted in a histogram with four buckets per power of two, so percentiles are
//! accurate to about a fifth. A ring of six histograms, ten seconds each, forgets older operations.
//!
//! **Invariant:** the size is fixed, and a lock is held only for a few instructions.

use std::time::{Duration, Instant};

use eggs_proto::activity::{LATENCY_BUCKETS, latency_bucket};
use eggs_proto::registry::Latency;
use parking_lot::{Mutex, MutexGuard};

/// Histograms in the ring.
const SLOTS: usize = 6;
/// Time that one histogram covers.
const SLOT: Duration = Duration::from_secs(10);

/// Kinds of operations with latencies of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimedOperation {
    /// Reads.
    Read,
    /// Writes and erasures, with their fsync.
    Write,
}

/// The latencies of one disk.
#[derive(Debug)]
pub(crate) struct LatencyRecorder {
    since: Instant,
    reads: Mutex<LatencyWindow>,
    writes: Mutex<LatencyWindow>,
}

impl LatencyRecorder {
    pub(crate) fn new() -> Self {
        Self {
            since: Instant::now(),
            reads: Mutex::default(),
            writes: Mutex::default(),
        }
    }

    /// Records a successful operation.
    pub(crate) fn record(&self, kind: TimedOperation, took: Duration) {
        let turn = self.turn();
        self.window(kind).record(turn, took);
    }

    /// Percentiles of the last minute.
    pub(crate) fn latency(&self, kind: TimedOperation) -> Latency {
        let turn = self.turn();
        self.window(kind).latency(turn)
    }

    fn turn(&self) -> u64 {
        self.since.elapsed().as_secs() / SLOT.as_secs()
    }

    fn window(&self, kind: TimedOperation) -> MutexGuard<'_, LatencyWindow> {
        let window = match kind {
            TimedOperation::Read => &self.reads,
            TimedOperation::Write => &self.writes,
        };
        window.lock()
    }
}

#[derive(Debug)]
struct LatencyWindow {
    slots: [[u32; LATENCY_BUCKETS]; SLOTS],
    /// Number of the newest histogram, counted from the start.
    turn: u64,
}

impl Default for LatencyWindow {
    fn default() -> Self {
        Self {
            slots: [[0; LATENCY_BUCKETS]; SLOTS],
            turn: 0,
        }
    }
}

impl LatencyWindow {
    fn record(&mut self, turn: u64, took: Duration) {
        self.advance(turn);
        let micros = u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        let slot = (self.turn % SLOTS as u64) as usize;
        let count = &mut self.slots[slot][latency_bucket(micros)];
        *count = count.saturating_add(1);
    }

    fn latency(&mut self, turn: u64) -> Latency {
        self.advance(turn);
        let mut counts = [0u64; LATENCY_BUCKETS];
        for slot in &self.slots {
            for (sum, count) in counts.iter_mut().zip(slot) {
                *sum += u64::from(*count);
            }
        }
        Latency::of_histogram(&counts)
    }

    /// Clears histograms that are too old.
    fn advance(&mut self, turn: u64) {
        let passed = turn.saturating_sub(self.turn).min(SLOTS as u64);
        for step in 0..passed {
            self.slots[((turn - step) % SLOTS as u64) as usize] = [0; LATENCY_BUCKETS];
        }
        self.turn = self.turn.max(turn);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn percentiles_are_of_the_last_minute() {
        let mut window = LatencyWindow::default();
        assert_eq!(window.latency(0), Latency::default());
        (0..90).for_each(|_| window.record(0, millis(10)));
        (0..10).for_each(|_| window.record(3, millis(800)));
        let latency = window.latency(5);
        assert_eq!(latency.count, 100);
        assert!((10_000..=12_500).contains(&latency.p50_us), "{latency:?}");
        assert!(
            (800_000..=1_000_000).contains(&latency.p95_us),
            "{latency:?}"
        );
        // The fast operations expire first.
        assert_eq!(window.latency(6).count, 10);
        assert_eq!(window.latency(8).count, 10);
        assert_eq!(window.latency(9), Latency::default());
        window.record(1_000, millis(1));
        assert_eq!(window.latency(1_000).count, 1);
    }
}
