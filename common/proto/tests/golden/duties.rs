//! Messages about schedules and continuous mirrors.

use eggs_proto::InodeId;
use eggs_proto::registry::{DutyKind, DutyProgress, DutyStatus, ReportSnapshotDuty, SnapshotDuty};
use expect_test::expect;

use crate::{bytes_of, hex};

fn duty() -> SnapshotDuty {
    SnapshotDuty {
        tree: InodeId::ROOT,
        kind: DutyKind::Mirror { target: "x".into() },
    }
}

pub fn report() -> ReportSnapshotDuty {
    ReportSnapshotDuty {
        duty: duty(),
        progress: Some(DutyProgress {
            path: "/a".into(),
            allowed_lag_ms: 2,
            lag_ms: Some(3),
            verified: None,
        }),
    }
}

pub fn status() -> DutyStatus {
    DutyStatus {
        duty: duty(),
        path: "/a".into(),
        allowed_lag_ms: 2,
        lag_ms: 3,
        silent_ms: 4,
        verified: None,
    }
}

#[test]
fn duty_kinds_are_pinned() {
    pin!(
        DutyKind[Schedule, Mirror],
        [DutyKind::Schedule, duty().kind],
        expect![[r#"
            Schedule 00
            Mirror 010178
        "#]]
    );
}
