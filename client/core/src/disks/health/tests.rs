use super::*;

const DISK: DiskId = DiskId(7);
const SECOND: Duration = Duration::from_secs(1);

/// Returns when probes are due within ten minutes, in tenths of a second. Sixteen reads ask every
/// 100 ms.
fn probes(health: &DiskHealth, began: Instant) -> Vec<u32> {
    let mut probes = Vec::new();
    for tenth in 0..6000 {
        let now = began + Duration::from_millis(100) * tenth;
        for _ in 0..16 {
            match health.status_at(DISK, now) {
                DiskStatus::Trusted => panic!("trusted without an answer, after {tenth}"),
                DiskStatus::Suspected => {}
                DiskStatus::ProbeDue => {
                    probes.push(tenth);
                    // The disk is still slow, and all waiting requests report that.
                    health.record_fault_at(DISK, DiskFault::Slow, now);
                    health.record_fault_at(DISK, DiskFault::Failed, now);
                }
            }
        }
    }
    probes
}

fn failed(health: &DiskHealth, now: Instant) -> Vec<DiskId> {
    health.avoided_at(now).failed
}

fn slow(health: &DiskHealth, now: Instant) -> Vec<DiskId> {
    health.avoided_at(now).slow
}

#[test]
fn one_read_probes_with_backoff_while_others_avoid_the_disk() {
    let health = DiskHealth::default();
    let began = Instant::now();
    assert_eq!(health.status_at(DISK, began), DiskStatus::Trusted);
    health.record_fault_at(DISK, DiskFault::Slow, began);
    let probes = probes(&health, began);
    assert_eq!(probes[..7], [10, 30, 70, 150, 310, 610, 910]);
    assert_eq!(probes.len(), 5 + 18);
}

#[test]
fn answer_ends_suspicion_and_resets_the_backoff() {
    let health = DiskHealth::default();
    let began = Instant::now();
    health.record_fault_at(DISK, DiskFault::Failed, began);
    probes(&health, began);
    health.mark_healthy(DISK);
    let later = began + 700 * SECOND;
    assert_eq!(health.status_at(DISK, later), DiskStatus::Trusted);
    health.record_fault_at(DISK, DiskFault::Slow, later);
    let due = later + PAUSE_MIN;
    assert_eq!(health.status_at(DISK, due), DiskStatus::ProbeDue);
}

#[test]
fn suspicion_does_not_expire_with_time() {
    let health = DiskHealth::default();
    let began = Instant::now();
    health.record_fault_at(DISK, DiskFault::Slow, began);
    let later = began + 3600 * SECOND;
    assert_eq!(slow(&health, later), [DISK]);
    assert_eq!(
        health.status_at(DISK, later),
        DiskStatus::Suspected,
        "a write was told to probe"
    );
    let later = later + 3600 * SECOND;
    assert_eq!(health.status_at(DISK, later), DiskStatus::ProbeDue);
}

#[test]
fn writes_avoid_and_probe_disks_that_reads_suspect() {
    let health = DiskHealth::default();
    let began = Instant::now();
    health.record_fault_at(DISK, DiskFault::Slow, began);
    assert_eq!(slow(&health, began), [DISK]);
    assert_eq!(failed(&health, began), []);
    let mut due = Vec::new();
    for tenth in 0..320 {
        let avoided = health.avoided_at(began + SECOND / 10 * tenth);
        assert_eq!(avoided.slow, [DISK], "not avoided after {tenth}");
        due.extend(avoided.probes_due.iter().map(|_| tenth));
    }
    assert_eq!(due, [10, 30, 70, 150, 310]);
    health.mark_healthy_at(DISK, began + 32 * SECOND);
    assert_eq!(
        health.avoided_at(began + 33 * SECOND),
        AvoidedDisks::default()
    );
}

#[test]
fn unreachable_disk_gets_no_blocks_until_the_failure_ages() {
    let health = DiskHealth::default();
    let began = Instant::now();
    health.record_fault_at(DISK, DiskFault::Failed, began);
    assert_eq!(failed(&health, began), [DISK]);
    let later = began + FAILED_MIN;
    assert_eq!(
        (failed(&health, later), slow(&health, later)),
        (vec![], vec![DISK])
    );
    // A failed probe is a recent failure.
    health.record_fault_at(DISK, DiskFault::Failed, later);
    assert_eq!(failed(&health, later + FAILED_MIN - SECOND), [DISK]);
    health.mark_healthy_at(DISK, later + SECOND);
    assert_eq!(health.avoided_at(later + SECOND), AvoidedDisks::default());
}

#[test]
fn disk_stays_failed_between_failing_probes() {
    let health = DiskHealth::default();
    let began = Instant::now();
    health.record_fault_at(DISK, DiskFault::Failed, began);
    for second in 0..600 {
        let now = began + SECOND * second;
        let avoided = health.avoided_at(now);
        assert_eq!(avoided.failed, [DISK], "after {second} s");
        if !avoided.probes_due.is_empty() {
            health.record_fault_at(DISK, DiskFault::Failed, now + SECOND);
        }
    }
}

#[test]
fn write_ban_does_not_prevent_reads() {
    let health = DiskHealth::default();
    let began = Instant::now();
    health.record_fault_at(DISK, DiskFault::WriteRefused, began);
    assert_eq!(health.status_at(DISK, began), DiskStatus::Trusted);
    assert_eq!(failed(&health, began + BAN_MIN - SECOND), [DISK]);
    assert_eq!(health.avoided_at(began + BAN_MIN), AvoidedDisks::default());
}

#[test]
fn answering_probes_does_not_make_up_for_slow_writes() {
    let health = DiskHealth::default();
    let began = Instant::now();
    health.record_fault_at(DISK, DiskFault::WriteSlow, began);
    assert_eq!(health.status_at(DISK, began), DiskStatus::Suspected);
    health.mark_healthy_at(DISK, began + SECOND);
    assert_eq!(health.status_at(DISK, began + SECOND), DiskStatus::Trusted);
    assert_eq!(slow(&health, began + BAN_MIN - SECOND), [DISK]);
    assert_eq!(slow(&health, began + BAN_MIN), []);
}

#[test]
fn a_disk_that_fails_again_soon_is_banned_for_longer() {
    let health = DiskHealth::default();
    let mut now = Instant::now();
    let mut lengths = Vec::new();
    for _ in 0..7 {
        let began = now;
        for _ in 0..14 {
            health.record_fault_at(DISK, DiskFault::WriteRefused, now);
        }
        while failed(&health, now) == [DISK] {
            now += SECOND;
        }
        lengths.push((now - began).as_secs());
    }
    assert_eq!(lengths, [10, 20, 40, 80, 160, 300, 300]);
    now += BAN_MAX;
    health.record_fault_at(DISK, DiskFault::WriteRefused, now);
    assert_eq!(failed(&health, now + BAN_MIN), [], "long ago");
}

#[test]
fn a_refusal_weighs_more_than_slowness() {
    let health = DiskHealth::default();
    let began = Instant::now();
    health.record_fault_at(DISK, DiskFault::WriteSlow, began);
    health.record_fault_at(DISK, DiskFault::WriteRefused, began);
    health.record_fault_at(DISK, DiskFault::WriteSlow, began);
    assert_eq!(
        (failed(&health, began), slow(&health, began)),
        (vec![DISK], vec![])
    );
}

#[test]
fn memory_is_bounded_and_old_suspicions_make_room() {
    let health = DiskHealth::default();
    let began = Instant::now();
    for n in 0..2 * REMEMBERED_MAX as u64 {
        health.record_fault_at(DiskId(n), DiskFault::Slow, began);
    }
    assert_eq!(health.0.lock().len(), REMEMBERED_MAX);
    let later = began + PAUSE_MIN + UNUSED;
    health.record_fault_at(DiskId(u64::MAX), DiskFault::Failed, later);
    assert_eq!(failed(&health, later), [DiskId(u64::MAX)]);
    assert_eq!(health.0.lock().len(), 1);
}
