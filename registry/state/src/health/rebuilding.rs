//! Processes that lost their directories and are being rebuilt from their peers.

use eggs_proto::registry::Severity;

use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::ClusterView;

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    if view.lost.is_empty() {
        return;
    }
    let number = show_count(view.lost.len(), "process", "processes");
    let pairs: Vec<String> = view
        .lost
        .iter()
        .map(|(lost, successor)| format!("{successor} takes the place of {lost}"))
        .collect();
    findings.push(HealthFinding {
        code: "REPLICA_REBUILDING".into(),
        severity: Severity::Degraded,
        what: format!(
            "the metadata of {number} was lost and is copied from its peers: {}",
            show_list(&pairs)
        ),
        affects: "everything works; until the rebuild ends, the affected groups \
                  tolerate one failure less"
            .into(),
        remedy: Remedy::OperatorCommand("meta status".into()),
    });
}
