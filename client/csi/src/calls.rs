//! Runs the calls that change or read volumes, and keeps them apart.
//!
//! **Invariant:** a call runs to its end, also if its caller gives up. A repetition gets `ABORTED`
//! meanwhile, so a long clone makes progress under any time-out of a sidecar.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tonic::{Code, Response, Status};

use crate::metrics::DriverMetrics;

/// Most calls under way. Each has a thread.
const CALLS_MAX: usize = 256;
/// The specification's limit for names and ids.
const FIELD_BYTES_MAX: usize = 128;

pub(crate) type CallResult<T> = Result<T, Status>;
pub(crate) type CallReply<T> = Result<Response<T>, Status>;

/// Checks a name or an id of a request.
pub(crate) fn require_field<'a>(field: &str, value: &'a str) -> CallResult<&'a str> {
    if value.is_empty() || value.len() > FIELD_BYTES_MAX || value.contains('\0') {
        let text = format!("{field} needs 1 to {FIELD_BYTES_MAX} bytes, and no NUL");
        return Err(Status::invalid_argument(text));
    }
    Ok(value)
}

/// Quotes the beginning of a text from a request.
pub(crate) fn quote_input(text: &str) -> String {
    format!(
        "{:?}",
        &text[..text.floor_char_boundary(2 * FIELD_BYTES_MAX)]
    )
}

/// Gives each call a thread, on which it may also block in system calls.
pub(crate) struct CallRunner<S> {
    subject: Arc<S>,
    metrics: DriverMetrics,
    permits: Arc<Semaphore>,
}

impl<S: Send + Sync + 'static> CallRunner<S> {
    pub(crate) fn new(subject: Arc<S>, metrics: DriverMetrics) -> Self {
        let permits = Arc::new(Semaphore::new(CALLS_MAX));
        Self {
            subject,
            metrics,
            permits,
        }
    }

    /// Runs, counts and logs a call. It never logs the request, which may contain a secret.
    pub(crate) async fn run_call<T: Send + 'static>(
        &self,
        method: &'static str,
        work: impl AsyncFnOnce(&S) -> CallResult<T> + Send + 'static,
    ) -> CallReply<T> {
        let permit = self.permits.clone().try_acquire_owned();
        let permit = permit.map_err(|_| Status::unavailable("too many calls are under way"))?;
        let (subject, metrics) = (self.subject.clone(), self.metrics.clone());
        let thread = tokio::task::spawn_blocking(move || {
            let (_permit, start, label) = (permit, Instant::now(), [("method", method)]);
            let result = Handle::current().block_on(Box::pin(work(&subject)));
            let seconds = start.elapsed().as_secs_f64();
            metrics.call_seconds.get_or_create(&label).observe(seconds);
            if let Some(status) = result.as_ref().err() {
                let (code, error) = (status.code(), status.message());
                if code != Code::Aborted {
                    metrics.failures.get_or_create(&label).inc();
                    tracing::warn!(method, ?code, error, "a call has failed");
                }
            }
            result
        });
        let result = thread.await;
        let result = result.map_err(|_| Status::internal(format!("{method} has not ended")))?;
        result.map(Response::new)
    }
}

/// How a call uses a volume, a snapshot or a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClaimKind {
    /// Other shared claims may exist.
    Shared,
    Exclusive,
}

/// The things that calls under way work on, with the number of their claims.
#[derive(Clone, Default)]
pub(crate) struct PendingCalls(Arc<Mutex<BTreeMap<String, (ClaimKind, usize)>>>);

/// Ends a claim when it is dropped.
#[must_use = "the claim ends at once"]
pub(crate) struct CallClaim {
    pending: PendingCalls,
    subject: String,
}

impl PendingCalls {
    /// Claims a subject such as `volume pvc-1`, or fails with `ABORTED`.
    pub(crate) fn claim_subject(&self, subject: String, kind: ClaimKind) -> CallResult<CallClaim> {
        let mut claims = self.0.lock();
        let (held, count) = claims.entry(subject.clone()).or_insert((kind, 0));
        if *count > 0 && (*held, kind) != (ClaimKind::Shared, ClaimKind::Shared) {
            let text = format!("another call for {subject} is under way; repeat this one later");
            return Err(Status::aborted(text));
        }
        *count += 1;
        let pending = self.clone();
        Ok(CallClaim { pending, subject })
    }
}

impl Drop for CallClaim {
    fn drop(&mut self) {
        let mut claims = self.pending.0.lock();
        match claims.get_mut(&self.subject) {
            Some((_, count @ 2..)) => *count -= 1,
            Some(_) | None => drop(claims.remove(&self.subject)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ClaimKind::{Exclusive, Shared};
    use super::*;

    #[test]
    fn an_exclusive_claim_needs_the_end_of_all_others() {
        let pending = PendingCalls::default();
        let claim = |kind| pending.claim_subject("a".into(), kind);
        let (first, second) = (claim(Shared).unwrap(), claim(Shared).unwrap());
        drop(first);
        assert_eq!(claim(Exclusive).err().unwrap().code(), Code::Aborted);
        drop(second);
        let only = claim(Exclusive).unwrap();
        assert!(claim(Shared).is_err() && claim(Exclusive).is_err());
        assert!(pending.claim_subject("b".into(), Exclusive).is_ok());
        drop(only);
        assert!(pending.0.lock().is_empty());
    }
}
