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
    pub workload: String,
    pub nemesis: String,
    pub seconds: u64,
    /// Seed for operations and faults. The scheduling of the machine does not depend on it.
    pub seed: u64,
    pub workers: u64,
    pub read_from: ReadFrom,
    /// Existing directory for the history and the report.
    pub out: PathBuf,
}

/// Result of a run.
#[derive(Clone, Debug, Serialize)]
pub struct ChaosReport {
    pub outcome: HistoryOutcome,
    pub verdict: HistoryVerdict,
    /// Problems outside the history: health, `fsck`, unexplained errors in logs.
    pub problems: Vec<String>,
    /// Distinct errors in the logs of the servers.
    pub errors: Vec<LoggedError>,
    pub latencies: BTreeMap<String, CallLatencies>,
    /// Calls that were answered, refusals included.
    pub answered: u64,
    pub unknown: u64,
    /// Reads without an answer, and changes that were never sent.
    pub failed: u64,
    pub faults: usize,
    pub history: PathBuf,
    pub page: PathBuf,
    /// Logs of all processes. Kept only if the run is not sound.
    pub logs: PathBuf,
}
