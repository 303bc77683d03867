//! Silent disks become stale, and recover with their next report. Only observed time counts.

use eggs_proto::registry::{ProcessReport, ReportProgram, SetDiskState};
use eggs_proto::upgrade::ProgramVersion;
use eggs_proto::{DiskId, DiskState, FeatureLevel, GroupId, LevelRange};
use eggs_registry_state::{ELAPSED_MS_MAX, RegistryCommand};

use crate::support::{
    self, Registry, blocks, blocks_heartbeat, blocks_registration, hdd, replica_heartbeat,
    shard_node,
};

fn state(registry: &Registry, disk_id: DiskId) -> DiskState {
    registry.view().map.disk(disk_id).unwrap().state
}

fn two() -> Registry {
    let mut registry = Registry::new();
    registry.register(blocks_registration(0));
    registry.register(blocks_registration(1));
    registry.observe(0, vec![blocks_heartbeat(0), blocks_heartbeat(1)]);
    registry
}

#[test]
fn silent_disks_become_stale_and_come_back() {
    let mut registry = two();
    let epoch = registry.epoch();
    registry.seconds(8, &[blocks_heartbeat(0)]);
    assert_eq!(state(&registry, hdd(1)), DiskState::Active);
    assert_eq!(registry.epoch(), epoch);
    registry.seconds(1, &[blocks_heartbeat(0)]);
    assert_eq!(state(&registry, hdd(1)), DiskState::Stale);
    assert_eq!(state(&registry, hdd(0)), DiskState::Active);
    assert_eq!(registry.epoch(), epoch + 1);
    assert!(!registry.view().is_up(blocks(1)));
    registry.seconds(1, &[blocks_heartbeat(0), blocks_heartbeat(1)]);
    assert_eq!(state(&registry, hdd(1)), DiskState::Active);
    assert_eq!(registry.epoch(), epoch + 2);
}

#[test]
fn new_leader_restarts_the_silence_timers() {
    let mut registry = two();
    registry.seconds(7, &[]);
    registry.term = 2;
    registry.observe(0, vec![]);
    registry.seconds(8, &[]);
    assert_eq!(state(&registry, hdd(0)), DiskState::Active);
    registry.seconds(1, &[blocks_heartbeat(1)]);
    assert_eq!(state(&registry, hdd(0)), DiskState::Stale);
    assert_eq!(state(&registry, hdd(1)), DiskState::Active);
}

/// Two hosts in a cluster of this level. The second one has become stale.
fn one_stale(level: u32) -> Registry {
    let mut registry = Registry::new();
    let (oldest, newest) = (FeatureLevel::FIRST, FeatureLevel(level));
    for index in 0..2 {
        let program = ProgramVersion {
            version: "test".into(),
            levels: LevelRange { oldest, newest },
        };
        let node = blocks(index);
        registry
            .command(&ReportProgram { node, program }.into())
            .unwrap();
        registry.register(blocks_registration(index));
    }
    registry.observe(0, vec![blocks_heartbeat(0), blocks_heartbeat(1)]);
    registry.seconds(9, &[blocks_heartbeat(0)]);
    assert_eq!(state(&registry, hdd(1)), DiskState::Stale);
    registry
}

#[test]
fn new_leaders_neither_revive_nor_bury_a_host() {
    let mut registry = one_stale(2);
    // The first host is silent for exactly the limit, and then finds none of the new leaders.
    registry.seconds(8, &[]);
    let epoch = registry.epoch();
    for _ in 0..3 {
        registry.term += 1;
        registry.observe(0, vec![]);
        registry.seconds(5, &[]);
        let up = [0, 1].map(|index| registry.view().is_up(blocks(index)));
        assert_eq!(up, [true, false]);
        assert_eq!(registry.epoch(), epoch, "no disk has changed its state");
    }
    registry.seconds(1, &[blocks_heartbeat(1)]);
    assert_eq!(state(&registry, hdd(1)), DiskState::Active);
}

/// Replicas of 0.3.0 apply the same log, and have to come to the same state.
#[test]
fn new_leader_at_the_first_level_restarts_every_silence() {
    let mut registry = one_stale(1);
    registry.term += 1;
    registry.observe(0, vec![]);
    assert_eq!(state(&registry, hdd(1)), DiskState::Active);
}

#[test]
fn outage_or_clock_jump_makes_no_disk_stale() {
    let mut registry = two();
    // The leader was stopped for a day.
    registry.observe(24 * 3600 * 1000, vec![]);
    assert_eq!(state(&registry, hdd(0)), DiskState::Active);
    // The wall clock jumps ahead by a day; the monotonic one does not.
    registry.clock += 24 * 3600 * 1000;
    registry.seconds(1, &[]);
    assert_eq!(state(&registry, hdd(0)), DiskState::Active);
    // It jumps back: silence is still noticed.
    registry.clock -= 24 * 3600 * 1000;
    registry.seconds(9, &[blocks_heartbeat(1)]);
    assert_eq!(state(&registry, hdd(0)), DiskState::Stale);
    assert_eq!(state(&registry, hdd(1)), DiskState::Active);
}

#[test]
fn a_pause_just_below_the_limit_counts() {
    let mut registry = two();
    for _ in 0..3 {
        registry.observe(ELAPSED_MS_MAX, vec![]);
    }
    assert_eq!(state(&registry, hdd(0)), DiskState::Stale);
}

#[test]
fn manual_state_survives_silence() {
    let mut registry = two();
    let disk_id = hdd(1);
    let state_by_hand = DiskState::NoWrite;
    let set = RegistryCommand::from(SetDiskState {
        disk_id,
        state: state_by_hand,
    });
    registry.command(&set).unwrap();
    registry.seconds(9, &[blocks_heartbeat(0)]);
    assert_eq!(state(&registry, disk_id), DiskState::Stale);
    registry.seconds(1, &[blocks_heartbeat(1)]);
    assert_eq!(state(&registry, disk_id), DiskState::NoWrite);
}

#[test]
fn fenced_disks_take_no_writes() {
    let mut registry = two();
    let mut heartbeat = blocks_heartbeat(1);
    heartbeat.disks[0].fenced = true;
    registry.seconds(1, &[blocks_heartbeat(0), heartbeat]);
    assert_eq!(state(&registry, hdd(1)), DiskState::NoWrite);
    registry.seconds(1, &[blocks_heartbeat(0), blocks_heartbeat(1)]);
    assert_eq!(state(&registry, hdd(1)), DiskState::Active);
}

#[test]
fn report_on_a_foreign_disk_is_ignored() {
    let mut registry = two();
    let epoch = registry.epoch();
    let mut heartbeat = blocks_heartbeat(0);
    heartbeat.disks[0].disk_id = hdd(1);
    heartbeat.disks[0].fenced = true;
    let stranger = ProcessReport {
        node: blocks(9),
        ..blocks_heartbeat(1)
    };
    registry.seconds(1, &[heartbeat, stranger]);
    assert_eq!(state(&registry, hdd(1)), DiskState::Active);
    assert_eq!(registry.epoch(), epoch);
}

#[test]
fn leaders_are_hints() {
    let mut registry = Registry::new();
    let group = GroupId(5);
    for index in 0..3 {
        registry.register(support::replica_registration(shard_node(index), &[group]));
    }
    let leader = |registry: &Registry| registry.view().map.groups[5].leader;
    let claims = |index, leads: &[GroupId]| replica_heartbeat(shard_node(index), leads);
    registry.observe(0, vec![claims(0, &[group]), claims(1, &[])]);
    assert_eq!(leader(&registry), Some(shard_node(0)));
    let epoch = registry.epoch();
    // Silence is no news; neither is a second claimant, or a claim by a stranger.
    registry.seconds(1, &[claims(1, &[])]);
    registry.seconds(1, &[claims(0, &[group]), claims(1, &[group])]);
    registry.seconds(1, &[claims(7, &[group])]);
    assert_eq!(leader(&registry), Some(shard_node(0)));
    assert_eq!(registry.epoch(), epoch);
    // The leader died: another one claims it.
    registry.seconds(1, &[claims(2, &[group])]);
    assert_eq!(leader(&registry), Some(shard_node(2)));
    // It steps down.
    registry.seconds(1, &[claims(2, &[])]);
    assert_eq!(leader(&registry), None);
    assert_eq!(registry.epoch(), epoch + 2);
}

#[test]
fn drained_server_leaves_the_list_when_it_stops() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    let both = Vec::from_iter(blocks_heartbeat(0).disks.iter().map(|it| it.disk_id));
    let mut is_listed = |heard: &[_], drained: &[_]| {
        registry.seconds(10, heard);
        let mut map = registry.view().map;
        for disk in map
            .disks
            .iter_mut()
            .filter(|it| drained.contains(&it.disk_id))
        {
            disk.state = DiskState::Decommissioned;
        }
        map.current_nodes().any(|it| it.node == blocks(0))
    };
    assert!(is_listed(&heartbeats, &both));
    heartbeats.retain(|it| it.node != blocks(0));
    assert!(is_listed(&heartbeats, &[hdd(0)]));
    assert!(!is_listed(&heartbeats, &both));
}
