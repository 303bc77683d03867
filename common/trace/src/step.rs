//! The spans of a traced request. Their fields have the names that `tracing-opentelemetry` reads.

use std::fmt::Display;
use std::num::NonZeroU64;

use eggs_proto::TraceStep;
use futures::FutureExt as _;
use tracing::field::{Empty, display};
use tracing::{Instrument as _, Span};

use crate::context::is_traced;
use crate::{SPAN_TARGET, export, recorder};

/// A span with a result. It fails as cancelled if it is dropped before its end.
///
/// The span is disabled unless the current request is traced.
#[derive(Debug)]
pub struct OpenStep(Span);

impl OpenStep {
    /// Begins a child of the current span. Calls `name` only if the request is traced.
    pub fn begin(name: impl FnOnce() -> String) -> Self {
        Self(if is_traced() {
            open_span(&name())
        } else {
            Span::none()
        })
    }

    /// The span, which is the parent of all steps that begin while it is entered.
    pub const fn span(&self) -> &Span {
        &self.0
    }

    /// The id of the span in OpenTelemetry, if this process exports it.
    pub fn exported_id(&self) -> Option<NonZeroU64> {
        export::span_id(&self.0)
    }

    pub fn end(mut self) {
        self.record_status(None);
    }

    pub fn end_with<T, E: Display>(mut self, result: &Result<T, E>) {
        self.record_status(result.as_ref().err().map(|error| error as _));
    }

    /// Adds the steps of the server that answered this call.
    pub fn adopt_steps(&self, remote: Vec<TraceStep>) {
        recorder::add_remote_steps(&self.0, remote);
    }

    fn record_status(&mut self, failure: Option<&dyn Display>) {
        let span = std::mem::replace(&mut self.0, Span::none());
        match failure {
            None => span.record("otel.status_code", "ok"),
            Some(failure) => span.record("otel.status_description", display(failure)),
        };
    }
}

impl Drop for OpenStep {
    fn drop(&mut self) {
        self.record_status(Some(&"cancelled"));
    }
}

fn open_span(name: &str) -> Span {
    tracing::info_span!(
        target: SPAN_TARGET,
        "step",
        otel.name = %name,
        otel.status_code = Empty,
        otel.status_description = Empty,
    )
}

/// Runs a future as a step of the current request.
pub fn fallible_step<T, E: Display>(
    name: impl FnOnce() -> String,
    future: impl Future<Output = Result<T, E>>,
) -> impl Future<Output = Result<T, E>> {
    let step = OpenStep::begin(name);
    let running = future.instrument(step.span().clone());
    running.inspect(move |result| step.end_with(result))
}

/// Adds a step without duration to the current request.
pub fn note_event(name: impl FnOnce() -> String) {
    OpenStep::begin(name).end();
}
