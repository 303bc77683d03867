//! The leader logs only what has changed, and the state still ends with the last report.

use eggs_proto::registry::{Heartbeat, ProcessReport};
use eggs_proto::{DiskId, DiskState, Refusal, StorageClass};
use eggs_registry_state::{ReportUrgency, STALE_MS};

use crate::support::{
    GIB, Registry, blocks, blocks_heartbeat, blocks_registration, disk, hdd, report,
};

/// A heartbeat of `blocks1` that follows the version 0, perhaps with new free space on its HDD.
fn change(available_bytes: Option<u64>) -> Heartbeat {
    let mut heartbeat = Heartbeat::from(blocks_heartbeat(1));
    heartbeat.since = Some(0);
    heartbeat.report.disks[0].available_bytes = available_bytes.unwrap_or(0);
    heartbeat
        .report
        .disks
        .truncate(available_bytes.iter().len());
    heartbeat
}

fn state_and_space(registry: &Registry) -> (DiskState, u64) {
    let map = registry.view().map;
    let info = map.disk(hdd(1)).unwrap();
    (info.state, info.available_bytes)
}

#[test]
fn only_changes_are_logged_and_only_some_at_once() {
    let (mut registry, all) = Registry::healthy();
    assert_eq!(registry.receive(change(None)), Err(Refusal::Changed));
    registry.seconds(1, &all);
    for (available_bytes, urgency, reports) in [
        (None, ReportUrgency::Unchanged, 0),
        (Some(899 * GIB), ReportUrgency::Eventually, 1),
        (Some(800 * GIB), ReportUrgency::NextObservation, 1),
        (Some(0), ReportUrgency::AtOnce, 1),
        (None, ReportUrgency::Unchanged, 0),
    ] {
        assert_eq!(registry.receive(change(available_bytes)), Ok(urgency));
        assert_eq!(registry.log_second(), [reports]);
    }
    assert_eq!(state_and_space(&registry), (DiskState::Active, 0));
    let of_a_copy = Heartbeat {
        since: Some(7),
        ..change(None)
    };
    assert_eq!(registry.receive(of_a_copy), Err(Refusal::Changed));
}

#[test]
fn an_empty_heartbeat_makes_up_for_a_lost_entry_and_for_a_late_registration() {
    let (mut registry, all) = Registry::healthy();
    registry.seconds(1, &all);
    registry.receive(change(Some(GIB))).unwrap();
    let _lost = registry.heard.take_observations(1, 1000, STALE_MS);
    for _ in 0..2 {
        for _ in 0..2 * STALE_MS / 1000 {
            registry.receive(change(None)).unwrap();
            registry.log_second();
        }
        assert_eq!(state_and_space(&registry), (DiskState::Active, GIB));
        registry.register(blocks_registration(1));
    }
}

#[test]
fn a_large_cluster_splits_its_entries_and_logs_small_changes_late() {
    let (mut registry, mut all) = (Registry::new(), vec![blocks_heartbeat(1)]);
    registry.register(blocks_registration(1));
    for host in 2..70 {
        let disks = (0..250).map(|bay| DiskId(u64::from(host) * 1000 + bay));
        let mut registration = blocks_registration(host);
        registration.disks = disks
            .clone()
            .map(|it| disk(it, host, StorageClass::Hdd))
            .collect();
        registry.register(registration);
        all.push(ProcessReport {
            node: blocks(host),
            leads: vec![],
            disks: disks.map(report).collect(),
        });
    }
    for report in all {
        registry.receive(report).unwrap();
    }
    assert_eq!(registry.log_second(), [65, 4]);

    registry.seconds(10, &[]);
    assert_eq!(state_and_space(&registry).0, DiskState::Stale);
    registry.receive(change(Some(899 * GIB))).unwrap();
    assert_eq!(registry.log_second(), [0]);
    assert_eq!(state_and_space(&registry), (DiskState::Active, 900 * GIB));
    for _ in 0..19 {
        registry.receive(change(None)).unwrap();
        registry.log_second();
    }
    assert_eq!(state_and_space(&registry), (DiskState::Active, 899 * GIB));
}
