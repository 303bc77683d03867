//! What operators see of a process: options, log, metrics, health, and orderly shutdown.
//!
//! **Invariant:** every metric is declared in a [`metric_table!`]. A malformed name fails the first
//! test that registers its table.
//!
//! **Invariant:** no label of a metric is a path, an inode or a client.
//!
//! Read `program.rs` first.

mod command_line;
mod health;
pub mod http;
mod log;
mod manual;
mod metrics;
pub mod mount_table;
mod process;
mod program;
mod traced_format;
mod version;

pub use command_line::parse_options;
pub use health::{Health, notify_started, notify_stopping};
pub use log::{LogFormatOption, LogOptions, start_log};
pub use manual::generate_if_asked;
pub use metrics::{
    Counter, CounterBy, Family, FloatGauge, Gauge, GaugeBy, Histogram, HistogramBy, Measure,
    Metrics, SingleLabel,
};
pub use program::{ONE_THREAD, run_program, server_threads};
pub use prometheus_client;
pub use version::version_text;
