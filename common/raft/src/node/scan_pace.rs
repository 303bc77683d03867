//! Stretches the pauses of periodic work on all groups while the process lacks processor time.
//!
//! A scan of 256 groups takes about a millisecond. At a fixed rate, the scans would use up all the
//! time of a starved process, and leave none for the elections that they are meant to bring about.

use std::time::Duration;

use tokio::time::Instant;

/// A scan that ends later than this after it was due stretches the next pause in proportion.
const LAG_NORMAL: Duration = Duration::from_millis(10);
/// A pause is at most so many times its period.
const STRETCH_MAX: f64 = 5.0;

/// The time between a scan that was due at `due` and has just ended, and the next one.
pub(crate) fn pause_after(due: Instant, period: Duration) -> Duration {
    period.mul_f64(stretch(due.elapsed()))
}

fn stretch(lag: Duration) -> f64 {
    lag.div_duration_f64(LAG_NORMAL).clamp(1.0, STRETCH_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_late_scan_stretches_the_pause_and_only_so_far() {
        let period = Duration::from_secs(1);
        let pauses =
            [0, 10, 30, 60_000].map(|ms| period.mul_f64(stretch(Duration::from_millis(ms))));
        assert_eq!(
            pauses.map(|pause| pause.as_secs_f64().round() as u64),
            [1, 1, 3, 5]
        );
    }
}
