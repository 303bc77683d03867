//! Settings and background work.

use eggs_proto::Time;
use eggs_proto::settings::*;
use eggs_proto::work::*;
use expect_test::expect;

use crate::values::DIR;
use crate::{bytes_of, hex};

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

pub fn all_settings() -> ClusterSettings {
    let setting = WorkSetting {
        paused_until: Time(3),
        bytes_per_second: Some(4),
    };
    ClusterSettings {
        work: [(WORK.kind, setting)].into(),
        limits: [("x".into(), RATES)].into(),
        audited: [DIR].into(),
    }
}

#[test]
fn changes_of_settings() {
    pin!(
        WorkKind[Repair, Balance, Scrub, Collect],
        WorkKind::ALL,
        expect![[r#"
            Repair 00
            Balance 01
            Scrub 02
            Collect 03
        "#]]
    );
    pin!(
        SettingChange[Pause, Throttle, Limit, Watch, Unwatch],
        [
            SettingChange::Pause { kind: WORK.kind, ms: 3 },
            SettingChange::Throttle { kind: WORK.kind, bytes_per_second: Some(3) },
            SettingChange::Limit { identity: "x".into(), limits: RATES },
            SettingChange::Watch(DIR),
            SettingChange::Unwatch(DIR),
        ],
        expect![[r#"
            Pause 000203
            Throttle 01020103
            Limit 02017801010102
            Watch 038184808080808004
            Unwatch 048184808080808004
        "#]]
    );
}
