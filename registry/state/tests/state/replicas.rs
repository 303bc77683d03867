//! Health of replicas that send heartbeats, and the positions of their stores.

use eggs_proto::registry::{ProcessReport, ReportReplicas};
use eggs_proto::replicas::{ReplicaReport, ReplicaTrouble, StorePosition, TroubleKind};
use eggs_proto::{GroupId, NodeId};
use eggs_registry_state::{RegistryCommand, replica_report};

use crate::support::{Registry, shard_node};

/// The process `from` reports these troubles of replicas of one group.
pub(crate) fn report(registry: &mut Registry, from: u32, troubles: &[(u32, TroubleKind)]) {
    let trouble = |(index, kind): &(u32, TroubleKind)| ReplicaTrouble {
        group: GroupId(7),
        node: shard_node(*index),
        kind: *kind,
    };
    let report = ReplicaReport {
        troubles: troubles.iter().map(trouble).collect(),
        ..ReplicaReport::default()
    };
    let node = shard_node(from);
    let command = RegistryCommand::from(ReportReplicas { node, report });
    registry.command(&command).unwrap();
}

fn without(heartbeats: &[ProcessReport], gone: NodeId) -> Vec<ProcessReport> {
    let kept = heartbeats.iter().filter(|heartbeat| heartbeat.node != gone);
    kept.cloned().collect()
}

#[test]
fn each_trouble_is_a_finding_until_the_next_report() {
    let (mut registry, _) = Registry::healthy();
    for (kind, code) in [
        (TroubleKind::Forked, "GROUP_FORKED"),
        (TroubleKind::Stalled, "GROUP_STALLED"),
        (TroubleKind::Lags, "REPLICA_LAGGING"),
        (TroubleKind::Unverified, "REPLICA_UNVERIFIED"),
    ] {
        report(&mut registry, 0, &[(0, kind)]);
        assert_eq!(registry.codes(), [code]);
    }
    report(&mut registry, 0, &[]);
    assert!(registry.codes().is_empty());
}

#[test]
fn a_difference_stays_until_a_leader_finds_the_group_equal() {
    let (mut registry, _) = Registry::healthy();
    report(&mut registry, 0, &[(2, TroubleKind::Differs)]);
    report(&mut registry, 0, &[]);
    for group in [8, 7] {
        assert_eq!(registry.codes(), ["REPLICA_DIFFERS"]);
        let report = ReplicaReport {
            equal: vec![GroupId(group)],
            ..ReplicaReport::default()
        };
        let node = shard_node(1);
        let note = RegistryCommand::from(ReportReplicas { node, report });
        registry.command(&note).unwrap();
    }
    assert!(registry.codes().is_empty());
}

#[test]
fn silence_explains_a_lag_but_ends_no_fork() {
    let (mut registry, heartbeats) = Registry::healthy();
    report(&mut registry, 0, &[(2, TroubleKind::Lags)]);
    registry.seconds(9, &without(&heartbeats, shard_node(2)));
    assert_eq!(registry.codes(), ["GROUP_QUORUM_AT_RISK", "NODE_DOWN"]);
    report(&mut registry, 2, &[(2, TroubleKind::Forked)]);
    assert_eq!(registry.codes()[0], "GROUP_FORKED");
    registry.seconds(1, &heartbeats);
    assert_eq!(registry.codes(), ["GROUP_FORKED"]);
}

#[test]
fn deposed_leaders_and_former_members_raise_no_alarm() {
    let (mut registry, _) = Registry::healthy();
    let troubles = [(1, TroubleKind::Stalled), (9, TroubleKind::Forked)];
    report(&mut registry, 1, &troubles);
    assert!(registry.codes().is_empty());
}

#[test]
fn only_a_failed_handover_is_an_outage() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    for (from, to) in [(0, 1), (1, 2)] {
        heartbeats[from].leads.retain(|group| *group != GroupId(7));
        registry.seconds(4, &heartbeats);
        assert!(registry.codes().is_empty(), "{:?}", registry.codes());
        heartbeats[to].leads.push(GroupId(7));
        registry.seconds(1, &heartbeats);
    }
    heartbeats[2].leads.clear();
    registry.seconds(6, &heartbeats);
    assert_eq!(registry.codes(), ["GROUP_WITHOUT_LEADER"]);
}

#[test]
fn a_report_without_a_position_keeps_the_known_one() {
    let (mut registry, _) = Registry::healthy();
    let (node, position) = (shard_node(1), Some(StorePosition { run: 3, batch: 4 }));
    let first = ReplicaReport {
        position,
        ..ReplicaReport::default()
    };
    let note = RegistryCommand::from(ReportReplicas {
        node,
        report: first.clone(),
    });
    registry.command(&note).unwrap();
    report(&mut registry, 1, &[]);
    assert_eq!(replica_report(&registry.store, node).unwrap(), first);
}
