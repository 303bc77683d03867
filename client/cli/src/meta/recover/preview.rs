//! Shows what a recovery does, and what may be missing after it.

use std::collections::BTreeMap;

use eggs_proto::recovery::{NewGroup, RecoveryPlan};
use eggs_proto::{GroupId, NodeId, Time};
use serde_json::{Value, json};

use super::plan::ClusterSurvey;
use crate::format::time::show_log;

/// The time of the last change that the founder of a group has.
fn last_change(survey: &ClusterSurvey, new: &NewGroup) -> Option<Time> {
    survey.replica(new.founder, new.group)?.last_change
}

/// Names one group, or counts several shards.
pub(super) fn show_groups(groups: &[GroupId]) -> String {
    let shards = groups
        .iter()
        .filter(|group| group.shard().is_some())
        .count();
    let named = groups.iter().filter(|g| shards == 1 || g.shard().is_none());
    let counted = (shards > 1).then(|| format!("{shards} shards"));
    let parts: Vec<String> = counted
        .into_iter()
        .chain(named.map(GroupId::to_string))
        .collect();
    parts.join(", ")
}

pub(super) fn as_lines(survey: &ClusterSurvey, plan: &RecoveryPlan) -> Vec<String> {
    let lost: Vec<String> = plan.lost.iter().map(|lost| lost.node.to_string()).collect();
    let mut lines = vec![format!("lost for good: {}", lost.join(", "))];
    let mut by_founder: BTreeMap<NodeId, Vec<&NewGroup>> = BTreeMap::new();
    for new in &plan.groups {
        by_founder.entry(new.founder).or_default().push(new);
    }
    for (founder, news) in by_founder {
        let groups: Vec<GroupId> = news.iter().map(|new| new.group).collect();
        let last = news.iter().filter_map(|new| last_change(survey, new)).max();
        let last = last.map_or_else(|| "not in its log".into(), show_log);
        let groups = show_groups(&groups);
        lines.push(format!(
            "{founder} founds {groups} anew; its last change: {last}"
        ));
    }
    lines.push(
        "may be missing: changes that had not reached these survivors, even acknowledged ones. \
         That is all after the times above, and more in a group whose survivor lagged"
            .into(),
    );
    lines
}

pub(super) fn as_json(survey: &ClusterSurvey, plan: &RecoveryPlan) -> Value {
    let group = |new: &NewGroup| {
        json!({
            "group": new.group.to_string(),
            "founder": new.founder.to_string(),
            "voters": new.voters.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "last_change_ms": last_change(survey, new).map(|time| time.0),
        })
    };
    json!({
        "founding": plan.founding.to_string(),
        "lost": plan.lost.iter().map(|lost| lost.node.to_string()).collect::<Vec<_>>(),
        "groups": plan.groups.iter().map(group).collect::<Vec<_>>(),
    })
}
