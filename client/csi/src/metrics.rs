//! The metrics of all roles.

eggs_obs::metric_table! {
    /// What `eggscsi` counts.
    pub(crate) struct DriverMetrics {
        pub(crate) call_seconds: HistogramBy = "eggs_csi_call_seconds", "Duration of calls, by method";
        pub(crate) failures: CounterBy = "eggs_csi_call_failures_total", "Calls that failed with another code than ABORTED, by method";
        pub(crate) held_volumes: Gauge = "eggs_csi_held_volumes", "Volumes of which this process holds descriptors";
        pub(crate) daemon_exits: Counter = "eggs_csi_daemon_exits_total", "Times that an eggsfuse ended unasked";
        pub(crate) upkeep_failures: Counter = "eggs_csi_upkeep_failures_total", "Failed attempts to renew the credential of a volume, or to finish its deletion";
    }
}
