//! Checks the Raft groups: shards, the CDC and the registry.

use eggs_proto::registry::Severity;
use eggs_proto::{GroupId, GroupInfo, NodeId, ProcessRole};

use super::words::{NAMED_MAX, show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::ClusterView;

/// A smaller group has no replica to spare by design, so losing none is not a finding.
const REPLICAS_WITH_SPARE_MIN: usize = 3;

/// The worst condition that holds for a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupCondition {
    /// It has a leader, a majority, and a spare replica if the group is large enough.
    Healthy,
    /// The next failure costs the majority.
    AtRisk,
    NoLeader,
    /// Too few replicas for a majority.
    NoQuorum,
    /// No replica has registered.
    Missing,
}

impl GroupCondition {
    /// Judges one group of the cluster map.
    pub fn classify(view: &ClusterView, info: &GroupInfo) -> Self {
        let up = info.replicas.iter().filter(|node| view.is_up(**node));
        let (up, majority) = (up.count(), info.replicas.len() / 2 + 1);
        if info.replicas.is_empty() {
            Self::Missing
        } else if up < majority {
            Self::NoQuorum
        } else if !info.leader.is_some_and(|leader| view.is_up(leader)) {
            Self::NoLeader
        } else if up == majority && info.replicas.len() >= REPLICAS_WITH_SPARE_MIN {
            Self::AtRisk
        } else {
            Self::Healthy
        }
    }
}

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    use GroupCondition::{AtRisk, Missing, NoLeader, NoQuorum};
    let conditions: Vec<GroupCondition> = view
        .map
        .groups
        .iter()
        .map(|info| GroupCondition::classify(view, info))
        .collect();
    for trouble in [Missing, NoQuorum, NoLeader, AtRisk] {
        let mut groups = Vec::new();
        let mut absent: Vec<NodeId> = Vec::new();
        for (number, (info, condition)) in (0u16..).zip(view.map.groups.iter().zip(&conditions)) {
            let is_handed_over = view.replicas.handed_over.contains(&GroupId(number));
            if *condition == trouble && !(trouble == NoLeader && is_handed_over) {
                groups.push(GroupId(number));
                absent.extend(info.replicas.iter().filter(|node| !view.is_up(**node)));
            }
        }
        if !groups.is_empty() {
            absent.sort_unstable();
            absent.dedup();
            findings.extend(group_finding(trouble, &groups, &absent));
        }
    }
}

/// The finding of a process of the registry that hears too few of the others. The registry cannot
/// put that into its own state.
pub fn registry_without_quorum(silent: &[NodeId]) -> HealthFinding {
    let what = format!(
        "the quorum of the registry is lost; down: {}",
        show_list(silent)
    );
    let affects = "no client can start; shards that had replicas on the same hosts do \
                   not answer";
    let remedy = Remedy::RestoreQuorum(silent.iter().copied().take(1).collect());
    HealthFinding {
        code: "GROUP_WITHOUT_QUORUM".into(),
        severity: Severity::Down,
        what,
        affects: affects.into(),
        remedy,
    }
}

fn group_finding(
    trouble: GroupCondition,
    groups: &[GroupId],
    absent: &[NodeId],
) -> Option<HealthFinding> {
    let (names, silent) = (name_groups(groups), show_list(absent));
    let number = show_count(groups.len(), "group", "groups");
    let start = match trouble == GroupCondition::NoQuorum {
        true => Remedy::RestoreQuorum(absent.iter().copied().take(1).collect()),
        false => start_command(absent, groups),
    };
    let (severity, code, what, affects) = match trouble {
        GroupCondition::Healthy => return None,
        GroupCondition::Missing => (
            Severity::Down,
            "GROUP_NOT_REGISTERED",
            format!("no replica of {number} has registered: {names}"),
            blocked_operations(groups),
        ),
        GroupCondition::NoQuorum => (
            Severity::Down,
            "GROUP_WITHOUT_QUORUM",
            format!("{number} lost quorum: {names}; down: {silent}"),
            blocked_operations(groups),
        ),
        GroupCondition::NoLeader => (
            Severity::Down,
            "GROUP_WITHOUT_LEADER",
            format!("{number} without a leader: {names}"),
            format!(
                "{}; an election takes only seconds",
                blocked_operations(groups)
            ),
        ),
        GroupCondition::AtRisk => (
            Severity::Degraded,
            "GROUP_QUORUM_AT_RISK",
            format!(
                "{number} would lose quorum with one more failure: {names}; down: \
                 {silent}"
            ),
            "everything works, until one more of these processes fails".into(),
        ),
    };
    Some(HealthFinding {
        code: code.into(),
        severity,
        what,
        affects,
        remedy: start,
    })
}

/// Names ranges of groups if they are few, else the first groups.
pub(super) fn name_groups(groups: &[GroupId]) -> String {
    let runs = merge_ranges(groups);
    if runs.len() <= NAMED_MAX {
        show_list(&runs)
    } else {
        show_list(groups)
    }
}

/// Merges neighbours into ranges: `shard-000 to shard-255, cdc`.
fn merge_ranges(groups: &[GroupId]) -> Vec<String> {
    let neighbours =
        |a: &GroupId, b: &GroupId| a.0.checked_add(1) == Some(b.0) && b.shard().is_some();
    groups
        .chunk_by(neighbours)
        .map(|run| match run {
            [first, _, .., last] => format!("{first} to {last}"),
            few => show_list(few),
        })
        .collect()
}

pub(super) fn blocked_operations(groups: &[GroupId]) -> String {
    let shards = groups
        .iter()
        .filter(|group| group.shard().is_some())
        .count();
    let mut parts = Vec::new();
    match shards {
        0 => {}
        eggs_proto::SHARD_COUNT => parts.push("no file or directory can be reached".to_owned()),
        some => parts.push(format!(
            "files and directories on {} of {} shards wait",
            some,
            eggs_proto::SHARD_COUNT
        )),
    }
    if groups.contains(&GroupId::CDC) {
        parts.push("mkdir, rmdir and moves between directories wait".into());
    }
    if groups.contains(&GroupId::REGISTRY) {
        parts.push("changes of the cluster map wait".into());
    }
    parts.join("; ")
}

fn start_command(absent: &[NodeId], groups: &[GroupId]) -> Remedy {
    if let Some(first) = absent.first() {
        return Remedy::StartProcess(first.place());
    }
    let role = match groups.first() {
        Some(group) if group.shard().is_some() => ProcessRole::Shard,
        Some(&GroupId::CDC) => ProcessRole::Cdc,
        Some(_) | None => ProcessRole::Registry,
    };
    Remedy::ReadLog(NodeId::new(role, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adjacent_groups_print_as_ranges() {
        let text = |ids: &[u16]| {
            let groups: Vec<GroupId> = ids.iter().copied().map(GroupId).collect();
            merge_ranges(&groups).join(", ")
        };
        let all: Vec<u16> = (0..258).collect();
        assert_eq!(text(&all), "shard-000 to shard-255, cdc, registry");
        assert_eq!(
            text(&[1, 3, 4, 9]),
            "shard-001, shard-003, shard-004, shard-009"
        );
    }
}
