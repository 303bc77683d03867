//! The age of the applied state: the time since its timestamp last changed, on the monotonic clock.

use std::time::{Duration, Instant};

use eggs_proto::Time;
use parking_lot::Mutex;

/// When the state's timestamp last changed.
#[derive(Debug)]
pub(crate) struct StateAge(Mutex<(Time, Instant)>);

impl StateAge {
    pub(crate) fn new() -> Self {
        Self(Mutex::new((Time(0), Instant::now())))
    }

    /// Notes the state's timestamp. Returns how long it has not changed.
    pub(crate) fn update_age(&self, time: Time, now: Instant) -> Duration {
        let mut last = self.0.lock();
        if last.0 != time {
            *last = (time, now);
        }
        now.saturating_duration_since(last.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_resets_when_time_advances() {
        let state_age = StateAge::new();
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(state_age.update_age(Time(5), after(1)), Duration::ZERO);
        assert_eq!(
            state_age.update_age(Time(5), after(4)),
            Duration::from_secs(3)
        );
        assert_eq!(state_age.update_age(Time(6), after(5)), Duration::ZERO);
    }
}
