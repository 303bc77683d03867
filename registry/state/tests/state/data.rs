//! Events about the data reach the health report, and leave it again.

use eggs_proto::damage::{DataEvent, LostDisks, RefusedWrite, ShardDamage};
use eggs_proto::registry::{ProcessReport, ReportSchemes, SchemeInUse, SetDiskState};
use eggs_proto::settings::SettingChange;
use eggs_proto::work::WorkKind;
use eggs_proto::{
    DiskState, ExtentPolicy, ExtentRow, InodeId, InodeKind, InvalidArgument, Policy, Refusal,
    Scheme, ShardId, StorageClass,
};
use eggs_registry_state::{
    RegistryCommand, Remedy, check_health, is_news, observed_time, read_settings,
};

use crate::support::{Registry, blocks, hdd, shard_node};

const NONE: [&str; 0] = [];

fn note(registry: &mut Registry, event: DataEvent) {
    registry.command(&RegistryCommand::from(event)).unwrap();
}

fn uses(registry: &mut Registry, scheme: Scheme) {
    let class = StorageClass::Hdd;
    let (node, in_use) = (shard_node(0), vec![SchemeInUse { class, scheme }]);
    let command = RegistryCommand::from(ReportSchemes { node, in_use });
    registry.command(&command).unwrap();
}

fn file(shard: u8) -> InodeId {
    InodeId::new(InodeKind::File, ShardId(shard), 1)
}

fn counted(shard: u8, unreadable: u32, endangered: u32) -> DataEvent {
    let damage = ShardDamage {
        unreadable,
        endangered,
        examples: Vec::from_iter((unreadable + endangered > 0).then(|| file(shard))),
        ..ShardDamage::default()
    };
    DataEvent::Counted(vec![(ShardId(shard), damage)])
}

/// Heartbeats of disks of 1 GiB with so many MiB free.
fn with_free(heartbeats: &[ProcessReport], mib: u64) -> Vec<ProcessReport> {
    let mut heartbeats = heartbeats.to_vec();
    for disk in heartbeats
        .iter_mut()
        .flat_map(|heartbeat| &mut heartbeat.disks)
    {
        (disk.capacity_bytes, disk.available_bytes) = (1 << 30, mib << 20);
        disk.used_bytes = 0; // other files fill it, so repair needs little room
    }
    heartbeats
}

#[test]
fn a_count_lasts_through_terms_until_the_next_one_of_its_shard() {
    let (mut registry, heartbeats) = Registry::healthy();
    note(&mut registry, counted(1, 0, 5));
    note(&mut registry, counted(9, 2, 1));
    registry.term += 1;
    registry.seconds(100, &heartbeats);
    assert_eq!(registry.codes(), ["FILES_UNREADABLE", "FILES_ENDANGERED"]);
    let status = registry.view().data.status;
    assert_eq!((status.unreadable, status.endangered), (2, 6));
    assert_eq!(status.examples, [file(9), file(1)]);
    assert!(!is_news(&registry.store, &counted(1, 0, 5)).unwrap());
    assert!(!is_news(&registry.store, &counted(2, 0, 0)).unwrap());
    assert!(is_news(&registry.store, &counted(9, 0, 0)).unwrap());
    note(&mut registry, counted(9, 0, 0));
    assert_eq!(registry.codes(), ["FILES_ENDANGERED"]);
    note(&mut registry, counted(1, 0, 0));
    assert_eq!(registry.codes(), NONE);

    let examples = vec![file(1); 4];
    let damage = ShardDamage {
        examples,
        ..ShardDamage::default()
    };
    let too_long = RegistryCommand::from(DataEvent::Counted(vec![(ShardId(1), damage)]));
    assert_eq!(
        registry.refusal(&too_long),
        Refusal::Invalid(InvalidArgument::List)
    );
}

#[test]
fn giving_up_a_silent_disk_does_not_end_the_alarm_before_its_files_are_counted() {
    let (mut registry, mut heartbeats) = Registry::healthy();
    let gone = heartbeats
        .iter_mut()
        .find(|heartbeat| heartbeat.node == blocks(3));
    gone.unwrap().disks.remove(0);
    registry.seconds(20, &heartbeats);
    let (disk_id, state) = (hdd(3), DiskState::Decommissioned);
    let give_up = RegistryCommand::from(SetDiskState { disk_id, state });
    registry.command(&give_up).unwrap();
    let safe = ShardDamage {
        lost_disks: LostDisks::from_map(&registry.view().map),
        ..ShardDamage::default()
    };
    for shard in ShardId::all() {
        assert_eq!(registry.codes(), ["FILES_ENDANGERED"]);
        let event = DataEvent::Counted(vec![(shard, safe.clone())]);
        note(&mut registry, event);
    }
    assert_eq!(registry.codes(), NONE);
}

#[test]
fn the_scrub_is_as_old_as_its_oldest_shard() {
    let (mut registry, heartbeats) = Registry::healthy();
    let others = || DataEvent::Scrubbed(ShardId::all().skip(1).collect());
    note(&mut registry, others());
    assert_eq!(registry.view().data.status.scrubbed, None);
    note(&mut registry, DataEvent::Scrubbed(vec![ShardId(0)]));
    let then = registry.view().map.time;
    registry.seconds(5, &heartbeats);
    note(&mut registry, others());
    assert_eq!(registry.view().data.status.scrubbed, Some(then));
}

#[test]
fn a_shard_without_a_scrub_for_two_periods_is_a_finding() {
    let (mut registry, heartbeats) = Registry::healthy();
    let is_behind = |registry: &Registry| registry.view().data.scrub_overdue_ms.is_some();
    note(&mut registry, DataEvent::ScrubPeriod(Some(3_600_000)));
    registry.seconds(7000, &heartbeats);
    assert!(!is_behind(&registry));
    note(
        &mut registry,
        DataEvent::Scrubbed(ShardId::all().skip(1).collect()),
    );
    registry.seconds(300, &heartbeats);
    assert!(registry.codes().iter().any(|code| code == "SCRUB_BEHIND"));
    note(&mut registry, DataEvent::Scrubbed(vec![ShardId(0)]));
    assert!(!is_behind(&registry));
}

#[test]
fn disks_that_placement_passes_over_are_full() {
    let (mut registry, heartbeats) = Registry::healthy();
    registry.seconds(1, &with_free(&heartbeats, 67));
    assert_eq!(registry.codes(), NONE);
    registry.seconds(1, &with_free(&heartbeats, 63));
    assert_eq!(registry.codes(), ["CLUSTER_FULL", "CLUSTER_FULL"]);
}

#[test]
fn a_refused_write_counts_until_room_appears_or_for_a_while() {
    let (mut registry, heartbeats) = Registry::healthy();
    let (scheme, block_bytes) = (Scheme { data: 1, parity: 2 }, 20 << 20);
    uses(&mut registry, scheme);
    let refused = RefusedWrite::NoRoom {
        scheme,
        block_bytes,
    };
    note(&mut registry, DataEvent::Refused(refused));
    registry.seconds(60, &with_free(&heartbeats, 83));
    assert_eq!(registry.codes(), ["WRITES_REFUSED"]);
    registry.seconds(1, &with_free(&heartbeats, 84));
    assert_eq!(registry.codes(), NONE);

    note(&mut registry, DataEvent::Refused(RefusedWrite::DisksFailed));
    registry.seconds(19, &heartbeats);
    assert_eq!(registry.codes(), ["WRITES_REFUSED"]);
    registry.seconds(1, &heartbeats);
    assert_eq!(registry.codes(), NONE);
}

#[test]
fn the_remedy_does_not_set_a_root_policy_that_fits_already() {
    let (mut registry, _) = Registry::healthy();
    let root = |scheme| {
        let extent_bytes_max = 20 << 20;
        let rows = vec![ExtentRow {
            extent_bytes_max,
            scheme,
        }];
        DataEvent::RootPolicies(vec![Policy::Extent(ExtentPolicy { rows })])
    };
    let remedy = |registry: &Registry| check_health(&registry.view()).findings[0].remedy.clone();
    let wide = Scheme::new(14, 4).unwrap();
    uses(&mut registry, wide);
    note(&mut registry, root(wide));
    note(&mut registry, DataEvent::OtherPolicy);
    assert!(
        matches!(remedy(&registry), Remedy::Command(it) if it.starts_with("policy set / extent"))
    );
    note(&mut registry, root(Scheme { data: 4, parity: 2 }));
    assert_eq!(remedy(&registry), Remedy::Command("policy list".into()));
    note(&mut registry, DataEvent::OtherPolicy);
    assert_eq!(registry.codes(), NONE);
}

#[test]
fn step_back_of_the_date_asks_for_a_fix() {
    const DAY_MS: u64 = 86_400_000;
    let (mut registry, heartbeats) = Registry::healthy();
    let step = |registry: &mut Registry, days: u64| {
        registry.clock = days * DAY_MS;
        registry.seconds(1, &heartbeats);
        registry.codes()
    };
    assert_eq!(step(&mut registry, 9), NONE);
    assert_eq!(step(&mut registry, 5), NONE, "the cluster is new");
    registry.seconds(10, &heartbeats);
    assert_eq!(step(&mut registry, 1), ["DATES_IN_FUTURE"]);
    assert_eq!(step(&mut registry, 5), NONE, "the clocks were behind");
    assert_eq!(step(&mut registry, 400), NONE);
    let backup = RegistryCommand::from(SettingChange::NoteBackup);
    registry.command(&backup).unwrap();
    assert_eq!(step(&mut registry, 6), ["DATES_IN_FUTURE"]);
    note(&mut registry, DataEvent::DatesFixed);
    assert_eq!(registry.codes(), NONE);
    assert_eq!(step(&mut registry, 9), ["BACKUP_OLD"]);
}

#[test]
fn a_jump_of_the_date_does_not_change_a_pause() {
    let (mut registry, heartbeats) = Registry::healthy();
    let (kind, ms) = (WorkKind::Collect, 5000);
    let pause = RegistryCommand::from(SettingChange::Pause { kind, ms });
    registry.command(&pause).unwrap();
    for (clock, left_ms) in [(1 << 40, 4000), (1, 3000)] {
        registry.clock = clock;
        registry.seconds(1, &heartbeats);
        let until = read_settings(&registry.store).unwrap().work[&kind].paused_until;
        let now = observed_time(&registry.store).unwrap();
        assert_eq!(until.ms_since(now), left_ms);
    }
}

#[test]
fn an_absent_block_begins_one_review_of_its_disk() {
    let (mut registry, _) = Registry::healthy();
    note(&mut registry, DataEvent::BlockAbsent(hdd(3)));
    assert_eq!(registry.codes(), ["DISK_ROLLED_BACK"]);
    let reviews = registry.view().reviews;
    note(&mut registry, DataEvent::BlockAbsent(hdd(3)));
    assert_eq!(registry.view().reviews, reviews);
}

#[test]
fn a_server_that_does_not_answer_counts_while_collectors_say_so() {
    let (mut registry, heartbeats) = Registry::healthy();
    note(&mut registry, DataEvent::Unreachable(vec![blocks(3)]));
    registry.seconds(19, &heartbeats);
    assert_eq!(registry.codes(), ["SERVER_UNREACHABLE"]);
    registry.seconds(1, &heartbeats);
    assert_eq!(registry.codes(), NONE);
}

#[test]
fn a_cluster_in_use_needs_a_collector() {
    let (mut registry, heartbeats) = Registry::healthy();
    uses(&mut registry, Scheme { data: 1, parity: 2 });
    registry.seconds(120, &heartbeats);
    assert_eq!(registry.codes(), ["GC_DOWN"]);
}

#[test]
fn the_remedy_resumes_a_paused_repair() {
    let (mut registry, _) = Registry::healthy();
    note(&mut registry, counted(1, 0, 5));
    let (kind, ms) = (WorkKind::Repair, 5000);
    let pause = RegistryCommand::from(SettingChange::Pause { kind, ms });
    registry.clock += 60_000; // the date is far ahead of the observed time
    registry.command(&pause).unwrap();
    let remedy = &check_health(&registry.view()).findings[0].remedy;
    assert_eq!(*remedy, Remedy::OperatorCommand("gc resume repair".into()));
}

#[test]
fn a_degraded_write_counts_until_a_collector_has_looked() {
    let (mut registry, heartbeats) = Registry::healthy();
    note(&mut registry, DataEvent::DegradedWrite);
    registry.seconds(19, &heartbeats);
    assert_eq!(registry.codes(), ["FILES_ENDANGERED"]);
    registry.seconds(1, &heartbeats);
    assert_eq!(registry.codes(), NONE);
}
