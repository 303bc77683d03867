//! Metrics of the garbage collector.

use eggs_obs::metric_table;
use eggs_proto::work::{WorkKind, WorkProgress};

use crate::stats::{PassStats, RepairStats, ScrubStats};

metric_table! {
    /// The metrics of `eggsgc`.
    pub(crate) struct GcMetrics {
        pub(crate) passes: Counter = "eggs_gc_passes_total", "Passes over all shards";
        pub(crate) pass_seconds: Histogram = "eggs_gc_pass_seconds", "Time that a pass took";
        pub(crate) last_pass: Gauge = "eggs_gc_last_pass_timestamp_seconds",
            "When a pass last reached all shards, seconds since 1970";
        files: Counter = "eggs_gc_collected_files_total", "Transient files destroyed";
        versions: Counter = "eggs_gc_collected_versions_total", "Versions collected";
        directories: Counter = "eggs_gc_collected_directories_total", "Removed directories collected";
        releases: Counter = "eggs_gc_snapshot_releases_total",
            "Requests that released a part of a deleted or abandoned snapshot";
        expired_snapshots: Counter = "eggs_gc_expired_snapshots_total",
            "Unfinished snapshots removed because their client was gone";
        pub(crate) taken_snapshots: Counter = "eggs_gc_scheduled_snapshots_total",
            "Snapshots taken for schedules";
        pub(crate) pruned_snapshots: Counter = "eggs_gc_pruned_snapshots_total",
            "Scheduled snapshots deleted because newer ones exist";
        pub(crate) digested_bytes: Counter = "eggs_gc_digested_bytes_total",
            "Bytes read for the digests of scheduled snapshots";
        pub(crate) schedule_failures: Counter = "eggs_gc_schedule_failures_total",
            "Failed attempts to take, digest or prune scheduled snapshots";
        pub(crate) expired_files: Counter = "eggs_gc_expired_files_total",
            "Unused files turned into old versions";
        blocks: Counter = "eggs_gc_erased_blocks_total", "Blocks erased";
        bytes: Counter = "eggs_gc_erased_bytes_total", "Bytes of erased blocks";
        failures: Counter = "eggs_gc_failures_total", "Requests that failed";
        blocks_left: Gauge = "eggs_gc_waiting_blocks",
            "Blocks that the last pass could not erase";
        waiting: Gauge = "eggs_gc_waiting_directories",
            "Removed directories that still contain old versions";
        repaired_blocks: Counter = "eggs_gc_repaired_blocks_total", "Blocks rebuilt";
        repaired_bytes: Counter = "eggs_gc_repaired_bytes_total", "Bytes of blocks rebuilt";
        repair_failures: Counter = "eggs_gc_repair_failures_total", "Attempts to repair that failed";
        files_to_repair: Gauge = "eggs_gc_files_to_repair",
            "Files with missing blocks or blocks on lost disks, before the last pass of this process";
        unrepaired: Gauge = "eggs_gc_unrepaired_blocks",
            "Lost blocks that wait for free space, or for unreachable disks";
        beyond: Gauge = "eggs_gc_extents_beyond_repair",
            "Extents with too few blocks left to rebuild them";
        scrubbed_bytes: Counter = "eggs_gc_scrubbed_bytes_total", "Bytes of blocks verified on their disks";
        reported: Counter = "eggs_gc_reported_blocks_total",
            "Blocks that readers reported and that were found damaged";
        damaged: Counter = "eggs_gc_damaged_blocks_total", "Blocks found damaged";
        rate: GaugeBy = "eggs_gc_work_bytes_per_second", "Rate of background work, by its kind";
        time_left: GaugeBy = "eggs_gc_work_left_seconds",
            "Estimated time until the work ends, by its kind; 0 if idle or unknown";
        pub(crate) paused: GaugeBy = "eggs_gc_work_paused", "1 while the work is paused, by its kind";
        pub(crate) scrub_finished: Gauge = "eggs_gc_last_scrub_timestamp_seconds",
            "When everything had been verified the last time, seconds since 1970";
    }
}

impl GcMetrics {
    pub fn record_progress(&self, kind: WorkKind, progress: &WorkProgress) {
        let label = [("work", kind.name())];
        self.rate
            .get_or_create(&label)
            .set(to_gauge(progress.bytes_per_second));
        self.time_left
            .get_or_create(&label)
            .set(to_gauge(progress.seconds_left.unwrap_or(0)));
    }

    /// Adds the statistics of a repair pass, less those that were `recorded` earlier in that pass.
    pub fn record_repair(&self, stats: &RepairStats, recorded: &RepairStats) {
        self.count_repaired(&RepairStats {
            blocks: stats.blocks - recorded.blocks,
            bytes: stats.bytes - recorded.bytes,
            failures: stats.failures - recorded.failures,
            ..RepairStats::default()
        });
        self.files_to_repair.set(to_gauge(stats.files));
        self.unrepaired.set(to_gauge(stats.waiting));
        self.beyond.set(to_gauge(stats.beyond));
    }

    pub(crate) fn count_repaired(&self, stats: &RepairStats) {
        self.repaired_blocks.inc_by(stats.blocks);
        self.repaired_bytes.inc_by(stats.bytes);
        self.repair_failures.inc_by(stats.failures);
    }

    /// Adds the statistics of a part of a scrub.
    pub fn record_scrub(&self, stats: &ScrubStats) {
        self.scrubbed_bytes.inc_by(stats.bytes);
        self.damaged.inc_by(stats.damaged);
        self.count_repaired(&stats.repaired);
    }

    /// Adds the statistics of repairing reported damage.
    pub fn record_reported(&self, stats: &ScrubStats) {
        self.reported.inc_by(stats.damaged);
        self.damaged.inc_by(stats.damaged);
        self.count_repaired(&stats.repaired);
    }

    /// Adds the statistics of a collection pass.
    pub fn record_pass(&self, stats: &PassStats) {
        self.passes.inc();
        self.files.inc_by(stats.files);
        self.versions.inc_by(stats.versions);
        self.directories.inc_by(stats.directories);
        self.releases.inc_by(stats.releases);
        self.expired_snapshots.inc_by(stats.expired_snapshots);
        self.blocks.inc_by(stats.blocks);
        self.bytes.inc_by(stats.bytes);
        self.failures.inc_by(stats.failures);
        self.blocks_left.set(to_gauge(stats.blocks_left));
        self.waiting.set(to_gauge(stats.waiting));
    }
}

/// The date of the cluster, in seconds since 1970.
pub(crate) fn timestamp() -> i64 {
    to_gauge(eggs_rpc::clock::date().0 / 1000)
}

fn to_gauge(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
