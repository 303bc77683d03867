//! The registry skips work for heartbeats without news, and decides the same at any size.

use eggs_machine::golden::dump;
use eggs_proto::registry::ProcessReport;
use eggs_proto::{DiskState, Time};

use crate::support::{Registry, blocks_heartbeat, blocks_registration, hdd};

/// Each has two disks.
const SMALL_HOSTS: u32 = 20;
const LARGE_HOSTS: u32 = 510;

fn cluster_of(hosts: u32) -> (Registry, Vec<ProcessReport>) {
    let mut registry = Registry::new();
    (0..hosts).for_each(|host| registry.register(blocks_registration(host)));
    let heartbeats: Vec<_> = (0..hosts).map(blocks_heartbeat).collect();
    registry.seconds(2, &heartbeats);
    (registry, heartbeats)
}

/// Lets the first four hosts fail and return. Returns the state and the silence of their disks
/// after each second.
fn history_of(hosts: u32) -> Vec<Vec<(DiskState, u64)>> {
    let (mut registry, healthy) = cluster_of(hosts);
    let mut history = Vec::new();
    for second in 0..60 {
        let mut heartbeats = healthy.clone();
        heartbeats[0].disks[0].fenced = (13..18).contains(&second);
        if (21..34).contains(&second) {
            heartbeats[1].disks.pop();
        }
        if second == 42 {
            let mut restarted = blocks_registration(2);
            restarted.disks.pop();
            registry.register(restarted);
        }
        if second >= 42 {
            heartbeats[2].disks.pop();
        }
        if (3..15).contains(&second) {
            heartbeats.remove(3);
        }
        registry.observe(1000, heartbeats);
        let map = registry.view().map;
        let silent_s = |seen: Time| map.time.ms_since(seen) / 1000;
        let first = map.disks.iter().filter(|it| it.disk_id < hdd(4));
        history.push(first.map(|it| (it.state, silent_s(it.last_seen))).collect());
    }
    history
}

#[test]
fn disks_change_their_states_at_the_same_moments_as_in_a_small_cluster() {
    let small = history_of(SMALL_HOSTS);
    let count = |second: usize, state| small[second].iter().filter(|it| it.0 == state).count();
    let stale = [14, 20, 33, 40, 59].map(|second| count(second, DiskState::Stale));
    assert_eq!(stale, [2, 0, 1, 0, 1]);
    assert_eq!(count(14, DiskState::NoWrite), 1);
    assert_eq!(history_of(LARGE_HOSTS), small);
}

#[test]
fn a_heartbeat_writes_one_row_and_small_figures_follow_later() {
    let (mut registry, mut heartbeats) = cluster_of(LARGE_HOSTS);
    registry.seconds(1, &heartbeats);
    heartbeats[0].disks[0].blocks += 1;
    let before = dump(&registry.store);
    registry.seconds(1, &heartbeats[..1]);
    let changed = dump(&registry.store);
    let changed = changed.lines().zip(before.lines()).filter(|(a, b)| a != b);
    // The others are the clock of the log, and the record of the cluster.
    assert!(changed.count() <= 3);
    registry.seconds(30, &heartbeats);
    let stored = registry.view().map.disk(hdd(0)).unwrap().blocks;
    assert_eq!(stored, heartbeats[0].disks[0].blocks);
}
