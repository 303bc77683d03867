//! Scheduled jobs: schedules and continuous mirrors, which have to deliver snapshots regularly.
//!
//! The sender reports an age, never a date. The registry adds its own observed time, so the lag
//! grows after the sender has died, and no wrong clock changes it (ADR 69).

use serde::{Deserialize, Serialize};

use super::TypedRequest;
use crate::{InodeId, Time};

/// Most mirrors that the registry watches.
pub const MIRROR_JOBS_MAX: usize = 256;
/// Most schedules that the registry watches.
pub const SCHEDULE_JOBS_MAX: usize = 1024;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ScheduledJob {
    /// The directory with the snapshots.
    pub tree: InodeId,
    /// What has to happen regularly.
    pub kind: ScheduledJobKind,
}

/// What a scheduled job has to do with snapshots.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ScheduledJobKind {
    Schedule,
    /// `eggscli mirror` sends them.
    Mirror {
        /// Names the target for people. All users can read it, so it must not contain a secret.
        target: String,
    },
}

/// How far a scheduled job has got.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledJobProgress {
    /// The path of the directory, for people.
    pub path: String,
    /// Health complains about a longer lag.
    pub allowed_lag_ms: u64,
    /// The age of the newest snapshot that the scheduled job has delivered. With `None`, the lag
    /// goes on counting from the last report. For a new scheduled job, it then starts at zero.
    pub lag_ms: Option<u64>,
    /// The date at which the target of a mirror last passed a verification.
    pub verified: Option<Time>,
}

/// Sets, refreshes or retires a scheduled job. A repeat succeeds. The registry cuts the path with
/// [`to_label`](crate::activity::to_label).
///
/// Refused with `Invalid` if the target is no such label, or if there are too many scheduled jobs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportScheduledJob {
    pub job: ScheduledJob,
    /// `None` retires the scheduled job.
    pub progress: Option<ScheduledJobProgress>,
}

impl TypedRequest for ReportScheduledJob {
    type Reply = ();
}

/// Lists all scheduled jobs in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListScheduledJobs;

impl TypedRequest for ListScheduledJobs {
    type Reply = Vec<ScheduledJobStatus>;
}

/// A scheduled job as the registry sees it now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledJobStatus {
    pub job: ScheduledJob,
    /// The path of the directory at the last report.
    pub path: String,
    /// Health complains about a longer lag.
    pub allowed_lag_ms: u64,
    /// The age of the newest snapshot that the scheduled job has delivered, or else that of the
    /// scheduled job.
    pub lag_ms: u64,
    /// The time since the last report.
    pub silent_ms: u64,
    /// The date at which the target of a mirror last passed a verification.
    pub verified: Option<Time>,
}

impl ScheduledJobStatus {
    /// Returns true if the lag is longer than allowed.
    pub const fn is_late(&self) -> bool {
        self.lag_ms > self.allowed_lag_ms
    }
}
