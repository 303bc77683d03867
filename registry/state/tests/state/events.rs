//! The log of events, the inventory, and the sum of the load.

use eggs_proto::activity::{
    ActivityReport, ClientName, DiskDevice, ProcessDescription, Traffic, latency_bucket,
};
use eggs_proto::registry::{DescribeNode, ProcessReport, SetDiskState, Severity};
use eggs_proto::{DiskState, Refusal};
use eggs_registry_state::{
    ClusterActivity, ClusterEvent, EVENTS_MAX, EventKind, EventNumber, NewEvent, RegistryCommand,
    check_health, detect_events, latest_events, read_devices,
};
use expect_test::expect;

use crate::support::{Registry, blocks, blocks_registration, hdd};

fn detect(registry: &Registry) -> Vec<NewEvent> {
    let view = registry.view();
    detect_events(&registry.store, &view, &check_health(&view).findings).unwrap()
}

fn last_number(registry: &Registry) -> u64 {
    let last = latest_events(&registry.store, None, 1, |_| true).unwrap();
    last.first().map_or(0, |(number, _)| number.0)
}

/// Does what the leader does, and returns the texts that the log gains.
fn note_events(registry: &mut Registry) -> String {
    let before = last_number(registry);
    let command = RegistryCommand::NoteEvents(detect(registry));
    registry.command(&command).unwrap();
    let count = (last_number(registry) - before) as usize;
    let mut new = latest_events(&registry.store, None, count + 1, |_| true).unwrap();
    new.truncate(count);
    let texts: Vec<String> = new.into_iter().rev().map(|new| new.1.event.text).collect();
    texts.join("\n")
}

pub fn describe(index: u32, run: u64) -> RegistryCommand {
    let device = DiskDevice {
        directory: "/disks/a".into(),
        device: "/dev/sda".into(),
        model: "M".into(),
        serial: "ZL2\n".into(),
    };
    RegistryCommand::from(DescribeNode {
        node: blocks(index),
        description: ProcessDescription {
            host: "store".into(),
            run,
            disks: vec![(hdd(index), device)],
        },
    })
}

fn noted_cluster() -> (Registry, Vec<ProcessReport>) {
    let (mut registry, heartbeats) = Registry::healthy();
    while !note_events(&mut registry).is_empty() {}
    (registry, heartbeats)
}

#[test]
fn a_host_that_fails_and_returns_makes_a_few_events() {
    let (mut registry, heartbeats) = noted_cluster();
    registry.command(&describe(3, 1)).unwrap();
    let mut others = heartbeats.clone();
    others.retain(|heartbeat| heartbeat.node != blocks(3));
    registry.seconds(10, &others);
    expect![[r#"
        blocks3 has stopped reporting
        2 disks of blocks3 are now stale (silent)
        DISK_STALE was raised"#]]
    .assert_eq(&note_events(&mut registry));
    let of_disks = |event: &ClusterEvent| event.kind == EventKind::Disk;
    let last = latest_events(&registry.store, None, 1, of_disks).unwrap();
    assert!(last[0].1.event.detail.contains(" /dev/sda ZL2"), "{last:?}");
    registry.seconds(100, &others);
    assert_eq!(note_events(&mut registry), "", "nothing has changed");
    registry.seconds(2, &heartbeats);
    expect![[r#"
        blocks3 is back
        2 disks of blocks3 are now active
        DISK_STALE was cleared"#]]
    .assert_eq(&note_events(&mut registry));
}

#[test]
fn an_event_that_two_leaders_propose_is_logged_once() {
    let (mut registry, _) = noted_cluster();
    let (disk_id, state) = (hdd(1), DiskState::NoWrite);
    let by_hand = RegistryCommand::from(SetDiskState { disk_id, state });
    registry.command(&by_hand).unwrap();
    let late = RegistryCommand::NoteEvents(detect(&registry));
    let texts = note_events(&mut registry);
    assert!(texts.starts_with("1 disk of blocks1 is now no-write (by hand)"));
    let logged = last_number(&registry);
    registry.command(&late).unwrap();
    assert_eq!(last_number(&registry), logged);
}

#[test]
fn the_log_keeps_only_its_last_events_and_cuts_long_texts() {
    let mut registry = Registry::new();
    let command = |detail: String| NewEvent {
        event: ClusterEvent {
            kind: EventKind::Command,
            severity: Severity::Ok,
            node: None,
            text: "x".into(),
            detail,
        },
        conditions: Vec::new(),
    };
    let fifty = RegistryCommand::NoteEvents(vec![command(String::new()); 50]);
    for _ in 0..EVENTS_MAX / 50 {
        registry.command(&fifty).unwrap();
    }
    let long = RegistryCommand::NoteEvents(vec![command("é".repeat(5000))]);
    registry.command(&long).unwrap();
    let all = latest_events(&registry.store, None, usize::MAX, |_| true).unwrap();
    assert_eq!(all.len() as u64, EVENTS_MAX);
    assert_eq!(all[0].1.event.detail.chars().count(), 1001);
    let oldest = latest_events(&registry.store, Some(EventNumber(3)), 9, |_| true).unwrap();
    assert_eq!((oldest.len(), oldest[0].0), (1, EventNumber(2)));
}

#[test]
fn a_restart_is_logged_and_a_disk_that_is_left_out_keeps_its_serial() {
    let mut registry = Registry::new();
    assert_eq!(registry.refusal(&describe(0, 1)), Refusal::NotFound);
    registry.register(blocks_registration(0));
    registry.command(&describe(0, 1)).unwrap();
    registry.command(&describe(0, 1)).unwrap();
    assert_eq!(last_number(&registry), 0, "it is the same run");
    let without_disks = RegistryCommand::from(DescribeNode {
        node: blocks(0),
        description: ProcessDescription::default(),
    });
    registry.command(&without_disks).unwrap();
    let last = latest_events(&registry.store, None, 1, |_| true).unwrap();
    assert_eq!(last[0].1.event.text, "blocks0 has restarted");
    assert_eq!(
        read_devices(&registry.store).unwrap()[&hdd(0)].serial,
        "ZL2"
    );
}

#[test]
fn the_load_is_summed_per_minute_and_a_client_of_two_servers_counts_once() {
    let client = ClientName {
        address: "10.0.0.9".into(),
        program: "eggsfuse".into(),
        identity: None,
        uid: None,
    };
    let report = |elapsed_ms, queries, micros| {
        let traffic = Traffic {
            read_bytes: 100,
            ..Traffic::default()
        };
        let mut histogram = vec![0; latency_bucket(micros)];
        histogram.push(queries);
        ActivityReport {
            elapsed_ms,
            traffic,
            queries: histogram,
            changes: Vec::new(),
            clients: vec![(client.clone(), traffic)],
            clients_total: 1,
            directories: Vec::new(),
        }
    };
    let (fast, slow) = (report(10_000, 98, 100), report(20_000, 4, 50_000));
    let sum = ClusterActivity::sum_reports([(blocks(0), &fast), (blocks(1), &slow)]);
    assert_eq!((sum.traffic.read_bytes, sum.clients_total), (900, 1));
    assert_eq!(sum.clients, [(client.clone(), sum.traffic)]);
    assert_eq!(sum.of_process(blocks(1)).read_bytes, 300);
    let latency = sum.queries;
    assert_eq!(latency.count, 600);
    assert!(
        latency.p95_us < 130 && latency.p99_us >= 50_000,
        "{latency:?}"
    );

    let mut registry = Registry::new();
    let note = RegistryCommand::NoteActivity(sum.clone());
    registry.command(&note).unwrap();
    assert_eq!(ClusterActivity::read(&registry.store).unwrap(), Some(sum));
    registry.seconds(61, &[]);
    assert_eq!(ClusterActivity::read(&registry.store).unwrap(), None);
}
