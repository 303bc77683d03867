//! What programs do on the mount, as metrics.

use std::sync::OnceLock;
use std::time::Duration;

use eggs_obs::{Counter, Histogram, Metrics, metric_table};

macro_rules! operations {
    ($($operation:ident = $label:literal,)*) => {
        /// What the kernel asks for.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum MountOperation {
            $($operation,)*
        }
        impl MountOperation {
            /// The names in metrics, in order.
            pub(crate) const LABELS: &'static [&'static str] = &[$($label),*];
        }
    };
}

operations! {
    Lookup = "lookup",
    Forget = "forget",
    Getattr = "getattr",
    Setattr = "setattr",
    Readlink = "readlink",
    Mknod = "mknod",
    Mkdir = "mkdir",
    Unlink = "unlink",
    Rmdir = "rmdir",
    Symlink = "symlink",
    Rename = "rename",
    Link = "link",
    Open = "open",
    Create = "create",
    Read = "read",
    Write = "write",
    Flush = "flush",
    Release = "release",
    Fsync = "fsync",
    Opendir = "opendir",
    Readdir = "readdir",
    Releasedir = "releasedir",
    Fsyncdir = "fsyncdir",
    Statfs = "statfs",
    Setxattr = "setxattr",
    Getxattr = "getxattr",
    Listxattr = "listxattr",
    Removexattr = "removexattr",
    Fallocate = "fallocate",
    CopyFileRange = "copy_file_range",
    Lseek = "lseek",
    Ioctl = "ioctl",
    Lock = "lock",
}

metric_table! {
    pub(crate) struct MountMetrics {
        pub(crate) failures: Counter = "eggs_mount_failures_total",
            "Requests to the cluster that failed. Answers such as 'no such file' do not count";
        pub(crate) lost_files: Counter = "eggs_mount_lost_files_total",
            "Files that could not be stored after programs had closed them";
        pub(crate) lost_changes: Counter = "eggs_mount_lost_changes_total",
            "Changes in directories with `durability fsync` that the cluster has not stored";
        pub(crate) set_aside: Counter = "eggs_mount_set_aside_files_total",
            "Files whose writers did not finish, and that are kept as old versions";
        requests: HistogramBy = "eggs_mount_request_seconds", "Time to answer a request of the kernel, by operation";
        pub(crate) read_bytes: Counter = "eggs_mount_read_bytes_total", "Bytes of files that programs have read";
        pub(crate) written_bytes: Counter = "eggs_mount_written_bytes_total", "Bytes that programs have written";
    }
}

/// A process has one mount.
static METRICS: OnceLock<MountMetrics> = OnceLock::new();
/// The histograms of operations that were used, so that requests need not search for theirs.
static TIMES: [OnceLock<Histogram>; MountOperation::LABELS.len()] =
    [const { OnceLock::new() }; MountOperation::LABELS.len()];

/// Adds the metrics of the mount to those of the process.
pub fn register_metrics(metrics: &Metrics) {
    METRICS.get_or_init(|| MountMetrics::register(metrics));
}

pub(crate) fn add_to(counter: fn(&MountMetrics) -> &Counter, amount: usize) {
    if let Some(metrics) = METRICS.get() {
        counter(metrics).inc_by(amount as u64);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_counted_after_registration() {
        add_to(|all| &all.failures, 1);
        let metrics = Metrics::new("test");
        register_metrics(&metrics);
        add_to(|all| &all.failures, 1);
        add_to(|all| &all.lost_files, 1);
        add_to(|all| &all.read_bytes, 5);
        add_to(|all| &all.written_bytes, 7);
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
