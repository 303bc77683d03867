//! Arbitrary commands: the epoch is correct, replicas agree, and no command panics.

use eggs_machine::{Command, CommandHeader, Entry, Fault, MemoryStore, apply_entry};
use eggs_proto::registry::{
    DiskFigures, DiskLatencies, Latency, ProcessLatencies, ProcessReport, ReportSchemes,
    SchemeInUse, SetDiskState,
};
use eggs_proto::{
    ClusterMap, DiskId, DiskState, GroupId, NodeId, ProcessRole, Scheme, StorageClass, Time, encode,
};
use eggs_registry_state::{
    ClusterTotals, ClusterView, FillLevel, Observation, RegistryCommand, RegistryMachine,
    SlowRules, check_health,
};
use proptest::prelude::*;

use crate::support::{blocks, blocks_registration, hdd, replica_registration, shard_node};

fn report() -> impl Strategy<Value = DiskFigures> {
    (0..8u64, prop_oneof![0..100u64, Just(50u64)], any::<bool>()).prop_map(
        |(disk_id, available_bytes, fenced)| DiskFigures {
            disk_id: DiskId(disk_id),
            capacity_bytes: 100,
            available_bytes,
            used_bytes: 1,
            blocks: 1,
            io_errors: u64::from(fenced),
            fenced,
        },
    )
}

fn heartbeat() -> impl Strategy<Value = ProcessReport> {
    let node = prop_oneof![(0..4u32).prop_map(blocks), (0..4u32).prop_map(shard_node)];
    let leads = proptest::collection::vec((0..3u16).prop_map(GroupId), 0..3);
    (node, leads, proptest::collection::vec(report(), 0..3))
        .prop_map(|(node, leads, disks)| ProcessReport { node, leads, disks })
}

fn command() -> impl Strategy<Value = Vec<u8>> {
    let states = prop_oneof![
        Just(DiskState::Active),
        Just(DiskState::NoRead),
        Just(DiskState::NoWrite),
        Just(DiskState::Stale),
        Just(DiskState::Decommissioned),
    ];
    let register_blocks = (0..4u32, 0..4u32).prop_map(|(node, disks)| {
        let mut registration = blocks_registration(node);
        registration.disks = blocks_registration(disks).disks;
        RegistryCommand::from(registration)
    });
    let register_shard = (0..4u32, 0..3u16).prop_map(|(node, group)| {
        RegistryCommand::from(replica_registration(shard_node(node), &[GroupId(group)]))
    });
    let set = (0..8u64, states).prop_map(|(disk_id, state)| {
        RegistryCommand::from(SetDiskState {
            disk_id: DiskId(disk_id),
            state,
        })
    });
    let observe = (
        0..3u64,
        0..6000u64,
        proptest::collection::vec(heartbeat(), 0..4),
    )
        .prop_map(|(term, elapsed_ms, heartbeats)| {
            RegistryCommand::Observe(Observation {
                term,
                elapsed_ms,
                stale_ms: 3000,
                heartbeats,
                unchanged: Vec::new(),
            })
        });
    let latency = (0..8u64, 0..4u32, 0..4u32).prop_map(|(disk_id, reads, writes)| {
        let latency = |log: u32| Latency {
            count: 20,
            p95_us: 100u32.pow(log),
            ..Latency::default()
        };
        DiskLatencies {
            disk_id: DiskId(disk_id),
            reads: latency(reads),
            writes: latency(writes),
        }
    });
    let timed = (
        (0..4u32).prop_map(blocks),
        proptest::collection::vec(latency, 0..6),
    )
        .prop_map(|(node, disks)| ProcessLatencies { node, disks });
    let note_latencies =
        proptest::collection::vec(timed, 0..4).prop_map(|timed| RegistryCommand::NoteLatencies {
            rules: SlowRules {
                slow_after_ms: 1000,
                well_after_ms: 2000,
                floor_us: 10,
                times: 2,
                samples_min: 1,
            },
            timed,
        });
    let used = (any::<bool>(), 1..12u8, 0..6u8).prop_map(|(flash, data, parity)| SchemeInUse {
        class: if flash {
            StorageClass::Flash
        } else {
            StorageClass::Hdd
        },
        scheme: Scheme { data, parity },
    });
    let note = (
        (0..4u32).prop_map(shard_node),
        proptest::collection::vec(used, 0..4),
    );
    let note =
        note.prop_map(|(node, in_use)| RegistryCommand::from(ReportSchemes { node, in_use }));
    prop_oneof![
        1 => note.prop_map(|command| encode(&command)),
        3 => note_latencies.prop_map(|command| encode(&command)),
        2 => register_blocks.prop_map(|command| encode(&command)),
        1 => register_shard.prop_map(|command| encode(&command)),
        1 => set.prop_map(|command| encode(&command)),
        6 => observe.prop_map(|command| encode(&command)),
        1 => proptest::collection::vec(any::<u8>(), 0..40),
    ]
}

/// The part of the map that clients act upon.
fn what_matters(map: &ClusterMap) -> ClusterMap {
    let mut map = map.clone();
    map.epoch = Default::default();
    map.time = Time(0);
    map.fill_epoch = eggs_proto::Epoch(0);
    for node in &mut map.nodes {
        node.last_seen = Time(0);
        node.started = Time(0);
    }
    for info in &mut map.disks {
        info.last_seen = Time(0);
        info.available_bytes =
            FillLevel::from_space(info.capacity_bytes, info.available_bytes) as u64;
        info.capacity_bytes = 0;
        info.used_bytes = 0;
        info.blocks = 0;
    }
    map
}

/// Applies a command. A command of a newer program changes nothing, since its replica stops.
fn apply(store: &mut MemoryStore, now: u64, body: &[u8]) {
    let header = CommandHeader::at(Time(now), None);
    let commands = vec![Command {
        header,
        body: body.to_vec(),
    }];
    match apply_entry(&RegistryMachine, store, &Entry { commands }) {
        Ok(applied) => store.commit(&applied.changes),
        Err(Fault::Newer(_)) => {}
        Err(fault) => panic!("{fault}"),
    }
}

proptest! {
    #[test]
    fn epoch_tracks_every_map_change(commands in proptest::collection::vec((0..5000u64, command()), 1..60)) {
        let (mut store, mut replica) = (MemoryStore::default(), MemoryStore::default());
        let mut before = ClusterView::default();
        before.map.groups = ClusterView::read(&store).unwrap().map.groups;
        // Peers that follow the map by its changes, each at its own speed.
        let mut peers = [(1, true), (3, false), (7, true)].map(|latencies| (latencies, before.map.clone()));
        for (step, (now, body)) in commands.iter().enumerate() {
            apply(&mut store, *now, body);
            let after = ClusterView::read(&store).unwrap();
            for ((_, wants_fills), map) in peers.iter_mut().filter(|((latencies, _), _)| step % latencies == 0) {
                let known_fills = wants_fills.then_some(map.fill_epoch);
                map.apply_changes(eggs_registry_state::map_changes(&store, map.epoch, known_fills).unwrap().unwrap());
                prop_assert_eq!(what_matters(map), what_matters(&after.map));
                for (known, real) in map.disks.iter().zip(&after.map.disks).filter(|_| *wants_fills) {
                    let error = known.available_bytes.abs_diff(real.available_bytes);
                    prop_assert!(error <= 2 * (known.capacity_bytes.max(real.capacity_bytes) / 100));
                }
            }
            prop_assert!(after.map.epoch >= before.map.epoch);
            if what_matters(&after.map) != what_matters(&before.map) {
                prop_assert!(after.map.epoch > before.map.epoch, "a silent change");
            }
            // Applying the same heartbeats at once again says nothing new.
            let mut again = store.clone();
            if let Ok(RegistryCommand::Observe(observation)) = eggs_proto::decode(body) {
                let repeated = Observation { elapsed_ms: 0, ..observation };
                let repeated = encode(&RegistryCommand::Observe(repeated));
                apply(&mut again, *now, &repeated);
                let again = ClusterView::read(&again).unwrap();
                prop_assert_eq!(again.map.epoch, after.map.epoch);
            }
            let health = check_health(&after);
            prop_assert!(health.findings.iter().all(|finding| finding.severity <= health.severity));
            prop_assert!(ClusterTotals::from_map(&after.map).available_bytes() <= ClusterTotals::from_map(&after.map).capacity_bytes());
            before = after;
        }
        for (now, body) in &commands {
            apply(&mut replica, *now, body);
        }
        prop_assert_eq!(store, replica);
    }

    #[test]
    fn any_bytes_are_answered(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let mut store = MemoryStore::default();
        apply(&mut store, 1, &bytes);
    }
}

#[test]
fn ids_of_the_strategies_exist() {
    assert_eq!(hdd(3), DiskId(6));
    assert_eq!(blocks(1), NodeId::new(ProcessRole::Blocks, 1));
}
