//! The date of a cluster, and how a process keeps it (ADR 69). Pure: all clocks are arguments.
//!
//! No process trusts its own wall clock. It asks all replicas of the registry for theirs, takes the
//! date that a majority shows, and continues that date on its monotonic clock.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{CAPABILITY_MS, CLOCK_SKEW_MS_MAX, FileTime, NodeId, Time};

/// Two clocks agree if they differ by at most this many milliseconds.
pub const CLOCK_TOLERANCE_MS: u64 = 10_000;
/// Most dates that a process remembers from before steps of the cluster's date.
const EARLIER_DATES_MAX: usize = 8;

const _: () = assert!(4 * CLOCK_TOLERANCE_MS < CLOCK_SKEW_MS_MAX);

pub const fn clocks_agree(a: Time, b: Time) -> bool {
    a.0.abs_diff(b.0) <= CLOCK_TOLERANCE_MS
}

/// The error of a wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockSkew {
    /// Milliseconds by which the clock is ahead. Negative if it is behind.
    pub ahead_ms: i64,
}

impl ClockSkew {
    /// The error of a clock that shows `wall` at `date`. `None` if the two agree.
    pub fn between(wall: Time, date: Time) -> Option<Self> {
        let size = i64::try_from(wall.0.abs_diff(date.0)).unwrap_or(i64::MAX);
        let ahead_ms = if wall > date { size } else { -size };
        (!clocks_agree(wall, date)).then_some(Self { ahead_ms })
    }
}

impl std::fmt::Display for ClockSkew {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let seconds = (self.ahead_ms.unsigned_abs() + 500) / 1000;
        let (unit_seconds, unit) = match seconds {
            0..120 => (1, "seconds"),
            120..7200 => (60, "minutes"),
            7200..172_000 => (3600, "hours"),
            _ => (86_400, "days"),
        };
        let count = (seconds + unit_seconds / 2) / unit_seconds;
        let direction = if self.ahead_ms > 0 { "ahead" } else { "behind" };
        write!(f, "{count} {unit} {direction}")
    }
}

/// What one replica of the registry knows about the date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockSample {
    pub node: NodeId,
    pub wall: Time,
    /// The date of the last command that it has applied.
    pub recorded: Time,
    pub voters: u32,
}

/// The clocks of a host at one moment.
#[derive(Clone, Copy, Debug)]
pub struct HostClocks {
    /// The wall clock, which may be wrong and may jump.
    pub wall: Time,
    /// The monotonic clock, as the time since any fixed moment.
    pub monotonic: Duration,
}

/// A clock that is set once and then follows a monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct RunningClock {
    /// The time to which it was set.
    pub time: Time,
    /// The monotonic clock at that moment.
    pub since: Duration,
}

impl RunningClock {
    /// The time that it shows at a reading of the monotonic clock.
    pub fn time_at(self, monotonic: Duration) -> Time {
        let elapsed = monotonic.saturating_sub(self.since).as_millis();
        self.time
            .plus_ms(u64::try_from(elapsed).unwrap_or(u64::MAX))
    }
}

/// The date of the cluster as one process keeps it.
#[derive(Clone, Debug, Default)]
pub struct KeptDate {
    agreed: Option<RunningClock>,
    /// The dates from before the last steps, each set at the moment of its step.
    earlier: Vec<RunningClock>,
}

impl KeptDate {
    /// The state of a process that has not heard from a majority.
    pub const UNKNOWN: Self = Self {
        agreed: None,
        earlier: Vec::new(),
    };

    /// Takes the date that a majority shows. Returns the step if it differs from the kept date.
    pub fn adopt_date(&mut self, time: Time, monotonic: Duration) -> Option<ClockSkew> {
        let since = monotonic;
        let before = self
            .agreed
            .replace(RunningClock { time, since })?
            .time_at(since);
        let step = ClockSkew::between(time, before)?;
        self.earlier.retain(|earlier| is_recent(*earlier, since));
        if self.earlier.len() < EARLIER_DATES_MAX {
            let time = before;
            self.earlier.push(RunningClock { time, since });
        }
        Some(step)
    }

    /// The date, or `None` before the first [`Self::adopt_date`]. A wall clock that agrees with the
    /// majority is preferred, because NTP is more precise than one round trip.
    pub fn date(&self, clocks: HostClocks) -> Option<Time> {
        let agreed = self.agreed?.time_at(clocks.monotonic);
        Some(if clocks_agree(clocks.wall, agreed) {
            clocks.wall
        } else {
            agreed
        })
    }

    /// The error of the host's wall clock, if it has one.
    pub fn skew(&self, clocks: HostClocks) -> Option<ClockSkew> {
        ClockSkew::between(clocks.wall, self.agreed?.time_at(clocks.monotonic))
    }

    /// The date by which a capability that ends at `expiry` is valid, if there is one. A step of
    /// the date does not invalidate the capabilities that clients hold.
    pub fn date_for_capability(&self, expiry: Time, clocks: HostClocks) -> Option<Time> {
        let present = self.date(clocks).unwrap_or(clocks.wall);
        let mut dates = std::iter::once(present).chain(self.earlier_dates(clocks));
        dates.find(|date| crate::is_capability_valid(expiry, *date))
    }

    /// The earliest date by which a capability may count. Tombstones expire by this date.
    pub fn earliest_date(&self, clocks: HostClocks) -> Time {
        let present = self.date(clocks).unwrap_or(Time(0));
        self.earlier_dates(clocks).fold(present, Time::min)
    }

    fn earlier_dates(&self, clocks: HostClocks) -> impl Iterator<Item = Time> + '_ {
        let recent = move |earlier: &&RunningClock| is_recent(**earlier, clocks.monotonic);
        let dates = self.earlier.iter().filter(recent);
        dates.map(move |earlier| earlier.time_at(clocks.monotonic))
    }
}

/// Returns true while capabilities from before a step can still be valid.
fn is_recent(step: RunningClock, monotonic: Duration) -> bool {
    step.time_at(monotonic).ms_since(step.time) <= CAPABILITY_MS + CLOCK_SKEW_MS_MAX
}

/// The dates that a shard has stored while the cluster's date was ahead.
///
/// Log time has followed that date and never decreases. A later date than log time is therefore no
/// error of a clock: a user has chosen it.
#[derive(Clone, Copy, Debug)]
pub struct FutureDates {
    pub now: Time,
    pub log_time: Time,
}

impl FutureDates {
    /// The last date that is not in the future.
    pub const fn limit(self) -> Time {
        self.now.plus_ms(CLOCK_SKEW_MS_MAX)
    }

    /// Returns true if the shard has no such dates.
    pub fn is_empty(self) -> bool {
        self.log_time <= self.limit()
    }

    /// Returns true if `time` is such a date.
    pub fn contains(self, time: impl Into<FileTime>) -> bool {
        let (time, last) = (time.into(), self.log_time.plus_ms(CLOCK_SKEW_MS_MAX));
        !self.is_empty() && FileTime::from(self.limit()) < time && time <= last.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;
    const TODAY: Time = Time(1000 * DAY_MS);

    fn clocks(wall: Time, monotonic_ms: u64) -> HostClocks {
        let monotonic = Duration::from_millis(monotonic_ms);
        HostClocks { wall, monotonic }
    }

    #[test]
    fn a_jump_of_the_own_clock_does_not_move_the_date() {
        let mut kept = KeptDate::UNKNOWN;
        assert_eq!(kept.date(clocks(TODAY, 0)), None);
        assert_eq!(kept.adopt_date(TODAY, Duration::ZERO), None);
        let right = clocks(TODAY.plus_ms(510), 500);
        assert_eq!(
            (kept.date(right), kept.skew(right)),
            (Some(right.wall), None)
        );
        for (wall, text) in [(1002, "2 days ahead"), (999, "24 hours behind")] {
            let wrong = clocks(Time(wall * DAY_MS), 500);
            assert_eq!(kept.date(wrong), Some(TODAY.plus_ms(500)));
            assert_eq!(kept.skew(wrong).unwrap().to_string(), text);
        }
    }

    #[test]
    fn capabilities_and_tombstones_outlive_a_step_of_the_date() {
        let (mut kept, later) = (KeptDate::UNKNOWN, TODAY.plus_ms(2 * DAY_MS));
        assert_eq!(kept.earliest_date(clocks(later, 0)), Time(0));
        kept.adopt_date(TODAY, Duration::ZERO);
        assert!(kept.adopt_date(later, Duration::ZERO).is_some());
        let soon = clocks(later, 1000);
        for date in [TODAY, later] {
            let expiry = date.plus_ms(CAPABILITY_MS);
            assert!(kept.date_for_capability(expiry, soon).is_some());
        }
        assert_eq!(kept.date_for_capability(TODAY.plus_ms(DAY_MS), soon), None);
        assert_eq!(kept.earliest_date(soon), TODAY.plus_ms(1000));
        let late = clocks(later.plus_ms(2 * CAPABILITY_MS), 2 * CAPABILITY_MS);
        assert_eq!(kept.earliest_date(late), late.wall);
    }
}
