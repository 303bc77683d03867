//! Checks processes for space for metadata.

use eggs_proto::registry::{Severity, SpaceLevel};
use eggs_proto::{GroupInfo, NodeId, ProcessRole};

use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::ClusterView;

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let short: Vec<NodeId> = view.short.iter().map(|(node, _)| *node).collect();
    let Some((first, least)) = view.short.iter().min_by_key(|(_, r)| r.available_bytes) else {
        return;
    };
    let refusing = view
        .map
        .groups
        .iter()
        .filter(|group| lacks_space(group, &short));
    let refusing = refusing.count();
    let (severity, affects) = if refusing == 0 {
        (
            Severity::Degraded,
            "everything works, because the other replicas of their groups have space".to_owned(),
        )
    } else {
        (
            Severity::Down,
            format!(
                "creating, writing and renaming fail with ENOSPC in {}; reading, \
                 deleting and collecting work",
                show_count(refusing, "group", "groups")
            ),
        )
    };
    let used_up = match least.level {
        SpaceLevel::Ample | SpaceLevel::Low => "",
        SpaceLevel::Critical => ", the reserve is used up",
    };
    findings.push(HealthFinding {
        code: "METADATA_DISK_FULL".into(),
        severity,
        what: format!(
            "{} little space for metadata: {} ({} MiB are left on the disk of \
             {first}{used_up})",
            show_count(short.len(), "process has", "processes have"),
            show_list(&short),
            least.available_bytes >> 20,
        ),
        affects,
        remedy: if can_move_replica(view, *first, &short) {
            Remedy::OperatorCommand("meta balance".into())
        } else {
            Remedy::CheckSpace(*first)
        },
    });
}

/// Returns true if a shard server with space could take over a replica of this process.
fn can_move_replica(view: &ClusterView, from: NodeId, short: &[NodeId]) -> bool {
    let nodes = view.map.nodes.iter().map(|info| info.node);
    let mut roomy = nodes.filter(|node| {
        node.role() == ProcessRole::Shard && view.is_up(*node) && !short.contains(node)
    });
    let fits =
        |group: &GroupInfo, to| group.replicas.contains(&from) && !group.replicas.contains(&to);
    from.role() == ProcessRole::Shard
        && roomy.any(|to| view.map.groups.iter().any(|group| fits(group, to)))
}

/// Returns true if the replicas with space are no majority.
fn lacks_space(group: &GroupInfo, short: &[NodeId]) -> bool {
    let replicas = group.replicas.len();
    let with_space = group.replicas.iter().filter(|node| !short.contains(node));
    replicas > 0 && with_space.count() <= replicas / 2
}
