//! Mirrors and schedules that have delivered no snapshot for too long.
//!
//! Monitoring reads findings with a token that opens no path, and the log of events keeps them. So
//! a finding gets only the typed facts of a [`JobLag`], and no text that a client has chosen.

use eggs_proto::registry::{ScheduledJobKind, ScheduledJobStatus, Severity};
use eggs_proto::work::WorkKind;
use eggs_proto::{NodeId, ProcessRole};

use super::data::resume_or;
use super::words::show_count;
use super::{HealthFinding, Remedy};
use crate::ClusterView;

/// What health and metrics know about a scheduled job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobLag {
    /// False for a schedule.
    pub is_mirror: bool,
    /// The age of the newest snapshot that it has delivered, in milliseconds.
    pub lag_ms: u64,
    pub is_late: bool,
}

impl From<&ScheduledJobStatus> for JobLag {
    fn from(status: &ScheduledJobStatus) -> Self {
        Self {
            is_mirror: status.job.kind != ScheduledJobKind::Schedule,
            lag_ms: status.lag_ms,
            is_late: status.is_late(),
        }
    }
}

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let late = view.jobs.iter().filter(|it| it.is_late);
    let (mirrors, schedules): (Vec<&JobLag>, Vec<_>) = late.partition(|it| it.is_mirror);
    let worst = |jobs: &[&JobLag]| jobs.iter().map(|it| it.lag_ms).max().map(show_age);
    if let Some(lag) = worst(&mirrors) {
        let count = show_count(mirrors.len(), "mirror is", "mirrors are");
        findings.push(HealthFinding {
            code: "MIRROR_BEHIND".into(),
            severity: Severity::Degraded,
            what: format!("{count} behind, by up to {lag}"),
            affects: "everything works; the copy at the target lacks the changes of that time"
                .into(),
            remedy: Remedy::Command("mirror status".into()),
        });
    }
    if let Some(lag) = worst(&schedules) {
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
            what: format!("{count} missed scheduled snapshots, for up to {lag}"),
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
