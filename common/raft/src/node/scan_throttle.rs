//! Limits the cost of periodic work on all groups.
//!
//! A scan of 256 groups takes about a millisecond. At a fixed rate, the scans would use up all the
//! time of a starved process, and leave none for the elections that they are meant to bring about.
//! So their pauses stretch. And most scans leave out the groups that rest.

use std::time::Duration;

use eggs_rpc::{next_tick, until_tick};
use tokio::time::Instant;

use crate::Group;
use crate::node::NodeInner;

/// A scan that ends later than this after it was due stretches the next pause in proportion.
/// All periodic work of a host is due at the same moment.
const LAG_NORMAL: Duration = Duration::from_millis(20);
/// A pause is at most so many times its period.
const STRETCH_MAX: f64 = 5.0;

/// One of so many scans covers the groups that rest.
const FULL_SCAN_EVERY: u32 = 8;

/// Decides which groups the scans of one task cover.
#[derive(Default)]
pub(crate) struct ScanRounds(u32);

impl ScanRounds {
    /// Begins a scan, and returns whether it covers a group. It covers all while a peer is missing.
    pub(crate) fn begin_scan(&mut self, node: &NodeInner) -> impl Fn(&Group) -> bool + use<> {
        let is_full = self.0 == 0 || !node.monitor.detector().are_all_alive();
        self.0 = (self.0 + 1) % FULL_SCAN_EVERY;
        let now = Instant::now();
        move |group| is_full || !group.replica.quiesce_state.is_resting(now)
    }

    /// Makes the next scan cover all groups.
    pub(crate) const fn cover_all(&mut self) {
        self.0 = 0;
    }
}

/// Waits between a scan that was due at `due` and has just ended, and the next one. Returns when
/// that one was due.
pub(crate) fn next_scan(due: Instant, period: Duration) -> impl Future<Output = Instant> + use<> {
    let ticks = stretch_factor(due.elapsed()).round() as u32;
    async move {
        for _ in 1..ticks {
            next_tick(period).await;
        }
        let due = Instant::now() + until_tick(period);
        next_tick(period).await;
        due
    }
}

fn stretch_factor(lag: Duration) -> f64 {
    lag.div_duration_f64(LAG_NORMAL).clamp(1.0, STRETCH_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_late_scan_stretches_the_pause_and_only_so_far() {
        let period = Duration::from_secs(1);
        let pauses =
            [0, 20, 60, 60_000].map(|ms| period.mul_f64(stretch_factor(Duration::from_millis(ms))));
        assert_eq!(
            pauses.map(|pause| pause.as_secs_f64().round() as u64),
            [1, 1, 3, 5]
        );
    }
}
