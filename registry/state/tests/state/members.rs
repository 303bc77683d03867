//! Incarnations of processes, voters of groups, and retired processes.

use eggs_proto::generation::ClusterGeneration;
use eggs_proto::meta::GroupMembers;
use eggs_proto::recovery::{LostProcess, NewGroup, RecoveryPlan};
use eggs_proto::registry::{ClaimName, ReportMetricsAddress, RetireNode};
use eggs_proto::{GroupId, NodeId, ProcessRole, Refusal, Time};
use eggs_registry_state::RegistryCommand;

use crate::support::{Registry, blocks, replica_registration, shard_node};

const GROUP: GroupId = GroupId(7);

fn claim(index: u32, incarnation: u64) -> RegistryCommand {
    let node = shard_node(index);
    RegistryCommand::from(ClaimName { node, incarnation })
}

fn reported(version: u64, voters: &[u32]) -> RegistryCommand {
    RegistryCommand::NoteMembers(vec![GroupMembers {
        group: GROUP,
        version,
        voters: voters.iter().copied().map(shard_node).collect(),
    }])
}

fn accept(registry: &mut Registry, command: RegistryCommand) {
    registry.command(&command).unwrap();
}

fn replicas(registry: &Registry) -> Vec<u32> {
    let group = &registry.view().map.groups[usize::from(GROUP.0)];
    group.replicas.iter().map(|node| node.index()).collect()
}

fn registered(indexes: std::ops::Range<u32>) -> Registry {
    let mut registry = Registry::new();
    for index in indexes {
        let registration = replica_registration(shard_node(index), &[]);
        accept(&mut registry, RegistryCommand::from(registration));
    }
    registry
}

#[test]
fn a_name_belongs_to_one_directory_for_ever() {
    let mut registry = Registry::new();
    accept(&mut registry, claim(0, 11));
    accept(&mut registry, claim(0, 11));
    assert_eq!(registry.refusal(&claim(0, 12)), Refusal::Exists);
    accept(&mut registry, claim(1, 12));
    accept(&mut registry, claim(0, 11));
    let disks = RegistryCommand::from(ClaimName {
        node: blocks(1),
        incarnation: 1,
    });
    assert!(matches!(registry.refusal(&disks), Refusal::Invalid(_)));
}

#[test]
fn metrics_are_found_until_their_process_retires() {
    let mut registry = registered(0..2);
    let note = |index, address: Option<&str>| {
        RegistryCommand::from(ReportMetricsAddress {
            node: shard_node(index),
            address: address.map(str::to_owned),
        })
    };
    accept(&mut registry, note(0, Some("10.0.0.1:7081")));
    accept(&mut registry, note(1, Some("10.0.0.2:7081")));
    accept(&mut registry, note(1, None));
    let first = (shard_node(0), "10.0.0.1:7081".to_owned());
    assert_eq!(registry.view().metrics, [first]);
    for bad in ["", "a.b:1", "10.0.0.1:0", "10.0.0.1"] {
        assert!(matches!(
            registry.refusal(&note(0, Some(bad))),
            Refusal::Invalid(_)
        ));
    }
    let unknown = note(7, Some("10.0.0.1:7081"));
    assert_eq!(registry.refusal(&unknown), Refusal::NotFound);
    let node = shard_node(0);
    accept(&mut registry, RegistryCommand::from(RetireNode { node }));
    assert_eq!(registry.view().metrics, []);
}

#[test]
fn latest_membership_of_a_group_wins() {
    let mut registry = registered(0..4);
    accept(&mut registry, reported(5, &[0, 1, 2]));
    assert_eq!(replicas(&registry), [0, 1, 2]);
    accept(&mut registry, reported(9, &[1, 2, 3]));
    let epoch = registry.view().map.epoch;
    accept(&mut registry, reported(5, &[0, 1, 2])); // late
    accept(&mut registry, reported(9, &[1, 2, 3])); // again
    // What a process was told when it was started, long ago.
    let stale = replica_registration(shard_node(0), &[GROUP]);
    accept(&mut registry, RegistryCommand::from(stale));
    assert_eq!(replicas(&registry), [1, 2, 3]);
    assert_eq!(registry.view().map.epoch, epoch);
    for bad in [&[][..], &[2, 1], &[1, 1]] {
        assert!(matches!(
            registry.refusal(&reported(10, bad)),
            Refusal::Invalid(_)
        ));
    }
    let foreign = RegistryCommand::NoteMembers(vec![GroupMembers {
        group: GROUP,
        version: 10,
        voters: vec![NodeId::new(ProcessRole::Cdc, 0)],
    }]);
    assert!(matches!(registry.refusal(&foreign), Refusal::Invalid(_)));
    assert_eq!(replicas(&registry), [1, 2, 3]);
}

#[test]
fn only_non_voters_retire_and_retirement_is_final() {
    let mut registry = registered(0..4);
    accept(&mut registry, claim(0, 11));
    accept(&mut registry, reported(5, &[0, 1, 2]));
    let retire = RegistryCommand::from(RetireNode {
        node: shard_node(0),
    });
    assert_eq!(registry.refusal(&retire), Refusal::NotEmpty);
    accept(&mut registry, reported(6, &[1, 2, 3]));
    accept(&mut registry, retire.clone());
    accept(&mut registry, retire);
    assert!(registry.view().map.node(shard_node(0)).is_none());
    assert_eq!(registry.refusal(&claim(0, 11)), Refusal::Exists);
    let again = RegistryCommand::from(replica_registration(shard_node(0), &[]));
    assert_eq!(registry.refusal(&again), Refusal::Exists);
    let stranger = RegistryCommand::from(RetireNode {
        node: shard_node(9),
    });
    assert_eq!(registry.refusal(&stranger), Refusal::NotFound);
}

#[test]
fn recovery_retires_lost_processes_and_health_names_them_until_replaced() {
    let mut registry = registered(0..3);
    accept(&mut registry, reported(900, &[0, 1, 2]));
    let lost = |index| LostProcess {
        node: shard_node(index),
        groups: vec![GROUP],
    };
    let recovery = || {
        RegistryCommand::from(RecoveryPlan {
            generation: ClusterGeneration::default().after_recovery(1),
            time: Time(0),
            groups: vec![NewGroup {
                group: GROUP,
                founder: shard_node(0),
                term: 5,
                voters: vec![shard_node(0)],
            }],
            lost: vec![lost(1), lost(2), lost(9)],
        })
    };
    accept(&mut registry, recovery());
    assert_eq!(replicas(&registry), [0]);
    assert_eq!(registry.view().map.nodes.len(), 1);
    assert_eq!(registry.refusal(&claim(9, 1)), Refusal::Exists);
    // The log of the founder is shorter than that of the lost majority.
    accept(&mut registry, reported(20, &[0, 3]));
    accept(&mut registry, recovery());
    assert_eq!(replicas(&registry), [0, 3]);
    for node in [1, 2, 9].map(shard_node) {
        assert!(registry.codes().contains(&"GROUP_REPLICAS_LOST".into()));
        accept(&mut registry, RegistryCommand::from(RetireNode { node }));
    }
    assert!(!registry.codes().contains(&"GROUP_REPLICAS_LOST".into()));
}
