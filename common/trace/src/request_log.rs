//! Logs requests that were slow, and those whose client asked for a trace.

use std::fmt::{Debug, Display};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::TraceContext;
use crate::context::is_traced;
use crate::log_limiter::LogLimiter;

/// Default duration from which a request is slow, in milliseconds.
pub const SLOW_MS: u64 = 1_000;
/// Most slow requests that a process logs in ten seconds.
static SLOW: LazyLock<LogLimiter<(), 10>> = LazyLock::new(LogLimiter::default);
/// Most traced requests that a process logs in ten seconds.
static TRACED: LazyLock<LogLimiter<(), 100>> = LazyLock::new(LogLimiter::default);
static SLOW_MICROS: AtomicU64 = AtomicU64::new(SLOW_MS * 1_000);

/// Sets the duration from which this process logs a request as slow.
pub fn set_slow_threshold(threshold: Duration) {
    let micros = u64::try_from(threshold.as_micros()).unwrap_or(u64::MAX);
    SLOW_MICROS.store(micros, Ordering::Relaxed);
}

/// Logs the current request if it was slow, or if its client asked for a trace. `client` is the
/// peer or program that waits for it.
pub fn log_request(kind: &dyn Debug, client: &dyn Display, took: Duration) {
    let context = TraceContext::current();
    let is_long = took.as_micros() >= u128::from(SLOW_MICROS.load(Ordering::Relaxed));
    let is_slow = is_long && !context.waits.get();
    if !is_slow && !is_traced() {
        // Costs nothing unless the operator asks for this level.
        tracing::debug!(?kind, request = context.request.get(), %client, ?took, "request");
        return;
    }

    let request = format!("{kind:?} {}", context.request.get());
    let (request, took_ms) = (request.trim_end(), took.as_micros() as f64 / 1e3);
    if is_slow {
        if let Some(suppressed) = SLOW.admit_line((), Instant::now()) {
            tracing::warn!(request, %client, took_ms, suppressed, "slow request");
        }
    } else if let Some(suppressed) = TRACED.admit_line((), Instant::now()) {
        tracing::info!(request, %client, took_ms, suppressed, "traced request");
    }
}
