//! Duties: schedules and continuous mirrors, which have to deliver snapshots regularly.
//!
//! The sender reports an age, never a date. The registry adds its own observed time, so the lag
//! grows after the sender has died, and no wrong clock changes it (ADR 69).

use serde::{Deserialize, Serialize};

use crate::{InodeId, Time};

/// Most mirrors that the registry watches.
pub const MIRROR_DUTIES_MAX: usize = 256;
/// Most schedules that the registry watches.
pub const SCHEDULE_DUTIES_MAX: usize = 1024;

/// Identifies a duty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SnapshotDuty {
    /// The directory with the snapshots.
    pub tree: InodeId,
    /// What has to happen regularly.
    pub kind: DutyKind,
}

/// What a duty has to do with snapshots.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DutyKind {
    /// A collector takes them.
    Schedule,
    /// `eggscli mirror` sends them.
    Mirror {
        /// Names the target for people. All users can read it, so it must not contain a secret.
        target: String,
    },
}

/// How far a duty has got.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DutyProgress {
    /// The path of the directory, for people.
    pub path: String,
    /// Health complains about a longer lag.
    pub allowed_lag_ms: u64,
    /// The age of the newest snapshot that the duty has delivered. With `None`, the lag goes on
    /// counting from the last report. For a new duty, it then starts at zero.
    pub lag_ms: Option<u64>,
    /// The date at which the target of a mirror last passed a verification.
    pub verified: Option<Time>,
}

/// Sets, refreshes or retires a duty. A repeat succeeds. The registry cuts the path with
/// [`to_label`](crate::activity::to_label).
///
/// Refused with `Invalid` if the target is no such label, or if there are too many duties.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportSnapshotDuty {
    /// The duty.
    pub duty: SnapshotDuty,
    /// `None` retires the duty.
    pub progress: Option<DutyProgress>,
}

/// Lists all duties in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListSnapshotDuties;

/// A duty as the registry sees it now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DutyStatus {
    /// The duty.
    pub duty: SnapshotDuty,
    /// The path of the directory at the last report.
    pub path: String,
    /// Health complains about a longer lag.
    pub allowed_lag_ms: u64,
    /// The age of the newest snapshot that the duty has delivered, or else that of the duty.
    pub lag_ms: u64,
    /// The time since the last report.
    pub silent_ms: u64,
    /// The date at which the target of a mirror last passed a verification.
    pub verified: Option<Time>,
}

impl DutyStatus {
    /// Returns true if the lag is longer than allowed.
    pub const fn is_late(&self) -> bool {
        self.lag_ms > self.allowed_lag_ms
    }
}
