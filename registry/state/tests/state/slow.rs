//! Slow disks take no writes for a while, within limits, and unless the operator decides otherwise.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::registry::{
    DiskLatencies, Latency, ProcessLatencies, ProcessReport, SetDiskState, StateReason,
};
use eggs_proto::{DiskId, DiskState, FailureDomainId, StorageClass};
use eggs_registry_state::{RegistryCommand, SlowRules, check_health};
use proptest::prelude::*;

use crate::support::{Registry, blocks, blocks_heartbeat, blocks_registration, hdd};

const RULES: SlowRules = SlowRules {
    slow_after_ms: 30_000,
    well_after_ms: 60_000,
    floor_us: 50_000,
    times: 8,
    samples_min: 10,
};
/// Seconds between two reports.
const ROUND_S: u64 = 10;
/// Blocks that a write of 10+4, the widest scheme of HDDs, needs at least.
const DOMAINS_NEEDED: usize = 11;
/// Failure domains that files may miss: the parity of the built-in policies.
const DOMAINS_SPARED: usize = 4;

fn latency(p95_us: u32) -> Latency {
    Latency {
        count: 100,
        p50_us: p95_us / 2,
        p95_us,
        p99_us: p95_us,
    }
}

/// The latency report of a failure domain's HDD.
fn timed(domain: u32, p95_us: u32) -> ProcessLatencies {
    ProcessLatencies {
        node: blocks(domain),
        disks: vec![DiskLatencies {
            disk_id: hdd(domain),
            reads: latency(5_000),
            writes: latency(p95_us),
        }],
    }
}

fn cluster(domains: u32) -> (Registry, Vec<ProcessReport>) {
    let mut registry = Registry::new();
    for domain in 0..domains {
        registry.register(blocks_registration(domain));
    }
    let heartbeats: Vec<ProcessReport> = (0..domains).map(blocks_heartbeat).collect();
    registry.observe(0, heartbeats.clone());
    (registry, heartbeats)
}

/// Advances time while every disk reports its write latency: `slow_us` for disks in `slow`.
fn rounds(
    registry: &mut Registry,
    heartbeats: &[ProcessReport],
    slow: &[u32],
    slow_us: u32,
    count: u64,
) {
    for _ in 0..count {
        registry.seconds(ROUND_S, heartbeats);
        let timed = (0..16)
            .map(|domain| {
                timed(
                    domain,
                    if slow.contains(&domain) {
                        slow_us
                    } else {
                        20_000
                    },
                )
            })
            .collect();
        let rules = RULES;
        registry
            .command(&RegistryCommand::NoteLatencies { rules, timed })
            .unwrap();
    }
}

fn state(registry: &Registry, domain: u32) -> DiskState {
    registry.view().map.disk(hdd(domain)).unwrap().state
}

fn reason(registry: &Registry, domain: u32) -> Option<StateReason> {
    let all = registry.view().disks_after(None).collect::<Vec<_>>();
    let found = all
        .iter()
        .find(|disk| disk.latencies.disk_id == hdd(domain));
    found.unwrap().reason
}

#[test]
fn a_slow_disk_is_set_aside_and_taken_back() {
    let (mut registry, heartbeats) = cluster(16);
    rounds(&mut registry, &heartbeats, &[3], 900_000, 3);
    assert_eq!(state(&registry, 3), DiskState::Active, "not at once");
    let epoch = registry.epoch();
    rounds(&mut registry, &heartbeats, &[3], 900_000, 2);
    assert_eq!(state(&registry, 3), DiskState::NoWrite);
    assert_eq!(reason(&registry, 3), Some(StateReason::Slow));
    assert!(
        registry.epoch() > epoch,
        "clients and shards have to hear of it"
    );
    assert!(registry.codes().contains(&"DISK_SLOW".to_owned()));
    let reported = registry.epoch();
    rounds(&mut registry, &heartbeats, &[3], 900_000, 5);
    assert_eq!(registry.epoch(), reported, "nothing new");
    // Half of the limit does not yet count as recovered.
    rounds(&mut registry, &heartbeats, &[3], 130_000, 20);
    assert_eq!(state(&registry, 3), DiskState::NoWrite);
    rounds(&mut registry, &heartbeats, &[], 0, 6);
    assert_eq!(state(&registry, 3), DiskState::NoWrite, "not at once");
    rounds(&mut registry, &heartbeats, &[], 0, 2);
    assert_eq!(state(&registry, 3), DiskState::Active);
    assert_eq!(reason(&registry, 3), None);
    assert!(!registry.codes().contains(&"DISK_SLOW".to_owned()));
}

#[test]
fn uniformly_slow_disks_are_not_marked() {
    let (mut registry, heartbeats) = cluster(16);
    let all: Vec<u32> = (0..16).collect();
    rounds(&mut registry, &heartbeats, &all, 2_000_000, 10);
    assert!(
        all.iter()
            .all(|domain| state(&registry, *domain) == DiskState::Active)
    );
}

#[test]
fn latency_below_the_floor_is_never_slow() {
    let (mut registry, heartbeats) = cluster(16);
    for _ in 0..10 {
        registry.seconds(ROUND_S, &heartbeats);
        let timed = (0..16).map(|d| timed(d, if d == 3 { 49_000 } else { 100 }));
        let timed = timed.collect();
        registry
            .command(&RegistryCommand::NoteLatencies {
                rules: RULES,
                timed,
            })
            .unwrap();
    }
    assert_eq!(state(&registry, 3), DiskState::Active);
}

#[test]
fn disk_without_peers_is_never_slow() {
    let (mut registry, heartbeats) = cluster(3);
    rounds(&mut registry, &heartbeats, &[1], 2_000_000, 10);
    assert_eq!(state(&registry, 1), DiskState::Active);
}

#[test]
fn slow_disks_yield_to_errors() {
    let (mut registry, mut heartbeats) = cluster(16);
    rounds(&mut registry, &heartbeats, &[1, 2, 3, 4, 5], 900_000, 6);
    let aside = |registry: &Registry| -> Vec<u32> {
        (0..16)
            .filter(|d| reason(registry, *d) == Some(StateReason::Slow))
            .collect()
    };
    assert_eq!(aside(&registry), [1, 2, 3, 4]);
    assert!(registry.codes().contains(&"SLOW_DISK_IN_USE".to_owned()));
    heartbeats[9].disks[0].fenced = true;
    registry.observe(1000, heartbeats.clone());
    assert_eq!(reason(&registry, 9), Some(StateReason::Errors));
    assert_eq!(aside(&registry), [1, 2, 3]);
    // The silence of two disks counts, too.
    let heard: Vec<ProcessReport> = heartbeats
        .iter()
        .filter(|b| b.node.index() < 14)
        .cloned()
        .collect();
    registry.seconds(20, &heard);
    assert_eq!(aside(&registry), [1]);
}

#[test]
fn operator_overrides_the_slow_state() {
    let (mut registry, heartbeats) = cluster(16);
    let set = |registry: &mut Registry, state| {
        let disk_id = hdd(3);
        registry
            .command(&RegistryCommand::from(SetDiskState { disk_id, state }))
            .unwrap();
    };
    rounds(&mut registry, &heartbeats, &[3], 900_000, 5);
    assert_eq!(state(&registry, 3), DiskState::NoWrite);
    set(&mut registry, DiskState::Active);
    assert_eq!(state(&registry, 3), DiskState::Active);
    rounds(&mut registry, &heartbeats, &[3], 900_000, 20);
    assert_eq!(state(&registry, 3), DiskState::Active, "pardoned");
    set(&mut registry, DiskState::NoRead);
    rounds(&mut registry, &heartbeats, &[3], 900_000, 400);
    assert_eq!(state(&registry, 3), DiskState::NoRead);
    // A wish for no writes outlives the finding.
    set(&mut registry, DiskState::NoWrite);
    rounds(&mut registry, &heartbeats, &[], 0, 100);
    assert_eq!(state(&registry, 3), DiskState::NoWrite);
    assert_eq!(reason(&registry, 3), Some(StateReason::ByHand));
}

/// An event at the disk of a failure domain.
#[derive(Clone, Copy, Debug)]
enum Event {
    Slow(u32),
    Fast(u32),
    Failing(u32),
    Mended(u32),
    Silent(u32),
    Heard(u32),
    ByHand(u32, DiskState),
    Rounds(u64),
}

fn event() -> impl Strategy<Value = Event> {
    let states = prop_oneof![
        Just(DiskState::Active),
        Just(DiskState::NoRead),
        Just(DiskState::NoWrite),
        Just(DiskState::Decommissioned),
    ];
    let domain = || 0..16u32;
    prop_oneof![
        6 => domain().prop_map(Event::Slow),
        1 => domain().prop_map(Event::Fast),
        1 => domain().prop_map(Event::Failing),
        1 => domain().prop_map(Event::Mended),
        1 => domain().prop_map(Event::Silent),
        1 => domain().prop_map(Event::Heard),
        1 => (domain(), states).prop_map(|(domain, state)| Event::ByHand(domain, state)),
        6 => (1..8u64).prop_map(Event::Rounds),
    ]
}

#[derive(Default)]
struct Story {
    slow: BTreeSet<u32>,
    failing: BTreeSet<u32>,
    silent: BTreeSet<u32>,
}

impl Story {
    fn happen(&mut self, registry: &mut Registry, domains: u32, event: Event) {
        match event {
            Event::Slow(domain) => drop(self.slow.insert(domain)),
            Event::Fast(domain) => drop(self.slow.remove(&domain)),
            Event::Failing(domain) => drop(self.failing.insert(domain)),
            Event::Mended(domain) => drop(self.failing.remove(&domain)),
            Event::Silent(domain) => drop(self.silent.insert(domain)),
            Event::Heard(domain) => drop(self.silent.remove(&domain)),
            Event::ByHand(domain, state) => {
                let disk_id = hdd(domain % domains);
                let set = RegistryCommand::from(SetDiskState { disk_id, state });
                registry.command(&set).unwrap();
                registry.observe(0, vec![]);
            }
            Event::Rounds(count) => {
                let heartbeat = |domain: u32| {
                    let mut heartbeat = blocks_heartbeat(domain);
                    heartbeat.disks[0].fenced = self.failing.contains(&domain);
                    heartbeat
                };
                let heard = (0..domains).filter(|domain| !self.silent.contains(domain));
                let heartbeats: Vec<ProcessReport> = heard.map(heartbeat).collect();
                let slow: Vec<u32> = self.slow.iter().copied().collect();
                for _ in 0..count {
                    rounds(registry, &heartbeats, &slow, 900_000, 1);
                    guarded(registry);
                }
            }
        }
    }
}

/// **Invariant:** slowness leaves at most [`DOMAINS_SPARED`] failure domains without writable
/// disks, and enough others for a write.
fn guarded(registry: &Registry) {
    let view = registry.view();
    let mut by_domain: BTreeMap<(StorageClass, FailureDomainId), (usize, bool)> = BTreeMap::new();
    for (info, condition) in view.map.disks.iter().zip(&view.disks) {
        let hand_rules = condition.manual.is_none() || !condition.latency.set_aside;
        assert!(hand_rules, "{} was set by hand", info.disk_id);
        assert!(!condition.latency.set_aside || condition.latency.found_slow);
        if condition.is_decommissioned() {
            continue;
        }
        let (writable, aside) = by_domain.entry((info.class, info.domain)).or_default();
        *writable += usize::from(info.state.takes_writes());
        *aside |= condition.latency.set_aside;
    }
    let hdds = || {
        by_domain
            .iter()
            .filter(|((class, _), _)| *class == StorageClass::Hdd)
            .map(|(_, what)| what)
    };
    if hdds().any(|(writable, aside)| *writable == 0 && *aside) {
        let without = hdds().filter(|(writable, _)| *writable == 0).count();
        let with = hdds().filter(|(writable, _)| *writable > 0).count();
        assert!(without <= DOMAINS_SPARED, "{without} domains without");
        assert!(with >= DOMAINS_NEEDED, "{with} domains left");
    }
    assert!(
        !check_health(&view)
            .findings
            .iter()
            .any(|finding| finding.what.is_empty())
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    #[test]
    fn redundancy_guard_holds_under_random_events(
        domains in prop_oneof![Just(16u32), Just(14), Just(12), Just(6)],
        events in proptest::collection::vec(event(), 1..50),
    ) {
        let (mut registry, _) = cluster(domains);
        let mut story = Story::default();
        for event in events {
            story.happen(&mut registry, domains, event);
            guarded(&registry);
        }
    }
}

#[test]
fn latencies_of_a_foreign_disk_are_ignored() {
    let (mut registry, _) = cluster(16);
    let mut foreign = timed(3, 900_000);
    foreign.node = blocks(4);
    foreign.disks.push(DiskLatencies {
        disk_id: DiskId(999),
        ..foreign.disks[0]
    });
    let (rules, timed) = (RULES, vec![foreign]);
    registry
        .command(&RegistryCommand::NoteLatencies { rules, timed })
        .unwrap();
    let all = registry.view().disks_after(None).collect::<Vec<_>>();
    assert!(
        all.iter()
            .all(|disk| disk.latencies.writes == Latency::default())
    );
}
