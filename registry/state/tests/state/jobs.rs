//! Mirrors and schedules: their lag, its limits, and the findings.

use eggs_proto::registry::{
    MIRROR_JOBS_MAX, ReportScheduledJob, ScheduledJob, ScheduledJobKind, ScheduledJobProgress,
};
use eggs_proto::settings::SettingChange;
use eggs_proto::work::WorkKind;
use eggs_proto::{InodeId, InvalidArgument, Refusal};
use eggs_registry_state::{RegistryCommand, Remedy, check_health};

use crate::support::Registry;

const NONE: [&str; 0] = [];

fn mirror(target: impl ToString) -> ScheduledJobKind {
    let target = target.to_string();
    ScheduledJobKind::Mirror { target }
}

fn report(kind: ScheduledJobKind, progress: Option<ScheduledJobProgress>) -> RegistryCommand {
    let tree = InodeId::ROOT;
    let job = ScheduledJob { tree, kind };
    ReportScheduledJob { job, progress }.into()
}

fn lagging(kind: ScheduledJobKind, lag_ms: Option<u64>) -> RegistryCommand {
    let progress = ScheduledJobProgress {
        path: "/da\nta".into(),
        allowed_lag_ms: 10_000,
        lag_ms,
        verified: None,
    };
    report(kind, Some(progress))
}

#[test]
fn lag_of_a_silent_mirror_grows_until_it_reports_or_is_retired() {
    let (mut registry, heartbeats) = Registry::healthy();
    registry.command(&lagging(mirror("b"), Some(4000))).unwrap();
    registry.seconds(6, &heartbeats);
    assert_eq!(registry.codes(), NONE);
    registry.seconds(1, &heartbeats);
    assert_eq!(registry.codes(), ["MIRROR_BEHIND"]);
    let what = &check_health(&registry.view()).findings[0].what;
    assert_eq!(what, "1 mirror is behind, by up to 11 seconds");

    registry.command(&lagging(mirror("b"), None)).unwrap();
    assert_eq!(registry.codes(), ["MIRROR_BEHIND"], "it has only restarted");
    registry.command(&lagging(mirror("b"), Some(0))).unwrap();
    assert_eq!(registry.codes(), NONE);
    registry.seconds(11, &heartbeats);
    registry.command(&report(mirror("other"), None)).unwrap();
    assert_eq!(registry.codes(), ["MIRROR_BEHIND"]);
    registry.command(&report(mirror("b"), None)).unwrap();
    assert_eq!(registry.codes(), NONE);
}

#[test]
fn jump_of_the_date_does_not_change_a_lag() {
    let (mut registry, heartbeats) = Registry::healthy();
    registry.command(&lagging(mirror("b"), None)).unwrap();
    for clock in [900_000_000_000, 5] {
        registry.clock = clock;
        registry.seconds(1, &heartbeats);
    }
    assert_eq!(registry.view().jobs[0].lag_ms, 2000);
}

#[test]
fn overdue_schedule_names_a_pause_of_collection() {
    let (mut registry, _) = Registry::healthy();
    let late = lagging(ScheduledJobKind::Schedule, Some(u64::MAX));
    registry.command(&late).unwrap();
    assert_eq!(registry.codes(), ["SNAPSHOT_OVERDUE"]);
    let (kind, ms) = (WorkKind::Collect, 5000);
    let pause = SettingChange::Pause { kind, ms };
    registry.command(&pause.into()).unwrap();
    let remedy = &check_health(&registry.view()).findings[0].remedy;
    assert_eq!(*remedy, Remedy::OperatorCommand("gc resume collect".into()));
}

#[test]
fn jobs_are_limited_in_size_and_number() {
    let mut registry = Registry::new();
    for target in ["x".repeat(257), "a\u{1b}b".into()] {
        let refusal = registry.refusal(&lagging(mirror(target), None));
        assert_eq!(refusal, Refusal::Invalid(InvalidArgument::Range));
    }
    for target in 0..MIRROR_JOBS_MAX {
        registry.command(&lagging(mirror(target), None)).unwrap();
    }
    let refusal = registry.refusal(&lagging(mirror("more"), None));
    assert_eq!(refusal, Refusal::Invalid(InvalidArgument::List));
    for kind in [mirror(0), ScheduledJobKind::Schedule] {
        registry.command(&lagging(kind, Some(1))).unwrap();
    }
}
