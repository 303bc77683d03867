//! One chaos run: load with faults, recovery, final reads, `fsck`, and the verdict.

mod after;
mod expected;
mod latencies;
mod logs;
mod run;
mod survey;
mod worker_pool;

use std::collections::BTreeMap;
use std::path::PathBuf;

use eggs_client::ReadFrom;
use serde::Serialize;

use crate::check::{HistoryOutcome, HistoryVerdict};
pub use latencies::{CallLatencies, LatencyQuantiles};
pub use logs::{LoggedError, copy_logs};
pub use run::run_chaos;
pub use worker_pool::WorkerPool;

/// Parameters of a run.
#[derive(Clone, Debug)]
pub struct ChaosPlan {
    /// Name of a workload.
    pub workload: String,
    /// Name of a nemesis.
    pub nemesis: String,
    /// Seconds of load.
    pub seconds: u64,
    /// Seed for operations and faults. The scheduling of the machine does not depend on it.
    pub seed: u64,
    /// Number of concurrent clients.
    pub workers: u64,
    /// Replicas that answer reads.
    pub read_from: ReadFrom,
    /// Existing directory for the history and the report.
    pub out: PathBuf,
}

/// Result of a run.
#[derive(Clone, Debug, Serialize)]
pub struct ChaosReport {
    /// The overall outcome.
    pub outcome: HistoryOutcome,
    /// Result of the checkers.
    pub verdict: HistoryVerdict,
    /// Problems outside the history: health, `fsck`, unexplained errors in logs.
    pub problems: Vec<String>,
    /// Distinct errors in the logs of the servers.
    pub errors: Vec<LoggedError>,
    /// Latencies by kind of call.
    pub latencies: BTreeMap<String, CallLatencies>,
    /// Calls that were answered, refusals included.
    pub answered: u64,
    /// Changes with unknown outcome.
    pub unknown: u64,
    /// Reads without an answer, and changes that were never sent.
    pub failed: u64,
    /// Number of faults.
    pub faults: usize,
    /// The history file.
    pub history: PathBuf,
    /// The HTML report.
    pub page: PathBuf,
    /// Logs of all processes. Kept only if the run is not sound.
    pub logs: PathBuf,
}
