//! Exports spans over OTLP/HTTP, as the standard
//! [variables](https://opentelemetry.io/docs/languages/sdk-configuration/) `OTEL_*` configure it.
//!
//! **Invariant:** no request waits for the collector. A thread sends batches from a bounded queue,
//! which drops spans when it is full.

use std::num::NonZeroU64;
use std::sync::OnceLock;

use opentelemetry::trace::{SpanContext, TraceContextExt as _, TraceState, TracerProvider as _};
use opentelemetry::{Context, SpanId, TraceFlags, TraceId};
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{IdGenerator, RandomIdGenerator, SdkTracerProvider};
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use tracing_subscriber::{Layer, Registry};

static PROVIDER: OnceLock<SdkTracerProvider> = OnceLock::new();

/// Gives a trace the id that the logs show, padded with zeros to 128 bits.
#[derive(Debug)]
struct RequestIds;

impl IdGenerator for RequestIds {
    fn new_trace_id(&self) -> TraceId {
        u128::from(crate::current_id().unwrap_or_else(crate::new_id).0).into()
    }

    fn new_span_id(&self) -> SpanId {
        RandomIdGenerator::default().new_span_id()
    }
}

fn read_variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Starts the export if the environment names a collector.
pub(crate) fn start_layer(program: &'static str) -> Option<impl Layer<Registry>> {
    read_variable("OTEL_EXPORTER_OTLP_ENDPOINT")
        .or_else(|| read_variable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"))?;
    if read_variable("OTEL_SDK_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return None;
    }
    let exporter = SpanExporter::builder().with_http().build();
    // The log has not started yet.
    let report = |error| eprintln!("{program}: cannot export traces; check OTEL_*: {error}");
    let service = read_variable("OTEL_SERVICE_NAME").unwrap_or_else(|| program.to_owned());
    let builder = SdkTracerProvider::builder()
        .with_batch_exporter(exporter.map_err(report).ok()?)
        .with_id_generator(RequestIds)
        .with_resource(Resource::builder().with_service_name(service).build());
    let tracer = PROVIDER.get_or_init(|| builder.build()).tracer("eggsfs");
    Some(
        tracing_opentelemetry::layer()
            .with_tracer(tracer)
            .with_location(false),
    )
}

pub(crate) fn is_enabled() -> bool {
    PROVIDER.get().is_some()
}

/// Puts the first span of this process into the trace of the current request, below `caller`.
pub(crate) fn start_root_span(span: &Span, caller: Option<NonZeroU64>) {
    if let Some(caller) = caller {
        let (trace, caller) = (RequestIds.new_trace_id(), caller.get().into());
        let caller = SpanContext::new(trace, caller, TraceFlags::SAMPLED, true, TraceState::NONE);
        // Fails only if this process exports nothing.
        let _ = span.set_parent(Context::new().with_remote_span_context(caller));
    }
    // The first use assigns the ids and asks the sampler.
    span.context();
}

/// The field `otel.name` has no effect once a span has started.
pub(crate) fn rename_span(span: &Span, name: &'static str) {
    span.context().span().update_name(name);
}

/// Returns `None` if the span is not exported.
pub(crate) fn span_id(span: &Span) -> Option<NonZeroU64> {
    let ids = span.context().span().span_context().clone();
    NonZeroU64::new(u64::from_be_bytes(ids.span_id().to_bytes())).filter(|_| ids.is_sampled())
}

/// Sends the remaining spans to the collector, for five seconds at most. Call it before exit.
pub fn finish_export() {
    if let Some(Err(error)) = PROVIDER.get().map(SdkTracerProvider::shutdown) {
        tracing::warn!(%error, "cannot send the last spans to the OpenTelemetry collector");
    }
}
