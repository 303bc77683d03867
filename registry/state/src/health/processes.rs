//! Checks for silent processes. The health of block servers follows from their disks.

use eggs_proto::registry::Severity;
use eggs_proto::{NodeId, ProcessRole};

use super::words::{show_count, show_list};
use super::{HealthFinding, Remedy};
use crate::ClusterView;

pub(super) fn check(view: &ClusterView, findings: &mut Vec<HealthFinding>) {
    let down: Vec<NodeId> = view
        .map
        .nodes
        .iter()
        .map(|info| info.node)
        .filter(|node| !view.is_up(*node) && !view.lost.iter().any(|(lost, _)| lost == node))
        .collect();
    let of = |roles: &[ProcessRole]| -> Vec<NodeId> {
        let some = down.iter().filter(|node| roles.contains(&node.role()));
        some.copied().collect()
    };
    let replicas = of(&[ProcessRole::Registry, ProcessRole::Shard, ProcessRole::Cdc]);
    if let Some(first) = replicas.first() {
        findings.push(HealthFinding {
            code: "NODE_DOWN".into(),
            severity: Severity::Degraded,
            what: format!(
                "{} not sending heartbeats: {}",
                show_count(replicas.len(), "process is", "processes are"),
                show_list(&replicas)
            ),
            affects: "the replicas on such a process are offline; each group works while \
                      it has a quorum"
                .into(),
            remedy: Remedy::StartProcess(first.place()),
        });
    }
    let collectors = of(&[ProcessRole::Gc]);
    // Any collector takes over the work of the others.
    let mut nodes = view.map.nodes.iter().map(|info| info.node);
    let one_runs = nodes.any(|node| node.role() == ProcessRole::Gc && view.is_up(node));
    if !one_runs && (view.data.needs_collector || !collectors.is_empty()) {
        let (first, what) = match collectors.first() {
            Some(first) => (
                *first,
                format!(
                    "no collector is sending heartbeats: {}",
                    show_list(&collectors)
                ),
            ),
            None => (
                NodeId::new(ProcessRole::Gc, 0),
                "the cluster has no collector".into(),
            ),
        };
        findings.push(HealthFinding {
            code: "GC_DOWN".into(),
            severity: Severity::Degraded,
            what,
            affects: "the space of deleted files is not reclaimed, and damage is neither \
                      reported nor repaired"
                .into(),
            remedy: Remedy::StartProcess(first),
        });
    }
}
