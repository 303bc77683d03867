//! Checks for processes whose wall clock disagrees with the date of the cluster.

use eggs_proto::registry::{HealthFinding, Severity};

use super::finding;
use super::words::{count, list};
use crate::ClusterView;

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let skewed = view.skewed.iter();
    let named: Vec<String> = skewed
        .map(|(node, skew)| format!("{node} ({skew})"))
        .collect();
    if named.is_empty() {
        return;
    }
    let processes = count(named.len(), "process has", "processes have");
    findings.push(finding(
        Severity::Degraded,
        "CLOCK_SKEW",
        [
            format!("{processes} a wrong clock: {}", list(&named)),
            "such a process uses the date of the cluster; mounts on its host give files wrong dates"
                .into(),
            "eggscli clock status".into(),
        ],
    ));
}
