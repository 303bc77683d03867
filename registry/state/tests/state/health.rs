//! Provokes each health finding.

use eggs_proto::registry::{ProcessReport, Severity};
use eggs_proto::{GroupId, NodeId, ProcessRole};
use eggs_registry_state::{Remedy, check_health};

use crate::support::{self, GIB, Registry, blocks, shard_node};

fn without(heartbeats: &[ProcessReport], gone: &[NodeId]) -> Vec<ProcessReport> {
    let kept = heartbeats
        .iter()
        .filter(|heartbeat| !gone.contains(&heartbeat.node));
    kept.cloned().collect()
}

fn severity(registry: &Registry) -> Severity {
    check_health(&registry.view()).severity
}

#[test]
fn empty_registry_reports_the_missing_parts() {
    let registry = Registry::new();
    assert_eq!(registry.codes(), ["GROUP_NOT_REGISTERED", "NO_DISKS"]);
    assert_eq!(severity(&registry), Severity::Down);
}

#[test]
fn healthy_cluster_has_no_findings() {
    let (mut registry, heartbeats) = Registry::healthy();
    registry.seconds(20, &heartbeats);
    assert_eq!(registry.codes(), Vec::<String>::new());
    assert_eq!(severity(&registry), Severity::Ok);
}

#[test]
fn dead_disks_raise_findings() {
    let (mut registry, heartbeats) = Registry::healthy();
    let gone: Vec<NodeId> = (0..2).map(blocks).collect();
    registry.seconds(9, &without(&heartbeats, &gone));
    assert_eq!(registry.codes(), ["DISK_STALE"]);
    let finding = check_health(&registry.view()).findings.remove(0);
    assert!(
        finding
            .what
            .contains("4 disks in 2 failure domains: fd0, fd1"),
        "{finding:?}"
    );
    assert_eq!(
        finding.remedy,
        Remedy::StartProcess("blocks0".parse().unwrap())
    );

    let gone: Vec<NodeId> = (0..4).map(blocks).collect();
    registry.seconds(9, &without(&heartbeats, &gone));
    assert_eq!(
        registry.codes(),
        ["DISK_STALE", "FAILURE_DOMAINS_BELOW_SCHEME"]
    );
    assert_eq!(severity(&registry), Severity::Degraded);

    let gone: Vec<NodeId> = (0..6).map(blocks).collect();
    registry.seconds(9, &without(&heartbeats, &gone));
    assert_eq!(severity(&registry), Severity::Down);
    assert_eq!(
        registry.codes()[..2],
        ["DATA_UNREADABLE", "FAILURE_DOMAINS_BELOW_SCHEME"]
    );
}

/// Files survive the loss of four domains with the built-in policies. Disks without blocks do not
/// count.
#[test]
fn data_is_unreadable_when_more_domains_are_silent_than_there_is_parity() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    let unreadable = |registry: &Registry| registry.codes().contains(&"DATA_UNREADABLE".into());
    registry.seconds(9, &without(&heartbeats, &[0, 1, 2, 3].map(blocks)));
    assert!(!unreadable(&registry));
    registry.seconds(9, &without(&heartbeats, &[0, 1, 2, 3, 4].map(blocks)));
    assert!(unreadable(&registry));
    registry.seconds(1, &heartbeats);
    assert!(!unreadable(&registry));

    for report in heartbeats
        .iter_mut()
        .flat_map(|heartbeat| &mut heartbeat.disks)
    {
        if report.disk_id.0 < 4 {
            report.blocks = 0;
        }
    }
    registry.seconds(1, &heartbeats);
    registry.seconds(9, &without(&heartbeats, &[0, 1, 2, 3, 4].map(blocks)));
    assert!(!unreadable(&registry));
}

#[test]
fn disks_that_are_silent_are_not_full() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    for report in heartbeats
        .iter_mut()
        .flat_map(|heartbeat| &mut heartbeat.disks)
    {
        report.available_bytes = 60 * GIB; // of 1000
    }
    registry.seconds(9, &without(&heartbeats, &[0, 1, 2, 3].map(blocks)));
    assert_eq!(
        registry.codes(),
        ["DISK_STALE", "FAILURE_DOMAINS_BELOW_SCHEME"]
    );
}

#[test]
fn dead_replicas_raise_quorum_findings() {
    let (mut registry, heartbeats) = Registry::healthy();
    registry.seconds(9, &without(&heartbeats, &[shard_node(2)]));
    assert_eq!(registry.codes(), ["GROUP_QUORUM_AT_RISK", "NODE_DOWN"]);
    assert_eq!(severity(&registry), Severity::Degraded);
    registry.seconds(9, &without(&heartbeats, &[shard_node(0)]));
    assert!(registry.codes().contains(&"GROUP_WITHOUT_LEADER".into()));
    assert_eq!(severity(&registry), Severity::Down);
    registry.seconds(9, &without(&heartbeats, &[shard_node(0), shard_node(1)]));
    assert!(registry.codes().contains(&"GROUP_WITHOUT_QUORUM".into()));
}

#[test]
fn missing_collector_raises_a_finding() {
    let (mut registry, heartbeats) = Registry::healthy();
    let collector = NodeId::new(ProcessRole::Gc, 0);
    registry.register(support::replica_registration(collector, &[]));
    registry.seconds(9, &heartbeats);
    assert_eq!(registry.codes(), ["GC_DOWN"]);
    let other = NodeId::new(ProcessRole::Gc, 1);
    registry.register(support::replica_registration(other, &[]));
    assert!(registry.codes().is_empty(), "one is enough");
}

#[test]
fn errors_on_many_disks_trigger_the_failing_disks_in_use() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    let mut fence = |domains: u32, heartbeats: &mut Vec<ProcessReport>| {
        for heartbeat in heartbeats.iter_mut() {
            if heartbeat.node.role() == ProcessRole::Blocks && heartbeat.node.index() < domains {
                heartbeat.disks[0].fenced = true;
            }
        }
        registry.seconds(1, heartbeats);
        registry.codes()
    };
    assert_eq!(fence(2, &mut heartbeats), ["DISK_FENCED"]);
    let codes = fence(5, &mut heartbeats);
    assert!(codes.contains(&"FAILING_DISKS_IN_USE".into()), "{codes:?}");
    let writable = registry
        .view()
        .map
        .disks
        .iter()
        .filter(|s| s.state.takes_writes())
        .count();
    assert_eq!(writable, 32 - 4);
}

#[test]
fn full_disks_raise_findings() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    let mut leave = |disks: usize, available_bytes, heartbeats: &mut Vec<ProcessReport>| {
        let of_disks = heartbeats
            .iter_mut()
            .filter(|heartbeat| !heartbeat.disks.is_empty());
        for heartbeat in of_disks.take(disks) {
            heartbeat.disks[0].available_bytes = available_bytes;
        }
        registry.seconds(1, heartbeats);
        registry.codes()
    };
    assert_eq!(leave(1, 40 * GIB, &mut heartbeats), ["DISK_NEARLY_FULL"]);
    assert_eq!(
        leave(16, 40 * GIB, &mut heartbeats),
        ["DISK_NEARLY_FULL", "CLUSTER_NEARLY_FULL"]
    );
    assert_eq!(
        leave(16, 0, &mut heartbeats),
        ["CLUSTER_FULL", "DISK_NEARLY_FULL"]
    );
}

#[test]
fn every_finding_has_a_description_and_a_remedy() {
    let (mut registry, heartbeats) = Registry::healthy();
    registry.seconds(
        9,
        &without(&heartbeats, &[shard_node(0), shard_node(1), blocks(3)]),
    );
    let health = check_health(&registry.view());
    assert!(health.findings.len() >= 3);
    assert!(
        health
            .findings
            .is_sorted_by(|a, b| a.severity >= b.severity)
    );
    for finding in health.findings {
        assert!(!finding.what.is_empty() && !finding.affects.is_empty());
        let code_like = |c: char| c.is_ascii_uppercase() || c == '_';
        assert!(finding.code.chars().all(code_like), "{}", finding.code);
    }
    assert_eq!(GroupId::CDC.0, 256);
}
