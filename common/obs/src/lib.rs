//! What operators see of a process: options, log, metrics, health, and orderly shutdown.
//!
//! **Invariant:** every metric is declared in a [`metric_table!`]. A malformed name fails the first
//! test that registers its table.
//!
//! **Invariant:** no label is a path, an inode or a client.

mod command_line;
mod health;
pub mod http;
mod http_listener;
mod log;
mod metrics;
mod process;
mod resources;
mod shutdown;
mod traced_format;

pub use command_line::{exit_code, parse_options};
pub use health::{Health, notify_started};
pub use http_listener::{GuardedListener, GuardedStream};
pub use log::{BadLogFormat, LogFormat, init};
pub use metrics::{
    Counter, CounterBy, Family, FloatGauge, Gauge, GaugeBy, Histogram, HistogramBy, Measure,
    Metrics, SingleLabel,
};
pub use prometheus_client;
pub use resources::raise_file_limit;
pub use shutdown::shutdown_signal;
