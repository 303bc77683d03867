//! Logs requests that were slow, and those whose client asked for a trace.

use std::fmt::{Debug, Display};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::TraceContext;
use crate::log_budget::LogBudget;

/// Default duration from which a request is slow, in milliseconds.
pub const SLOW_MS: u64 = 1_000;
/// Most slow requests that a process logs in ten seconds.
static SLOW: LogBudget = LogBudget::new(10);
/// Most traced requests that a process logs in ten seconds.
static TRACED: LogBudget = LogBudget::new(100);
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
    if !is_slow && !context.is_recording() {
        // Costs nothing unless the operator asks for this level.
        tracing::debug!(?kind, request = context.request(), %client, ?took, "request");
        return;
    }
    let budget = if is_slow { &SLOW } else { &TRACED };
    let Some(suppressed) = budget.admit(Instant::now()) else {
        return;
    };
    let request = format!("{kind:?} {}", context.request());
    let (request, took_ms) = (request.trim_end(), took.as_micros() as f64 / 1e3);
    if is_slow {
        tracing::warn!(request, %client, took_ms, suppressed, "slow request");
    } else {
        tracing::info!(request, %client, took_ms, suppressed, "traced request");
    }
}
