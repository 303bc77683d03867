//! Limits log lines that requests cause.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const PERIOD: Duration = Duration::from_secs(10);
/// Most sources to remember. One more resets all of them.
const SOURCES_MAX: usize = 4096;

#[derive(Debug)]
struct LogPeriod {
    began: Instant,
    /// Includes the suppressed lines.
    lines: u64,
}

/// Admits `LINES_MAX` lines in ten seconds from each source, such as a host.
#[derive(Debug)]
pub struct LogLimiter<Source, const LINES_MAX: u64>(Mutex<BTreeMap<Source, LogPeriod>>);

impl<Source, const LINES_MAX: u64> Default for LogLimiter<Source, LINES_MAX> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Source: Ord, const LINES_MAX: u64> LogLimiter<Source, LINES_MAX> {
    /// Returns the number of lines suppressed since the last one; `None` to suppress this one.
    pub fn admit_line(&self, source: Source, now: Instant) -> Option<u64> {
        let mut periods = self.0.lock();
        let is_current = |period: &&mut LogPeriod| now.duration_since(period.began) < PERIOD;
        if let Some(period) = periods.get_mut(&source).filter(is_current) {
            period.lines += 1;
            return (period.lines <= LINES_MAX).then_some(0);
        }
        if periods.len() >= SOURCES_MAX && !periods.contains_key(&source) {
            periods.clear();
        }
        let last = periods.insert(
            source,
            LogPeriod {
                began: now,
                lines: 1,
            },
        );
        Some(last.map_or(0, |last| last.lines.saturating_sub(LINES_MAX)))
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;

    #[test]
    fn budget_limits_each_period_and_reports_suppressed_lines() {
        let budget = LogLimiter::<(), 2>::default();
        let now = Instant::now();
        let admitted = [(); 5].map(|()| budget.admit_line((), now));
        assert_eq!(admitted, [Some(0), Some(0), None, None, None]);
        assert_eq!(budget.admit_line((), now + PERIOD / 2), None);
        assert_eq!(budget.admit_line((), now + PERIOD), Some(4));
        assert_eq!(budget.admit_line((), now + PERIOD), Some(0));
    }

    #[test]
    fn limiter_admits_one_line_per_peer_and_interval() {
        let log = LogLimiter::<IpAddr, 1>::default();
        let (one, other) = ([127, 0, 0, 1].into(), [127, 0, 0, 2].into());
        let now = Instant::now();
        assert_eq!(log.admit_line(one, now), Some(0));
        assert_eq!(log.admit_line(one, now), None);
        assert_eq!(log.admit_line(one, now + PERIOD / 2), None);
        assert_eq!(log.admit_line(other, now), Some(0));
        assert_eq!(log.admit_line(one, now + PERIOD), Some(2));
    }

    #[test]
    fn peer_table_is_bounded() {
        let log = LogLimiter::<IpAddr, 1>::default();
        let now = Instant::now();
        for peer in 0..5000u32 {
            log.admit_line(IpAddr::from(peer.to_be_bytes()), now);
        }
        assert!(log.0.lock().len() <= SOURCES_MAX);
    }
}
