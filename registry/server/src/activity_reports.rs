//! The activity that processes report. The leader keeps the reports in memory, and proposes their
//! sum.
//!
//! **Invariant:** at most one report per registered process is kept, the latest.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_proto::NodeId;
use eggs_proto::activity::ActivityReport;
use eggs_registry_state::ClusterActivity;
use parking_lot::Mutex;

/// Older reports are those of processes that have stopped. Processes report every ten seconds.
const KEPT: Duration = Duration::from_secs(25);
/// Time after its first report in which a new leader hears from all processes.
const WARM_UP: Duration = Duration::from_secs(11);

#[derive(Default)]
pub(crate) struct ActivityReports(Mutex<ReceivedReports>);

#[derive(Default)]
struct ReceivedReports {
    first: Option<Instant>,
    latest: BTreeMap<NodeId, (Instant, ActivityReport)>,
}

impl ActivityReports {
    pub(crate) fn store_report(&self, node: NodeId, report: ActivityReport, now: Instant) {
        let mut received = self.0.lock();
        received.first.get_or_insert(now);
        received.latest.insert(node, (now, report));
    }

    /// Sums the reports. Returns `None` while a sum would lack processes, and show a false dip.
    pub(crate) fn sum_reports(&self, now: Instant) -> Option<ClusterActivity> {
        let mut received = self.0.lock();
        if now.saturating_duration_since(received.first?) < WARM_UP {
            return None;
        }
        let latest = &mut received.latest;
        latest.retain(|_, (at, _)| now.saturating_duration_since(*at) < KEPT);
        let reports = latest.iter().map(|(node, (_, report))| (*node, report));
        Some(ClusterActivity::sum_reports(reports))
    }

    /// Drops all reports, because another process leads.
    pub(crate) fn clear(&self) {
        *self.0.lock() = ReceivedReports::default();
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    #[test]
    fn a_new_leader_waits_for_all_processes_and_a_stopped_process_leaves_the_sum() {
        let (reports, start) = (ActivityReports::default(), Instant::now());
        let mut report = ActivityReport::default();
        (report.elapsed_ms, report.traffic.reads) = (10_000, 5);
        let node = |index| NodeId::new(ProcessRole::Blocks, index);
        let reads = |after| {
            reports
                .sum_reports(start + after)
                .map(|sum| sum.traffic.reads)
        };
        reports.store_report(node(0), report.clone(), start);
        assert_eq!(reads(WARM_UP / 2), None);
        reports.store_report(node(1), report, start + WARM_UP);
        assert_eq!([reads(WARM_UP), reads(KEPT)], [Some(60), Some(30)]);
        reports.clear();
        assert_eq!(reads(KEPT), None);
    }
}
