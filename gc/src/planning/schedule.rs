//! Schedules the next pass.
//!
//! It begins soon after a productive pass, late in an idle cluster, and at the latest when a
//! deadline expires. Passes never take more than a fixed fraction of the time.

use std::time::Duration;

/// Pause per time of an unproductive pass: such passes take at most a tenth of the time.
const REST_PER_WORK: u32 = 9;
/// Longest pause because of a long pass.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Facts about the last pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PassFacts {
    /// The pass collected something. More may have become collectable.
    pub productive: bool,
    /// A shard has changed since the pass before.
    pub changed: bool,
    pub took: Duration,
    /// Milliseconds until the next deadline.
    pub due_in_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
pub struct PassSchedule {
    /// Usual pause while the cluster is in use.
    pub interval: Duration,
}

impl PassSchedule {
    pub fn pause_after(&self, last: &PassFacts) -> Duration {
        let shortest = self.interval / 10;
        if last.productive {
            return shortest;
        }
        let usual = if last.changed {
            self.interval
        } else {
            self.interval * 2
        };
        let due = last.due_in_ms.map_or(usual, Duration::from_millis);
        let rest = (last.took * REST_PER_WORK).min(PAUSE_MAX);
        usual.min(due).max(shortest).max(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CADENCE: PassSchedule = PassSchedule {
        interval: Duration::from_secs(5),
    };
    const IDLE: PassFacts = PassFacts {
        productive: false,
        changed: false,
        took: Duration::from_millis(10),
        due_in_ms: None,
    };

    #[test]
    fn pause_adapts_to_the_work() {
        let pause = |facts| CADENCE.pause_after(&facts).as_millis();
        assert_eq!(pause(IDLE), 10_000);
        let changed = PassFacts {
            changed: true,
            ..IDLE
        };
        assert_eq!(pause(changed), 5_000);
        let productive = PassFacts {
            productive: true,
            ..changed
        };
        assert_eq!(pause(productive), 500);
    }

    #[test]
    fn deadlines_shorten_the_pause_down_to_a_minimum() {
        let pause = |took, due_in_ms| {
            let took = Duration::from_millis(took);
            CADENCE
                .pause_after(&PassFacts {
                    took,
                    due_in_ms: Some(due_in_ms),
                    ..IDLE
                })
                .as_millis()
        };
        assert_eq!(pause(10, 2_000), 2_000);
        assert_eq!(pause(10, 0), 500);
        assert_eq!(pause(10, u64::MAX), 10_000);
        assert_eq!(pause(1_000, 0), 9_000);
        assert_eq!(pause(100_000, 0), 60_000);
    }
}
