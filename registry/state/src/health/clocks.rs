//! Checks for processes whose wall clock disagrees with the date of the cluster, and for the
//! dates that wrong clocks have left.

use eggs_proto::CLOCK_SKEW_MS_MAX;
use eggs_proto::clock::ClockSkew;
use eggs_proto::registry::Severity;

use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::ClusterView;

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let skewed = view.skewed.iter();
    let named: Vec<String> = skewed
        .map(|(node, skew)| format!("{node} ({skew})"))
        .collect();
    if named.is_empty() {
        // A fix needs right clocks, so their correction comes first.
        findings.extend(future_dates(view));
        return;
    }
    let processes = show_count(named.len(), "process has", "processes have");
    findings.push(HealthFinding {
        code: "CLOCK_SKEW".into(),
        severity: Severity::Degraded,
        what: format!("{processes} a wrong clock: {}", show_list(&named)),
        affects: "such a process uses the date of the cluster; mounts on its host \
                  give files wrong dates"
            .into(),
        remedy: Remedy::Command("meta clock status".into()),
    });
}

/// The finding ends by itself if the step was the error, and the clocks return.
fn future_dates(view: &ClusterView) -> Option<HealthFinding> {
    let (before, now) = (view.data.stepped_back_from, view.map.time);
    let step =
        ClockSkew::between(before, now).filter(|_| before.ms_since(now) > CLOCK_SKEW_MS_MAX)?;
    Some(HealthFinding {
        code: "DATES_IN_FUTURE".into(),
        severity: Severity::Degraded,
        what: format!("the date of the cluster has stepped back; files may be dated {step}"),
        affects: "no data are lost; if the clocks are wrong now, correct them instead \
                  of the dates"
            .into(),
        remedy: Remedy::OperatorCommand("meta clock fix".into()),
    })
}
