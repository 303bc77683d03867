//! The metrics of both servers.

use eggs_obs::metric_table;

metric_table! {
    pub struct NodeMetrics {
        pub led: Gauge = "eggs_meta_led_groups", "Groups that this process leads";
        pub leaderless: Gauge = "eggs_meta_leaderless_groups", "Groups that have no known leader";
    }
}

metric_table! {
    /// Metrics of `eggsshard`.
    pub struct ShardMetrics {
        pub queries: CounterBy = "eggs_shard_queries_total", "Queries by outcome";
        pub changes: CounterBy = "eggs_shard_changes_total", "Changes by outcome";
        pub client_requests: CounterBy = "eggs_shard_client_requests_total", "Requests of clients by kind";
        pub server_requests: CounterBy = "eggs_shard_server_requests_total", "Requests of servers by kind";
        pub query_seconds: Histogram = "eggs_shard_query_seconds", "Time to answer a query";
        pub change_seconds: Histogram = "eggs_shard_change_seconds", "Time to answer a change";
    }
}

metric_table! {
    /// Metrics of `eggscdc`.
    pub struct CdcMetrics {
        pub requests: CounterBy = "eggs_cdc_requests_total", "Requests by outcome";
        pub running: Gauge = "eggs_cdc_running_transactions", "Transactions driven by this process";
        pub steps: CounterBy = "eggs_cdc_steps_total", "Steps answered by shards, by outcome";
        /// Steps that met a locked name.
        pub locked: Counter = "eggs_cdc_locked_steps_total", "Steps that have to wait for a locked name";
        pub step_seconds: Histogram = "eggs_cdc_step_seconds", "Time until a shard has answered a step";
        pub request_seconds: Histogram = "eggs_cdc_request_seconds", "Time to answer a request";
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_are_well_formed() {
        let metrics = eggs_obs::Metrics::new("test");
        NodeMetrics::register(&metrics);
        ShardMetrics::register(&metrics);
        CdcMetrics::register(&metrics);
        assert!(metrics.encode().contains("eggs_meta_led_groups 0"));
    }
}
