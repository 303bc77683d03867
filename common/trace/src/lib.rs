//! Follows a request through all processes.
//!
//! A request gets a [`TraceId`](eggs_proto::TraceId) where it enters the system: in a mount, a
//! command, or an S3 server. The id travels with the task and with each request to a server. Log
//! lines of all processes show it.
//!
//! A client may also ask where the time goes. Then each process records [steps](OpenStep), and
//! servers send theirs with their answers. Nothing else records steps, so other requests pay only
//! for the id.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! use eggs_trace::{TraceContext, step};
//!
//! let (context, recorder) = TraceContext::recording(eggs_trace::new_id(), 100);
//! context.scope(async { step(|| "boil water".to_owned(), async {}).await }).await;
//! assert_eq!(recorder.steps()[0].name, "boil water");
//! # }
//! ```
//!
//! **Invariant:** steps and log lines are limited, whatever other processes send.

mod context;
mod id_source;
mod log_budget;
mod recorder;
mod request_log;

pub use context::{TraceContext, current_id, current_uid, expect_waiting, inherit, name_request};
pub use id_source::{id_of_file, new_id};
pub use recorder::{OpenStep, StepRecorder, fallible_step, note_event, step};
pub use request_log::{SLOW_MS, log_request, set_slow_threshold};
