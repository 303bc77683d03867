//! Programs of processes, and the level of the cluster.

use eggs_machine::{ApplyContext, Fault, MemoryStore, StateMachine};
use eggs_proto::registry::{RegistryReply, ReportProgram, RetireNode};
use eggs_proto::upgrade::{Admission, ProgramVersion, UpgradeStep};
use eggs_proto::{FeatureLevel, LevelRange, NodeId, Refusal, Time};
use eggs_registry_state::{RegistryCommand, RegistryMachine, upgrade_status};

use crate::support::{Registry, blocks, blocks_registration, replica_registration, shard_node};

fn program(oldest: u32, newest: u32) -> ProgramVersion {
    ProgramVersion {
        version: format!("0.{newest}.0"),
        levels: LevelRange {
            oldest: FeatureLevel(oldest),
            newest: FeatureLevel(newest),
        },
    }
}

fn report(registry: &mut Registry, node: NodeId, program: ProgramVersion) -> Admission {
    match registry.command(&RegistryCommand::from(ReportProgram { node, program })) {
        Ok(RegistryReply::Admission(admission)) => admission,
        other => panic!("{other:?}"),
    }
}

fn raise(level: u32) -> RegistryCommand {
    RegistryCommand::RaiseLevel {
        level: FeatureLevel(level),
        version: "0.2.0".into(),
    }
}

fn next_step(registry: &Registry) -> UpgradeStep {
    upgrade_status(&registry.store).unwrap().next_step()
}

#[test]
fn level_rises_only_with_support_of_every_process() {
    let mut registry = Registry::new();
    let (new, old) = (blocks(1), shard_node(0));
    registry.register(replica_registration(old, &[]));
    report(&mut registry, new, program(1, 2));
    registry.register(blocks_registration(1));
    assert_eq!(next_step(&registry), UpgradeStep::Install(vec![old]));
    // The process has reported no program, and has been silent ever since.
    registry.seconds(60, &[]);
    assert!(upgrade_status(&registry.store).unwrap().processes[0].down);
    assert_eq!(registry.refusal(&raise(2)), Refusal::Unsupported);
    report(&mut registry, old, program(1, 2));
    assert_eq!(next_step(&registry), UpgradeStep::Finish(FeatureLevel(2)));
    assert_eq!(registry.refusal(&raise(3)), Refusal::Unsupported);
    let epoch = registry.epoch();
    registry.command(&raise(2)).unwrap();
    assert_eq!(registry.view().map.level, FeatureLevel(2));
    assert!(registry.epoch() > epoch, "clients fetch the new map");
    registry.command(&raise(1)).unwrap();
    assert_eq!(
        registry.view().map.level,
        FeatureLevel(2),
        "it never decreases"
    );
    assert_eq!(next_step(&registry), UpgradeStep::Finished);
}

#[test]
fn a_program_that_does_not_support_the_level_is_refused_by_name() {
    let mut registry = Registry::new();
    registry.command(&raise(2)).unwrap();
    let wrong = Admission::WrongLevel {
        level: FeatureLevel(2),
        version: "0.2.0".into(),
    };
    let node = blocks(1);
    for (program, admission) in [
        (program(1, 1), &wrong),
        (program(3, 4), &wrong),
        (program(1, 2), &Admission::Admitted),
        (program(2, 3), &Admission::Admitted),
    ] {
        assert_eq!(report(&mut registry, node, program), *admission);
    }
    registry.register(blocks_registration(1));
    // A process that reports no program has one of the first level.
    let silent = RegistryCommand::from(blocks_registration(2));
    assert_eq!(registry.refusal(&silent), Refusal::Unsupported);
}

#[test]
fn a_new_cluster_begins_with_the_newest_level_of_its_first_process() {
    let mut registry = Registry::new();
    let node = blocks(1);
    assert_eq!(
        report(&mut registry, node, program(1, 3)),
        Admission::Admitted
    );
    assert_eq!(registry.view().map.level, FeatureLevel(3));
    assert_ne!(
        report(&mut registry, node, program(1, 2)),
        Admission::Admitted
    );
}

#[test]
fn a_process_that_is_gone_does_not_hold_up_an_upgrade() {
    let mut registry = Registry::new();
    registry.register(blocks_registration(1));
    assert_eq!(registry.refusal(&raise(2)), Refusal::Unsupported);
    let retire = RegistryCommand::from(RetireNode { node: blocks(1) });
    registry.command(&retire).unwrap();
    registry.command(&raise(2)).unwrap();
}

/// A replica that refused the command while others apply it would diverge.
#[test]
fn a_command_of_a_newer_version_stops_the_replica() {
    let context = ApplyContext::at(Time(1));
    let applied = RegistryMachine.apply(&mut MemoryStore::default(), context, &[200, 1]);
    let Err(fault @ Fault::Newer(_)) = applied else {
        panic!("{applied:?}");
    };
    assert_eq!(
        fault.to_string(),
        "a command of the registry was written by a newer version of EggsFS: install the version that the other processes \
         have"
    );
}
