//! Messages about schedules and continuous mirrors.

use eggs_proto::InodeId;
use eggs_proto::registry::{
    ReportScheduledJob, ScheduledJob, ScheduledJobKind, ScheduledJobProgress, ScheduledJobStatus,
};
use expect_test::expect;

use crate::{bytes_of, hex};

fn job() -> ScheduledJob {
    ScheduledJob {
        tree: InodeId::ROOT,
        kind: ScheduledJobKind::Mirror { target: "x".into() },
    }
}

pub fn report() -> ReportScheduledJob {
    ReportScheduledJob {
        job: job(),
        progress: Some(ScheduledJobProgress {
            path: "/a".into(),
            allowed_lag_ms: 2,
            lag_ms: Some(3),
            verified: None,
        }),
    }
}

pub fn status() -> ScheduledJobStatus {
    ScheduledJobStatus {
        job: job(),
        path: "/a".into(),
        allowed_lag_ms: 2,
        lag_ms: 3,
        silent_ms: 4,
        verified: None,
    }
}

#[test]
fn job_kinds_are_pinned() {
    pin!(
        ScheduledJobKind[Schedule, Mirror],
        [ScheduledJobKind::Schedule, job().kind],
        expect![[r#"
            Schedule 00
            Mirror 010178
        "#]]
    );
}
