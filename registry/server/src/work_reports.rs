//! The progress that collectors report. Only the leader has it, in memory: they report every
//! second.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_proto::settings::ClusterSettings;
use eggs_proto::work::{WorkKind, WorkProgress, WorkStatus};
use eggs_proto::{NodeId, Time};
use parking_lot::Mutex;

/// Older reports are those of collectors that have stopped.
const KEPT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct WorkReports(Mutex<BTreeMap<(WorkKind, NodeId), (Instant, WorkProgress)>>);

impl WorkReports {
    pub(crate) fn store_report(
        &self,
        node: NodeId,
        progress: Vec<(WorkKind, WorkProgress)>,
        now: Instant,
    ) {
        let reports = progress
            .into_iter()
            .map(|(kind, progress)| ((kind, node), (now, progress)));
        self.0.lock().extend(reports);
    }

    /// Sums the reports. `time` is the observed time of the registry.
    pub(crate) fn status(
        &self,
        settings: &ClusterSettings,
        time: Time,
        now: Instant,
    ) -> Vec<WorkStatus> {
        let mut reports = self.0.lock();
        reports.retain(|_, (at, _)| now.duration_since(*at) < KEPT);
        let status = |kind| {
            let setting = settings.work.get(&kind).copied().unwrap_or_default();
            let of_kind = reports.iter().filter(|((of, _), _)| *of == kind);
            let parts: Vec<WorkProgress> = of_kind.map(|(_, (_, part))| *part).collect();
            let mut progress = sum_progress(&parts);
            // Collectors learn late of the beginning and of the end of a conversion.
            match (kind, settings.conversions.is_empty()) {
                (WorkKind::Convert, true) => (progress.left, progress.seconds_left) = (0, None),
                (WorkKind::Convert, false) => progress.left = progress.left.max(1),
                (_, _) => {}
            }
            WorkStatus {
                kind,
                paused_ms: setting.paused_until.ms_since(time),
                limit: setting.bytes_per_second,
                collectors: parts.len() as u32,
                progress,
            }
        };
        WorkKind::ALL.map(status).into()
    }
}

fn sum_progress(parts: &[WorkProgress]) -> WorkProgress {
    let total = |of: fn(&WorkProgress) -> u64| parts.iter().map(of).fold(0, u64::saturating_add);
    let busy = parts.iter().filter(|part| part.left > 0);
    let times: Option<Vec<u64>> = busy.map(|part| part.seconds_left).collect();
    WorkProgress {
        bytes_per_second: total(|part| part.bytes_per_second),
        left: total(|part| part.left),
        seconds_left: times.and_then(|times| times.into_iter().max()),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;
    use eggs_proto::settings::SettingChange;

    use super::*;

    #[test]
    fn the_slowest_collector_gives_the_time_and_a_pause_ends() {
        let (reports, now, kind) = (WorkReports::default(), Instant::now(), WorkKind::Repair);
        let progress = |bytes_per_second, left, seconds_left| WorkProgress {
            bytes_per_second,
            left,
            seconds_left,
        };
        let parts = [
            progress(1, 10, Some(5)),
            progress(2, 20, Some(9)),
            progress(0, 0, None),
        ];
        for (index, part) in (0..).zip(parts) {
            reports.store_report(NodeId::new(ProcessRole::Gc, index), vec![(kind, part)], now);
        }
        let mut settings = ClusterSettings::default();
        settings
            .apply_change(SettingChange::Pause { kind, ms: 50 }, Time(0), 100)
            .unwrap();
        let status = reports.status(&settings, Time(120), now)[0];
        assert_eq!((status.collectors, status.paused_ms), (3, 30));
        assert_eq!(status.progress, progress(3, 30, Some(9)));
        let status = reports.status(&settings, Time(151), now + KEPT)[0];
        assert_eq!((status.collectors, status.paused_ms), (0, 0));
    }
}
