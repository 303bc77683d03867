//! Reads and prints times (RFC 3339, in UTC) and durations.

use std::time::{Instant, SystemTime};

use eggs_proto::units::parse_span;
use eggs_proto::{FileTime, Time};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// A point in time on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PointInTime {
    /// In milliseconds since 1970.
    At(u64),
    /// This number of milliseconds ago.
    Ago(u64),
}

impl PointInTime {
    /// The time, relative to `now`.
    pub fn to_time(self, now: SystemTime) -> Time {
        let since = now.duration_since(SystemTime::UNIX_EPOCH);
        let now_ms = since.map_or(0, |since| since.as_millis() as u64);
        match self {
            Self::At(ms) => Time(ms),
            Self::Ago(ms) => Time(now_ms.saturating_sub(ms)),
        }
    }
}

/// Reads an RFC 3339 time such as `2026-11-22T15:04:05.123Z`, `@` with milliseconds since 1970, or
/// a span such as `10m`: that long ago. Clock, fraction and offset may be left out.
pub fn parse_when(text: &str) -> Result<PointInTime, String> {
    let bad = || {
        format!(
            "'{text}' is not a time such as 2026-11-22T15:04:05.123Z, @1795359845123 or 10m (ago)"
        )
    };
    if let Some(ms) = text.strip_prefix('@') {
        return ms.parse().map(PointInTime::At).map_err(|_| bad());
    }
    match parse_date(text) {
        Some(ms) => Ok(PointInTime::At(ms)),
        None => parse_span(text).map(PointInTime::Ago).map_err(|_| bad()),
    }
}

/// A time without an offset is in UTC.
fn parse_date(text: &str) -> Option<u64> {
    let in_utc = |time: DateTime| Offset::UTC.to_timestamp(time);
    let time = text.parse().or_else(|_| text.parse().and_then(in_utc));
    u64::try_from(time.ok()?.as_millisecond()).ok()
}

/// Prints milliseconds, in a form that [`parse_when`] reads.
pub fn show_log_ms(time: Time) -> String {
    format!("{:.3}", to_timestamp(time.into()))
}

/// Prints `2026-11-22T15:04:05.123456789Z`.
pub fn show_precise(time: FileTime) -> String {
    format!("{:.9}", to_timestamp(time))
}

/// Prints `2026-11-22 15:04:05`.
pub fn show_time(time: FileTime) -> String {
    to_timestamp(time).strftime("%F %T").to_string()
}

/// Prints a log time like [`show_time`].
pub fn show_log(time: Time) -> String {
    show_time(time.into())
}

/// Prints `2026-11-22`.
pub fn show_day(date: Time) -> String {
    to_timestamp(date.into()).strftime("%F").to_string()
}

pub(crate) fn elapsed_ms(since: Instant) -> f64 {
    since.elapsed().as_secs_f64() * 1000.0
}

fn to_timestamp(time: FileTime) -> Timestamp {
    Timestamp::from_nanosecond(time.0.into()).expect("64 bits of nanoseconds reach the year 2262")
}

/// Prints milliseconds in one or two units: `10s`, `5m30s`, `12h`, `30d`.
pub fn show_span(ms: u64) -> String {
    const UNITS: [(u64, &str); 5] = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "m"),
        (1000, "s"),
        (1, "ms"),
    ];
    let mut left = ms;
    let mut shown = String::new();
    for (unit, letter) in UNITS {
        if left >= unit && shown.matches(char::is_alphabetic).count() < 2 {
            shown += &format!("{}{letter}", left / unit);
            left %= unit;
        }
    }
    if shown.is_empty() { "0s".into() } else { shown }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_format_as_calendar_dates() {
        for (seconds, text) in [
            (0, "1970-01-01 00:00:00"),
            (-1, "1969-12-31 23:59:59"),
            (951_782_400, "2000-02-29 00:00:00"),
            (1_795_359_845, "2026-11-22 15:04:05"),
            (4_107_542_400, "2100-03-01 00:00:00"),
        ] {
            assert_eq!(show_time(FileTime(seconds * 1_000_000_000)), text);
        }
        assert_eq!(show_precise(FileTime(5)), "1970-01-01T00:00:00.000000005Z");
    }

    #[test]
    fn points_in_time_parse_and_round_trip() {
        for ms in [0, 951_782_400_123, 1_795_359_845_007, 4_107_542_400_000] {
            let shown = show_log_ms(Time(ms));
            assert_eq!(parse_when(&shown), Ok(PointInTime::At(ms)), "{shown}");
        }
        for (text, when) in [
            ("2026-11-22 15:04:05", PointInTime::At(1_795_359_845_000)),
            ("2026-11-22T15:04:05.5", PointInTime::At(1_795_359_845_500)),
            (
                "2026-11-22T15:04:05.123456789Z",
                PointInTime::At(1_795_359_845_123),
            ),
            (
                "2026-11-22T16:04:05+01:00",
                PointInTime::At(1_795_359_845_000),
            ),
            ("2026-11-22", PointInTime::At(1_795_305_600_000)),
            ("@77", PointInTime::At(77)),
            ("10m", PointInTime::Ago(600_000)),
        ] {
            assert_eq!(parse_when(text), Ok(when), "{text}");
        }
        for bad in [
            "",
            "@",
            "@-1",
            "2026-02-30T00:00:00",
            "2026-13-01T00:00:00",
            "2026-11-22T24:00:00",
            "2026-11-22T15:04:05.x",
            "+026-11-22T15:04:05",
            "1969-12-31T23:59:59",
        ] {
            assert!(parse_when(bad).is_err(), "{bad}");
        }
        let now = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(10);
        assert_eq!(PointInTime::Ago(4000).to_time(now), Time(6000));
        assert_eq!(PointInTime::Ago(40_000).to_time(now), Time(0));
    }

    #[test]
    fn durations_format_and_parse() {
        for (ms, text) in [
            (0, "0s"),
            (500, "500ms"),
            (10_000, "10s"),
            (330_000, "5m30s"),
            (86_400_000, "1d"),
        ] {
            assert_eq!(show_span(ms), text);
            assert_eq!(parse_span(text), Ok(ms));
        }
        assert_eq!(parse_span("12h"), Ok(43_200_000));
        for bad in ["", "10", "s", "10M", "1001y", "-1s", "1e9d"] {
            assert!(parse_span(bad).is_err(), "{bad}");
        }
    }
}
