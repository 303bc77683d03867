use super::*;

const SERVICE: BlockServiceId = BlockServiceId(7);
const SECOND: Duration = Duration::from_secs(1);

/// Returns when probes are due within ten minutes, in tenths of a second. Sixteen reads ask every
/// 100 ms.
fn probes(health: &ServiceHealth, began: Instant) -> Vec<u32> {
    let mut probes = Vec::new();
    for tenth in 0..6000 {
        let now = began + Duration::from_millis(100) * tenth;
        for _ in 0..16 {
            match health.status_at(SERVICE, now) {
                ServiceStatus::Trusted => panic!("trusted without an answer, after {tenth}"),
                ServiceStatus::Suspected => {}
                ServiceStatus::ProbeDue => {
                    probes.push(tenth);
                    // The service is still slow, and all waiting requests report that.
                    health.record_fault_at(SERVICE, ServiceFault::Slow, now);
                    health.record_fault_at(SERVICE, ServiceFault::Failed, now);
                }
            }
        }
    }
    probes
}

fn failed(health: &ServiceHealth, now: Instant) -> Vec<BlockServiceId> {
    health.avoided_at(now).failed
}

fn slow(health: &ServiceHealth, now: Instant) -> Vec<BlockServiceId> {
    health.avoided_at(now).slow
}

#[test]
fn one_read_probes_with_backoff_while_others_avoid_the_service() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    assert_eq!(health.status_at(SERVICE, began), ServiceStatus::Trusted);
    health.record_fault_at(SERVICE, ServiceFault::Slow, began);
    let probes = probes(&health, began);
    assert_eq!(probes[..7], [10, 30, 70, 150, 310, 610, 910]);
    assert_eq!(probes.len(), 5 + 18);
}

#[test]
fn answer_ends_suspicion_and_resets_the_backoff() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    health.record_fault_at(SERVICE, ServiceFault::Failed, began);
    probes(&health, began);
    health.mark_healthy(SERVICE);
    let later = began + 700 * SECOND;
    assert_eq!(health.status_at(SERVICE, later), ServiceStatus::Trusted);
    health.record_fault_at(SERVICE, ServiceFault::Slow, later);
    let due = later + PAUSE_MIN;
    assert_eq!(health.status_at(SERVICE, due), ServiceStatus::ProbeDue);
}

#[test]
fn suspicion_does_not_expire_with_time() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    health.record_fault_at(SERVICE, ServiceFault::Slow, began);
    let later = began + 3600 * SECOND;
    assert_eq!(slow(&health, later), [SERVICE]);
    assert_eq!(
        health.status_at(SERVICE, later),
        ServiceStatus::Suspected,
        "a write was told to probe"
    );
    let later = later + 3600 * SECOND;
    assert_eq!(health.status_at(SERVICE, later), ServiceStatus::ProbeDue);
}

#[test]
fn writes_avoid_and_probe_services_that_reads_suspect() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    health.record_fault_at(SERVICE, ServiceFault::Slow, began);
    assert_eq!(slow(&health, began), [SERVICE]);
    assert_eq!(failed(&health, began), []);
    let mut due = Vec::new();
    for tenth in 0..320 {
        let avoided = health.avoided_at(began + SECOND / 10 * tenth);
        assert_eq!(avoided.slow, [SERVICE], "not avoided after {tenth}");
        due.extend(avoided.probes_due.iter().map(|_| tenth));
    }
    assert_eq!(due, [10, 30, 70, 150, 310]);
    health.mark_healthy_at(SERVICE, began + 32 * SECOND);
    assert_eq!(
        health.avoided_at(began + 33 * SECOND),
        AvoidedServices::default()
    );
}

#[test]
fn unreachable_service_gets_no_blocks_until_the_failure_ages() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    health.record_fault_at(SERVICE, ServiceFault::Failed, began);
    assert_eq!(failed(&health, began), [SERVICE]);
    let later = began + FAILED_MIN;
    assert_eq!(
        (failed(&health, later), slow(&health, later)),
        (vec![], vec![SERVICE])
    );
    // A failed probe is a recent failure.
    health.record_fault_at(SERVICE, ServiceFault::Failed, later);
    assert_eq!(failed(&health, later + FAILED_MIN - SECOND), [SERVICE]);
    health.mark_healthy_at(SERVICE, later + SECOND);
    assert_eq!(
        health.avoided_at(later + SECOND),
        AvoidedServices::default()
    );
}

#[test]
fn service_stays_failed_between_failing_probes() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    health.record_fault_at(SERVICE, ServiceFault::Failed, began);
    for second in 0..600 {
        let now = began + SECOND * second;
        let avoided = health.avoided_at(now);
        assert_eq!(avoided.failed, [SERVICE], "after {second} s");
        if !avoided.probes_due.is_empty() {
            health.record_fault_at(SERVICE, ServiceFault::Failed, now + SECOND);
        }
    }
}

#[test]
fn write_ban_does_not_prevent_reads() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    health.record_fault_at(SERVICE, ServiceFault::WriteRefused, began);
    assert_eq!(health.status_at(SERVICE, began), ServiceStatus::Trusted);
    assert_eq!(failed(&health, began + BAN_MIN - SECOND), [SERVICE]);
    assert_eq!(
        health.avoided_at(began + BAN_MIN),
        AvoidedServices::default()
    );
}

#[test]
fn answering_probes_does_not_make_up_for_slow_writes() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    health.record_fault_at(SERVICE, ServiceFault::WriteSlow, began);
    assert_eq!(health.status_at(SERVICE, began), ServiceStatus::Suspected);
    health.mark_healthy_at(SERVICE, began + SECOND);
    assert_eq!(
        health.status_at(SERVICE, began + SECOND),
        ServiceStatus::Trusted
    );
    assert_eq!(slow(&health, began + BAN_MIN - SECOND), [SERVICE]);
    assert_eq!(slow(&health, began + BAN_MIN), []);
}

#[test]
fn a_service_that_fails_again_soon_is_banned_for_longer() {
    let health = ServiceHealth::default();
    let mut now = Instant::now();
    let mut lengths = Vec::new();
    for _ in 0..7 {
        let began = now;
        for _ in 0..14 {
            health.record_fault_at(SERVICE, ServiceFault::WriteRefused, now);
        }
        while failed(&health, now) == [SERVICE] {
            now += SECOND;
        }
        lengths.push((now - began).as_secs());
    }
    assert_eq!(lengths, [10, 20, 40, 80, 160, 300, 300]);
    now += BAN_MAX;
    health.record_fault_at(SERVICE, ServiceFault::WriteRefused, now);
    assert_eq!(failed(&health, now + BAN_MIN), [], "long ago");
}

#[test]
fn a_refusal_weighs_more_than_slowness() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    health.record_fault_at(SERVICE, ServiceFault::WriteSlow, began);
    health.record_fault_at(SERVICE, ServiceFault::WriteRefused, began);
    health.record_fault_at(SERVICE, ServiceFault::WriteSlow, began);
    assert_eq!(
        (failed(&health, began), slow(&health, began)),
        (vec![SERVICE], vec![])
    );
}

#[test]
fn memory_is_bounded_and_old_suspicions_make_room() {
    let health = ServiceHealth::default();
    let began = Instant::now();
    for n in 0..2 * REMEMBERED_MAX as u64 {
        health.record_fault_at(BlockServiceId(n), ServiceFault::Slow, began);
    }
    assert_eq!(health.0.lock().len(), REMEMBERED_MAX);
    let later = began + PAUSE_MIN + UNUSED;
    health.record_fault_at(BlockServiceId(u64::MAX), ServiceFault::Failed, later);
    assert_eq!(failed(&health, later), [BlockServiceId(u64::MAX)]);
    assert_eq!(health.0.lock().len(), 1);
}
