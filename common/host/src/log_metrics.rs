//! The counters of the Raft logs of a process, as metrics.

use std::fmt;
use std::sync::atomic::Ordering;

use eggs_obs::prometheus_client::collector::Collector;
use eggs_obs::prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use eggs_obs::prometheus_client::metrics::counter::ConstCounter;
use eggs_raft::LOG_COUNTERS;

/// Reads the counters at each scrape.
#[derive(Debug)]
pub struct LogMetrics;

impl Collector for LogMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let all = &LOG_COUNTERS;
        for (name, help, value) in [
            (
                "eggs_raft_entries",
                "Log entries that this process has proposed",
                &all.entries,
            ),
            (
                "eggs_raft_deferred_entries",
                "Those entries for which no program was waiting",
                &all.deferred_entries,
            ),
            (
                "eggs_raft_commands",
                "Commands in all proposed entries",
                &all.commands,
            ),
            (
                "eggs_raft_flushes",
                "Flushes of the log, which all groups of a process share",
                &all.flushes,
            ),
            (
                "eggs_raft_scanned_rows",
                "Rows of the metadata that scans and batches of lookups have read",
                &all.scanned_rows,
            ),
        ] {
            let counter = ConstCounter::new(value.load(Ordering::Relaxed));
            counter.encode(encoder.encode_descriptor(
                name,
                help,
                None,
                counter.metric_type(),
            )?)?;
        }
        Ok(())
    }
}
