//! One location at a time has a name, and disks that moved or are behind get a review.

use eggs_proto::location::{
    ClaimVerdicts, DiskClaim, DiskMark, LocationClaim, LocationId, LocationVerdict, ReviewProgress,
};
use eggs_proto::registry::ProcessReport;
use eggs_proto::{FailureDomainId, ShardId};
use eggs_registry_state::{ClaimNews, RegistryCommand, compare_claim};

use crate::support::{Registry, blocks, blocks_registration, hdd};

/// The claim of `blocksN` in a directory, with the hard disk of `blocks1` in the same.
fn claim(index: u32, location: u64) -> LocationClaim {
    LocationClaim {
        node: blocks(index),
        location: LocationId(location),
        address: blocks_registration(index).address,
        has_bound_address: false,
        disks: vec![DiskClaim {
            disk_id: hdd(1),
            key: eggs_proto::DiskKey::new([hdd(1).0 as u8; 32]),
            location: LocationId(location),
            mark: DiskMark::default(),
            was_refused: false,
        }],
    }
}

/// The verdict on the disk, or on the process if that is not granted.
fn ask(registry: &mut Registry, claim: &LocationClaim) -> &'static str {
    let reply = registry.command(&RegistryCommand::from(claim.clone()));
    let verdicts = ClaimVerdicts::try_from(reply.unwrap()).unwrap();
    match verdicts.disks.first().unwrap_or(&verdicts.process) {
        LocationVerdict::Granted => "granted",
        LocationVerdict::Waits => "waits",
        LocationVerdict::Copy(_) => "copy",
    }
}

/// A healthy cluster in which `blocks1` is at location 1. Returns all heartbeats, and those of
/// the other processes.
fn cluster() -> (Registry, Vec<ProcessReport>, Vec<ProcessReport>) {
    let (mut registry, heartbeats) = Registry::healthy();
    assert_eq!(ask(&mut registry, &claim(1, 1)), "granted");
    registry.seconds(20, &heartbeats);
    let mut others = heartbeats.clone();
    others.retain(|heartbeat| heartbeat.node != blocks(1));
    (registry, heartbeats, others)
}

#[test]
fn a_restart_is_granted_at_once() {
    let (mut registry, ..) = cluster();
    assert_eq!(
        compare_claim(&registry.store, &claim(1, 1)).unwrap(),
        ClaimNews::Nothing
    );
    let mut new_address = claim(1, 1);
    new_address.address = "127.0.0.9:1".into();
    assert_eq!(ask(&mut registry, &new_address), "granted");
    let mut rebooted = claim(1, 2);
    rebooted.has_bound_address = true;
    assert_eq!(
        compare_claim(&registry.store, &rebooted).unwrap(),
        ClaimNews::Other
    );
    assert_eq!(ask(&mut registry, &rebooted), "granted");
    assert_eq!(registry.codes(), [""; 0]);
}

#[test]
fn a_copy_of_a_process_or_disk_is_refused_until_the_original_is_silent() {
    for index in [1, 2] {
        let (mut registry, heartbeats, others) = cluster();
        let mut copy = claim(index, 2);
        (copy.address, copy.has_bound_address) = ("127.0.0.9:1".into(), true);
        assert_eq!(ask(&mut registry, &copy), "waits");
        registry.seconds(4, &heartbeats);
        assert_eq!(ask(&mut registry, &copy), "copy");
        assert_eq!(registry.codes(), ["COPY_REFUSED"]);
        assert_eq!(ask(&mut registry, &claim(1, 1)), "granted");
        registry.seconds(5, &heartbeats);
        let next_start = ask(&mut registry, &copy);
        assert_eq!(next_start, "waits", "the original may have ended just now");
        registry.seconds(31, &heartbeats);
        assert_eq!(registry.codes(), [""; 0]);
        for _ in 0..9 {
            assert_eq!(ask(&mut registry, &copy), "waits");
            registry.seconds(1, &others);
        }
        assert_eq!(ask(&mut registry, &copy), "granted");
        assert_eq!(
            ask(&mut registry, &claim(1, 1)),
            "waits",
            "the original returns"
        );
    }
}

#[test]
fn a_late_heartbeat_does_not_make_a_successor_a_copy() {
    let (mut registry, heartbeats, others) = cluster();
    assert_eq!(ask(&mut registry, &claim(1, 2)), "waits");
    registry.seconds(2, &heartbeats);
    for _ in 0..8 {
        registry.seconds(1, &others);
        assert_eq!(ask(&mut registry, &claim(1, 2)), "waits");
    }
}

#[test]
fn a_refused_disk_never_takes_over() {
    let (mut registry, _, others) = cluster();
    registry.seconds(20, &others);
    let mut copy = claim(2, 2);
    copy.disks[0].was_refused = true;
    assert_eq!(ask(&mut registry, &copy), "waits");
}

#[test]
fn only_a_mark_without_the_last_number_begins_a_review() {
    let (mut registry, ..) = cluster();
    let mut codes_after = |confirmed, next| {
        let mut claim = claim(1, 1);
        claim.disks[0].mark = DiskMark { confirmed, next };
        assert_eq!(ask(&mut registry, &claim), "granted");
        registry.codes()
    };
    for (confirmed, next) in [(0, 5), (0, 5), (5, 7)] {
        assert_eq!(codes_after(confirmed, next), [""; 0]);
    }
    assert_eq!(codes_after(5, 6), ["DISK_ROLLED_BACK"], "another branch");
}

#[test]
fn a_moved_disk_degrades_health_until_all_shards_are_reviewed_after_its_last_move() {
    let (mut registry, ..) = cluster();
    let move_to = |registry: &mut Registry, domain| {
        let mut registration = blocks_registration(1);
        registration.disks[0].domain = FailureDomainId(domain);
        registry.register(registration);
        registry.view().reviews[0].began
    };
    let codes_after = |registry: &mut Registry, began, shards: std::ops::RangeInclusive<u8>| {
        let progress = ReviewProgress {
            disk_id: hdd(1),
            began,
            shards: shards.map(ShardId).collect(),
        };
        registry.command(&RegistryCommand::from(progress)).unwrap();
        registry.codes()
    };
    let first = move_to(&mut registry, 2);
    assert_eq!(codes_after(&mut registry, first, 0..=100), ["DISK_MOVED"]);
    let second = move_to(&mut registry, 3);
    assert_eq!(codes_after(&mut registry, first, 0..=255), ["DISK_MOVED"]);
    assert_eq!(codes_after(&mut registry, second, 1..=255), ["DISK_MOVED"]);
    assert_eq!(codes_after(&mut registry, second, 0..=0), [""; 0]);
}

#[test]
fn a_silent_disk_of_a_running_process_is_missing() {
    let (mut registry, mut heartbeats, _) = cluster();
    for heartbeat in &mut heartbeats {
        heartbeat.disks.retain(|report| report.disk_id != hdd(1));
    }
    registry.seconds(9, &heartbeats);
    assert_eq!(registry.codes(), ["DISK_MISSING"]);
}

#[test]
fn a_claim_of_a_disk_without_its_key_is_refused() {
    let (mut registry, ..) = cluster();
    let mut foreign = claim(2, 7);
    foreign.disks[0].key = eggs_proto::DiskKey::new([0xee; 32]);
    assert!(registry.command(&RegistryCommand::from(foreign)).is_err());
}
