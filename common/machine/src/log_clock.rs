//! The clocks of a group as of its last command, and how a leader continues them (ADR 69).

use std::time::Duration;

use eggs_proto::Time;
use eggs_proto::clock::{CLOCK_TOLERANCE_MS, RunningClock};
use serde::{Deserialize, Serialize};

use crate::bugs::{Bug, planted};
use crate::replies::SYSTEM;
use crate::{ApplyContext, Fault, Store, StoreRead, Stored, from_bytes, to_bytes};

const CLOCK: &[u8] = b"clock";
/// Two leaders may each differ from the cluster's date. A date that falls back further than that
/// has been corrected.
const STEP_BACK_MS_MIN: u64 = 2 * CLOCK_TOLERANCE_MS;

/// The clocks of a leader when it proposes a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    pub date: Time,
    /// The steady time of the group.
    pub steady: Time,
}

/// The clocks of a group. [`ApplyContext`] says what each is for.
///
/// **Invariant:** log time increases with each command, and steady time never decreases.
/// **Invariant:** `now` increases with each command, unless the date was corrected backwards. It is
/// never later than log time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogClock {
    /// Log time of the last command.
    pub log_time: Time,
    /// Steady time of the last command.
    pub steady: Time,
    /// The timestamp of the last command.
    pub now: Time,
    /// The latest date of any leader since the last step back.
    date: Time,
}

impl Stored for LogClock {
    const WHAT: &'static str = "the clocks of a group";
}

impl LogClock {
    /// Reads the clocks as of the last command.
    pub fn read(store: &dyn StoreRead) -> Result<Self, Fault> {
        let bytes = store.get(SYSTEM, CLOCK)?;
        bytes.map_or(Ok(Self::default()), |bytes| from_bytes(&bytes))
    }

    /// Advances the clocks for the next command.
    pub(crate) fn advance(&mut self, leader: ClockReading) -> ApplyContext {
        let date = leader.date;
        if planted(Bug::SteadyTimeFollowsDate) && self.date != Time(0) {
            self.steady = self.steady.plus_ms(date.ms_since(self.date));
        }
        if self.date.ms_since(date) > STEP_BACK_MS_MIN {
            (self.date, self.now) = (date, date);
        } else {
            self.date = self.date.max(date);
            self.now = date.max(self.now.plus_ms(1));
        }
        self.steady = self.steady.max(leader.steady);
        self.log_time = match planted(Bug::TimeRunsBackwards) {
            false => date.max(self.log_time.plus_ms(1)),
            true => date,
        };
        ApplyContext {
            now: self.now,
            date,
            steady: self.steady,
            log_time: self.log_time,
        }
    }

    pub(crate) fn write(&self, store: &mut dyn Store) {
        store.put(SYSTEM, CLOCK, &to_bytes(self));
    }

    /// The date at a later steady time, for a leader that has not yet heard the cluster's date.
    /// `None` for a new group.
    pub fn continued_date(&self, steady: Time) -> Option<Time> {
        (self.date != Time(0)).then(|| self.date.plus_ms(steady.ms_since(self.steady)))
    }
}

/// Continues the steady time of a group on the monotonic clock of its leader.
///
/// **Invariant:** steady time grows only by what one monotonic clock has counted during one
/// leadership. So it never runs faster than real time. It stands still without a leader.
#[derive(Clone, Copy, Debug, Default)]
pub struct SteadyClock {
    running: Option<((u64, u64), RunningClock)>,
}

impl SteadyClock {
    /// The steady time. `leadership` identifies the present leadership of this replica, if it
    /// leads. `logged` is the steady time of the last command that it has applied.
    pub fn read(
        &mut self,
        leadership: Option<(u64, u64)>,
        logged: Time,
        monotonic: Duration,
    ) -> Time {
        // What an earlier leadership has counted and not logged is dropped. Another leader may have
        // set deadlines since, and would see them pass at once.
        let running = self.running.filter(|(of, _)| Some(*of) == leadership);
        if let Some(counted) = running.map(|(_, clock)| clock.time_at(monotonic))
            && counted >= logged
        {
            return counted;
        }
        let (time, since) = (logged, monotonic);
        self.running = leadership.map(|of| (of, RunningClock { time, since }));
        logged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn advance(clock: &mut LogClock, date: u64, steady: u64) -> [u64; 3] {
        let (date, steady) = (Time(date), Time(steady));
        let context = clock.advance(ClockReading { date, steady });
        [context.now.0, context.steady.0, context.log_time.0]
    }

    #[test]
    fn only_the_timestamp_follows_a_corrected_date() {
        let mut clock = LogClock::default();
        assert_eq!(advance(&mut clock, 5000, 10), [5000, 10, 5000]);
        assert_eq!(advance(&mut clock, 4000, 5), [5001, 10, 5001]);
        assert_eq!(advance(&mut clock, DAY_MS, 20), [DAY_MS, 20, DAY_MS]);
        assert_eq!(advance(&mut clock, 6000, 30), [6000, 30, DAY_MS + 1]);
        assert_eq!(advance(&mut clock, 6000, 30), [6001, 30, DAY_MS + 2]);
        assert_eq!(clock.continued_date(Time(130)), Some(Time(6100)));
    }

    #[test]
    fn many_commands_neither_age_files_nor_step_back() {
        let mut clock = LogClock::default();
        for count in 0..100_000 {
            assert_eq!(advance(&mut clock, 7, 1), [7 + count, 1, 7 + count]);
        }
    }

    #[test]
    fn steady_time_runs_only_within_one_leadership() {
        let mut clock = SteadyClock::default();
        let mut read = |term: Option<u64>, logged, monotonic_ms| {
            let monotonic = Duration::from_millis(monotonic_ms);
            clock.read(term.map(|term| (term, 0)), Time(logged), monotonic)
        };
        assert_eq!(read(None, 100, 0), Time(100));
        assert_eq!(read(None, 100, 50), Time(100));
        assert_eq!(read(Some(1), 100, 60), Time(100));
        assert_eq!(read(Some(1), 100, 9060), Time(9100));
        assert_eq!(read(Some(3), 120, 9070), Time(120));
        assert_eq!(read(Some(3), 500, 9080), Time(500));
        assert_eq!(read(Some(3), 500, 9090), Time(510));
    }

    #[test]
    fn bytes_are_pinned() {
        let mut clock = LogClock::default();
        advance(&mut clock, 3, 2);
        advance(&mut clock, 3, 2);
        assert_eq!(to_bytes(&clock), [1, 4, 2, 4, 3]);
    }
}
