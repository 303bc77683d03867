//! What programs do on the mount, as metrics.

use std::sync::OnceLock;
use std::time::Duration;

use eggs_obs::{Histogram, Metrics, metric_table};

use crate::mount_request::MountOperation;

metric_table! {
    /// The metrics of a mount.
    struct MountMetrics {
        failures: Counter = "eggs_mount_failures_total",
            "Requests to the cluster that failed. Answers such as 'no such file' do not count";
        lost_files: Counter = "eggs_mount_lost_files_total",
            "Files that could not be stored after programs had closed them";
        lost_changes: Counter = "eggs_mount_lost_changes_total",
            "Changes in directories with `durability fsync` that the cluster has not stored";
        set_aside: Counter = "eggs_mount_set_aside_files_total",
            "Files whose writers did not finish, and that are kept as old versions";
        requests: HistogramBy = "eggs_mount_request_seconds", "Time to answer a request of the kernel, by operation";
        read_bytes: Counter = "eggs_mount_read_bytes_total", "Bytes of files that programs have read";
        written_bytes: Counter = "eggs_mount_written_bytes_total", "Bytes that programs have written";
    }
}

/// A process has one mount.
static METRICS: OnceLock<MountMetrics> = OnceLock::new();
/// The histograms of operations that were used, so that requests need not search for theirs.
static TIMES: [OnceLock<Histogram>; MountOperation::LABELS.len()] =
    [const { OnceLock::new() }; MountOperation::LABELS.len()];

/// Adds the metrics of the mount to those of the process.
pub fn register(metrics: &Metrics) {
    METRICS.get_or_init(|| MountMetrics::register(metrics));
}

pub(crate) fn count_failure() {
    if let Some(metrics) = METRICS.get() {
        metrics.failures.inc();
    }
}

pub(crate) fn count_lost_file() {
    if let Some(metrics) = METRICS.get() {
        metrics.lost_files.inc();
    }
}

/// A borrowed directory has lost its last changes.
pub(crate) fn count_lost_changes(changes: usize) {
    if let Some(metrics) = METRICS.get() {
        metrics.lost_changes.inc_by(changes as u64);
    }
}

pub(crate) fn count_set_aside() {
    if let Some(metrics) = METRICS.get() {
        metrics.set_aside.inc();
    }
}

/// Counts an answered request and its duration.
pub(crate) fn time_request(operation: MountOperation, took: Duration) {
    let Some(metrics) = METRICS.get() else {
        return;
    };
    let histogram = || {
        let label = [("operation", MountOperation::LABELS[operation as usize])];
        metrics.requests.get_or_create(&label).clone()
    };
    let times = TIMES[operation as usize].get_or_init(histogram);
    times.observe(took.as_secs_f64());
}

pub(crate) fn count_read(bytes: usize) {
    if let Some(metrics) = METRICS.get() {
        metrics.read_bytes.inc_by(bytes as u64);
    }
}

pub(crate) fn count_written(bytes: usize) {
    if let Some(metrics) = METRICS.get() {
        metrics.written_bytes.inc_by(bytes as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_is_counted_once_the_metrics_are_there() {
        count_failure();
        let metrics = Metrics::new("test");
        register(&metrics);
        count_failure();
        count_lost_file();
        count_read(5);
        count_written(7);
        let took = Duration::from_millis(3);
        time_request(MountOperation::Lookup, took);
        time_request(MountOperation::Lookup, took);
        let text = metrics.encode();
        for line in [
            "eggs_mount_failures_total 1",
            "eggs_mount_lost_files_total 1",
            "eggs_mount_read_bytes_total 5",
            "eggs_mount_written_bytes_total 7",
            "eggs_mount_request_seconds_count{operation=\"lookup\"} 2",
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
    }
}
