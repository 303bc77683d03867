//! Mirrors and schedules that have delivered no snapshot for too long.
//!
//! Clients choose paths and targets, so no remedy contains them: operators paste remedies.

use std::cmp::Reverse;

use eggs_proto::registry::{ScheduledJobKind, Severity};
use eggs_proto::work::WorkKind;
use eggs_proto::{NodeId, ProcessRole};

use super::data::resume_or;
use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::ClusterView;

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let mut late: Vec<_> = view.jobs.iter().filter(|it| it.is_late()).collect();
    late.sort_by_key(|status| Reverse(status.lag_ms));
    let (mut mirrors, mut schedules) = (Vec::new(), Vec::new());
    for status in late {
        let (path, lag) = (&status.path, show_age(status.lag_ms));
        match &status.job.kind {
            ScheduledJobKind::Mirror { target } => {
                mirrors.push(format!("{path} to {target} ({lag})"))
            }
            ScheduledJobKind::Schedule => schedules.push(format!("{path} ({lag})")),
        }
    }
    if !mirrors.is_empty() {
        let count = show_count(mirrors.len(), "mirror is", "mirrors are");
        findings.push(HealthFinding {
            code: "MIRROR_BEHIND".into(),
            severity: Severity::Degraded,
            what: format!("{count} behind: {}", show_list(&mirrors)),
            affects: "everything works; the copy at the target lacks the changes of that time"
                .into(),
            remedy: Remedy::Command("mirror status".into()),
        });
    }
    if !schedules.is_empty() {
        let count = show_count(schedules.len(), "directory has", "directories have");
        let mut nodes = view.map.nodes.iter().map(|info| info.node);
        let remedy = match nodes.find(|node| node.role() == ProcessRole::Gc) {
            Some(node) if view.is_up(node) => Remedy::ReadLog(node),
            Some(node) => Remedy::StartProcess(node),
            None => Remedy::StartProcess(NodeId::new(ProcessRole::Gc, 0)),
        };
        findings.push(HealthFinding {
            code: "SNAPSHOT_OVERDUE".into(),
            severity: Severity::Degraded,
            what: format!(
                "{count} missed scheduled snapshots: {}",
                show_list(&schedules)
            ),
            affects: "everything works; no snapshot has the changes of that time".into(),
            remedy: resume_or(&view.data, WorkKind::Collect, remedy),
        });
    }
}

/// `90 seconds`, `3 hours`: the largest unit that fits twice.
fn show_age(ms: u64) -> String {
    let seconds = ms / 1000;
    let units = [(86_400, "days"), (3600, "hours"), (60, "minutes")];
    match units.into_iter().find(|(unit, _)| seconds >= 2 * unit) {
        Some((unit, name)) => format!("{} {name}", seconds / unit),
        None => show_count(seconds as usize, "second", "seconds"),
    }
}
