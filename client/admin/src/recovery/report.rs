//! Describes what a recovery does, and what may be missing after it.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use eggs_proto::Time;
use eggs_proto::recovery::NewGroup;
use serde::Serialize;

use super::plan::{ClusterSurvey, RecoveryTask, show_groups};
use crate::backup::RelinkReport;
use crate::format::time::show_log;
use crate::format::{show_list, to_strings};
use crate::fsck::FsckReport;
use crate::outcome::ReportVerdict;

/// The plan of a recovery and, once it was applied, its result.
#[derive(Debug, Serialize)]
pub struct RecoveryReport {
    generation: String,
    lost: Vec<String>,
    groups: Vec<RecoveredGroup>,
    /// Whether an earlier run was interrupted after its commit point.
    resumed: bool,
    pub(super) applied: bool,
    #[serde(flatten)]
    pub(super) result: Option<RecoveryResult>,
    #[serde(skip)]
    pub(super) summary: String,
}

#[derive(Debug, Serialize)]
struct RecoveredGroup {
    group: String,
    founder: String,
    voters: Vec<String>,
    last_change_ms: Option<Time>,
}

#[derive(Debug, Serialize)]
pub(super) struct RecoveryResult {
    pub(super) silent_block_servers: Vec<String>,
    pub(super) relink: RelinkReport,
    pub(super) fsck: FsckReport,
}

impl RecoveryReport {
    pub(super) fn new(survey: &ClusterSurvey, task: &RecoveryTask) -> Self {
        let plan = task.plan();
        let last_change = |new: &NewGroup| survey.replica(new.founder, new.group)?.last_change;
        let lost = to_strings(plan.lost.iter().map(|lost| lost.node));
        let mut summary = format!("lost for good: {}\n", show_list(&lost));
        for founder in BTreeSet::from_iter(plan.groups.iter().map(|new| new.founder)) {
            let own = plan.groups.iter().filter(|new| new.founder == founder);
            let last = own.clone().filter_map(last_change).max();
            let last = last.map_or_else(|| "not in its log".into(), show_log);
            let groups = show_groups(&Vec::from_iter(own.map(|new| new.group)));
            summary += &format!("{founder} rebuilds {groups}; its last change: {last}\n");
        }
        summary += "may be missing: changes that had not reached these survivors, even \
            acknowledged ones. These are all changes after the times above, and more where a \
            survivor lagged\n";
        let groups = plan.groups.iter().map(|new| RecoveredGroup {
            group: new.group.to_string(),
            founder: new.founder.to_string(),
            voters: to_strings(&new.voters),
            last_change_ms: last_change(new),
        });
        Self {
            generation: plan.generation.to_string(),
            lost,
            groups: groups.collect(),
            resumed: matches!(task, RecoveryTask::Resume(_)),
            applied: false,
            result: None,
            summary,
        }
    }

    /// Returns `Degraded` if `fsck` findings remain, and `Partial` if files lack content.
    pub fn verdict(&self) -> ReportVerdict {
        let worst = |result: &RecoveryResult| result.fsck.verdict().max(result.relink.verdict());
        self.result.as_ref().map_or(ReportVerdict::Healthy, worst)
    }
}

/// An applied recovery has no text, because it has narrated each of its steps.
impl Display for RecoveryReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let advice = if self.applied {
            return Ok(());
        } else if self.resumed {
            "This recovery was interrupted. Repeat this command with --yes to complete it."
        } else {
            "If you can start enough of the lost processes, do that: it loses nothing. Otherwise \
             repeat this command with --yes. They can then never return."
        };
        writeln!(f, "{}{advice}", self.summary)
    }
}
