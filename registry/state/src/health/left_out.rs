//! Groups that a recovery has left with fewer replicas.

use eggs_proto::registry::Severity;

use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::ClusterView;

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let Some(first) = view.left_out.first() else {
        return;
    };
    let lost: Vec<_> = view.left_out.iter().map(|lost| lost.node).collect();
    let number = show_count(lost.len(), "lost process", "lost processes");
    findings.push(HealthFinding {
        code: "GROUP_REPLICAS_LOST".into(),
        severity: Severity::Degraded,
        what: format!("a recovery has left out {number}: {}", show_list(&lost)),
        affects: "everything works, but the metadata has fewer copies, perhaps only one".into(),
        remedy: Remedy::ReplaceProcess(first.node),
    });
}
