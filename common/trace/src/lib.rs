//! Follows a request through all processes.
//!
//! A request gets a [`TraceId`](eggs_proto::TraceId) where it enters the system: in a mount, a
//! command, or an S3 server. The id travels with the task and with each request to a server. Log
//! lines of all processes show it.
//!
//! A *traced* request also has [`tracing`] spans, one for each [step](OpenStep). A request is
//! traced with `eggscli --trace`, or if the OpenTelemetry sampler selects it (feature `otlp`).
//! Servers send their steps with the answer. A request that is not traced has no spans, so its only
//! overhead is the id.
//!
//! ```
//! eggs_trace::install_span_layer("teapot");
//! let (context, recorder) = eggs_trace::TraceContext::recording(eggs_trace::new_id(), None, 100);
//! context.run(|| eggs_trace::OpenStep::begin(|| "boil water".to_owned()).end());
//! assert_eq!(recorder.steps()[0].name, "boil water");
//! ```
//!
//! **Invariant:** the steps and log lines of a request are bounded, whatever other processes send.
//!
//! Read `context.rs` first.

mod context;
#[cfg_attr(feature = "otlp", path = "otlp.rs")]
mod export;
mod id_source;
mod log_limiter;
mod recorder;
mod request_log;
mod step;

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::{Layer, Registry};

pub use context::{
    TraceContext, current_id, current_program, current_uid, expect_waiting, inherit,
    name_directory, name_request,
};
pub use export::finish_export;
pub use id_source::{id_of_file, new_id};
pub use log_limiter::LogLimiter;
pub use recorder::StepRecorder;
pub use request_log::{SLOW_MS, log_request, set_slow_threshold};
pub use step::{OpenStep, fallible_step, note_event};

/// The `tracing` target of all spans of requests.
pub const SPAN_TARGET: &str = "eggs_span";

/// Returns the layer that records the spans of traced requests, and exports them as `program`.
#[cfg_attr(not(feature = "otlp"), expect(unused_variables))]
pub fn span_layer(program: &'static str) -> impl Layer<Registry> {
    let layer = recorder::StepLayer;
    #[cfg(feature = "otlp")]
    let layer = layer.and_then(export::start_layer(program));
    layer.with_filter(Targets::new().with_target(SPAN_TARGET, LevelFilter::INFO))
}

/// Installs [`span_layer`] in a program without a log. An existing global subscriber stays.
pub fn install_span_layer(program: &'static str) {
    let subscriber = span_layer(program).with_subscriber(Registry::default());
    let _ = tracing::subscriber::set_global_default(subscriber);
}
