//! Remembers which processes report a wrong clock.
//!
//! A process with a wrong clock reports to every replica once a second, so the reports need no
//! replication.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_proto::NodeId;
use eggs_proto::clock::ClockSkew;
use parking_lot::Mutex;

/// How long a report counts.
const REPORT_LIFETIME: Duration = Duration::from_secs(10);
/// Most processes with a wrong clock that a replica remembers.
const REPORTS_MAX: usize = 4096;

/// The processes with a wrong clock, and when each has said so.
#[derive(Debug, Default)]
pub(crate) struct ClockReports(Mutex<BTreeMap<NodeId, (ClockSkew, Instant)>>);

impl ClockReports {
    pub(crate) fn record_skew(&self, node: NodeId, skew: Option<ClockSkew>, now: Instant) {
        let mut reports = self.0.lock();
        reports.remove(&node);
        if let Some(skew) = skew.filter(|_| reports.len() < REPORTS_MAX) {
            reports.insert(node, (skew, now));
        }
    }

    /// The processes that have recently reported a wrong clock.
    pub(crate) fn skewed_nodes(&self, now: Instant) -> Vec<(NodeId, ClockSkew)> {
        let mut reports = self.0.lock();
        reports.retain(|_, (_, at)| now.saturating_duration_since(*at) < REPORT_LIFETIME);
        reports
            .iter()
            .map(|(node, (skew, _))| (*node, *skew))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    #[test]
    fn a_report_ends_with_the_correction_or_with_the_process() {
        let (reports, now) = (ClockReports::default(), Instant::now());
        let [a, b] = [0, 1].map(|index| NodeId::new(ProcessRole::Gc, index));
        let skew = ClockSkew { ahead_ms: -60_000 };
        reports.record_skew(a, Some(skew), now);
        reports.record_skew(b, Some(skew), now);
        reports.record_skew(a, None, now);
        assert_eq!(reports.skewed_nodes(now), [(b, skew)]);
        assert_eq!(reports.skewed_nodes(now + REPORT_LIFETIME), []);
    }
}
