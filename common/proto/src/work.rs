//! The background work of the garbage collectors, and its progress.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A kind of background work. The position of a variant is its number: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkKind {
    /// Rebuilds the blocks of lost and drained disks, and damaged blocks that readers report.
    Repair,
    /// Moves blocks from full disks to emptier ones, and old files to HDD.
    Balance,
    Scrub,
    /// Removes expired versions and erases their blocks.
    Collect,
    /// Stores old files as the policies of their directories say, on request.
    Convert,
}

impl WorkKind {
    /// All kinds, in the order of their numbers.
    pub const ALL: [Self; 5] = [
        Self::Repair,
        Self::Balance,
        Self::Scrub,
        Self::Collect,
        Self::Convert,
    ];

    /// The name in commands, metrics and JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Repair => "repair",
            Self::Balance => "balance",
            Self::Scrub => "scrub",
            Self::Collect => "collect",
            Self::Convert => "convert",
        }
    }

    /// Returns true if the work reads or writes blocks, so that a limit of bytes slows it down.
    pub const fn has_rate(self) -> bool {
        !matches!(self, Self::Collect)
    }
}

impl fmt::Display for WorkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for WorkKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|kind| kind.name() == text);
        found.ok_or("give repair, balance, scrub, collect or convert")
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkProgress {
    /// Bytes read, written or erased per second, over the last ten seconds.
    pub bytes_per_second: u64,
    /// What remains: files for repair, blocks for collection, bytes for the others.
    pub left: u64,
    /// Estimate from the last ten minutes; `None` without progress.
    pub seconds_left: Option<u64>,
}

/// One kind of work in the whole cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkStatus {
    pub kind: WorkKind,
    /// Milliseconds until its pause ends; 0 if it may run.
    pub paused_ms: u64,
    /// The operator's limit for each collector, in bytes per second.
    pub limit: Option<u64>,
    /// Number of collectors that reported in the last ten seconds.
    pub collectors: u32,
    /// Their sum, and the time of the slowest one.
    pub progress: WorkProgress,
}
