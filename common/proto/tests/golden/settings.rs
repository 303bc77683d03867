//! Settings and background work.

use eggs_proto::Time;
use eggs_proto::conversion::*;
use eggs_proto::retention::*;
use eggs_proto::settings::*;
use eggs_proto::work::*;
use expect_test::expect;

use crate::values::{DIR, FILE};
use crate::{bytes_of, golden_file, hex};

pub const RATES: RateLimits = RateLimits {
    requests: Some(1),
    bytes: Some(2),
};
pub const WORK: WorkStatus = WorkStatus {
    kind: WorkKind::Scrub,
    paused_ms: 3,
    limit: Some(4),
    collectors: 5,
    progress: WorkProgress {
        bytes_per_second: 6,
        left: 7,
        seconds_left: Some(8),
    },
};

const SCOPE: ConversionScope = ConversionScope {
    dir: DIR,
    file: Some(FILE),
};

pub fn all_settings() -> ClusterSettings {
    let setting = WorkSetting {
        paused_until: Time(3),
        bytes_per_second: Some(4),
    };
    let conversion = ConversionRequest {
        path: "/".into(),
        requested: Time(5),
        parts_left: [ConversionPart(6)].into(),
    };
    let notice = Some(UnlockNotice {
        date: Time(9),
        observed_ms: 10,
    });
    ClusterSettings {
        retention_locks: RetentionLocks([(DIR, RetentionLock { keep_ms: 8, notice })].into()),
        conversions: [(SCOPE, conversion)].into(),
        work: [(WORK.kind, setting)].into(),
        limits: [("x".into(), RATES)].into(),
        audited: [(DIR, AuditScope::Reads)].into(),
        last_backup: Some(Time(7)),
    }
}

#[test]
fn setting_changes_are_pinned() {
    pin!(
        WorkKind[Repair, Balance, Scrub, Collect, Convert],
        WorkKind::ALL,
        expect![[r#"
            Repair 00
            Balance 01
            Scrub 02
            Collect 03
            Convert 04
        "#]]
    );
    pin!(
        SettingChange[Pause, Throttle, Limit, Watch, Unwatch, Convert, CancelConversion, Converted, NoteBackup, LockRetention, UnlockRetention],
        [
            SettingChange::Pause { kind: WORK.kind, ms: 3 },
            SettingChange::Throttle { kind: WORK.kind, bytes_per_second: Some(3) },
            SettingChange::Limit { identity: "x".into(), limits: RATES },
            SettingChange::Watch(DIR, AuditScope::Reads),
            SettingChange::Unwatch(DIR),
            SettingChange::Convert { scope: SCOPE, path: "/".into() },
            SettingChange::CancelConversion(SCOPE),
            SettingChange::Converted { scope: SCOPE, requested: Time(3), parts: [ConversionPart(4)].into() },
            SettingChange::NoteBackup,
            SettingChange::LockRetention { dir: DIR, keep_ms: 3 },
            SettingChange::UnlockRetention(DIR),
        ],
        golden_file("SettingChange")
    );
}
