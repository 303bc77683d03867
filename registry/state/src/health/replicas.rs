//! Checks replicas that send heartbeats and are in trouble all the same.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::registry::Severity;
use eggs_proto::replicas::{ReplicaTrouble, TroubleKind};
use eggs_proto::{GroupId, NodeId};

use super::groups::{blocked_operations, name_groups};
use super::words::{show_count, show_list};
use super::{GroupCondition, HealthFinding, Remedy};
use crate::ClusterView;

/// The worst current trouble of each replica that has one.
pub fn replica_troubles(view: &ClusterView) -> BTreeMap<(GroupId, NodeId), TroubleKind> {
    let mut worst: BTreeMap<(GroupId, NodeId), TroubleKind> = BTreeMap::new();
    for (reporter, trouble) in &view.replicas.troubles {
        if is_current(view, *reporter, trouble) {
            let kind = worst.entry((trouble.group, trouble.node));
            let kind = kind.or_insert(trouble.kind);
            *kind = trouble.kind.min(*kind);
        }
    }
    worst
}

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let mut by_kind: BTreeMap<_, (BTreeSet<GroupId>, BTreeSet<NodeId>)> = BTreeMap::new();
    for ((group, node), kind) in replica_troubles(view) {
        let (groups, nodes) = by_kind.entry(kind).or_default();
        groups.insert(group);
        nodes.insert(node);
    }
    for (kind, (groups, nodes)) in by_kind {
        let (groups, nodes) = (Vec::from_iter(groups), Vec::from_iter(nodes));
        findings.extend(trouble_finding(kind, &groups, &nodes));
    }
}

/// Returns false for an outdated report, and for one that a finding about silence explains.
fn is_current(view: &ClusterView, reporter: NodeId, trouble: &ReplicaTrouble) -> bool {
    let info = view.map.groups.get(usize::from(trouble.group.0));
    let Some(info) = info.filter(|info| info.replicas.contains(&trouble.node)) else {
        return false;
    };
    match trouble.kind {
        // The changes stay lost while their only copy is switched off.
        TroubleKind::Forked => true,
        TroubleKind::Stalled => {
            let condition = GroupCondition::classify(view, info);
            info.leader == Some(reporter) && condition <= GroupCondition::AtRisk
        }
        // No comparison would end the finding for the only survivor of a group.
        TroubleKind::Differs if info.replicas.len() == 1 => false,
        TroubleKind::Differs | TroubleKind::Lags | TroubleKind::Unverified => {
            view.is_up(reporter) && view.is_up(trouble.node)
        }
    }
}

fn trouble_finding(
    kind: TroubleKind,
    groups: &[GroupId],
    nodes: &[NodeId],
) -> Option<HealthFinding> {
    let (group, node) = (groups.first()?, nodes.first()?.place());
    let processes = show_list(nodes);
    let number = show_count(groups.len(), "group", "groups");
    let names = name_groups(groups);
    let status = Remedy::OperatorCommand(format!("meta status {group}"));
    let log = Remedy::ReadLog(node);
    Some(match kind {
        TroubleKind::Forked => HealthFinding {
            code: "GROUP_FORKED".into(),
            severity: Severity::Down,
            what: format!(
                "{number} lost acknowledged changes that are kept on {processes}: \
                 {names}"
            ),
            affects:
                "a host was reset to a snapshot, and clients do not see these changes; choose a \
                 history as docs/operate/reset-host.md says"
                    .into(),
            remedy: status,
        },
        TroubleKind::Stalled => HealthFinding {
            code: "GROUP_STALLED".into(),
            severity: Severity::Down,
            what: format!("{number} without progress, led by {processes}: {names}"),
            affects: blocked_operations(groups),
            remedy: log,
        },
        TroubleKind::Differs => HealthFinding {
            code: "REPLICA_DIFFERS".into(),
            severity: Severity::Degraded,
            what: format!("the replicas of {number} differ, on {processes}: {names}"),
            affects: "a diverged replica may return wrong metadata".into(),
            remedy: Remedy::OperatorCommand("meta verify".into()),
        },
        TroubleKind::Lags => HealthFinding {
            code: "REPLICA_LAGGING".into(),
            severity: Severity::Degraded,
            what: format!("replicas of {number} are behind their leaders, on {processes}: {names}"),
            affects: "everything works; until they catch up, these groups tolerate one \
                      failure less"
                .into(),
            remedy: status,
        },
        TroubleKind::Unverified => HealthFinding {
            code: "REPLICA_UNVERIFIED".into(),
            severity: Severity::Degraded,
            what: format!(
                "replicas of {number} time out in the consistency check, on \
                 {processes}: {names}"
            ),
            affects: "a divergence of these replicas would not be detected".into(),
            remedy: log,
        },
    })
}
