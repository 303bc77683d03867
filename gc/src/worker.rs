//! Runs each kind of background work in rounds, and logs its failures.
//!
//! **Invariant:** a round may stop anywhere, and the next one does the rest.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::Instant;

/// Shorter failures, such as those of an election, are no reason for a warning.
const WARN_AFTER: Duration = Duration::from_secs(10);

/// Repeats `round` for ever. A round returns its first failure, and the pause that follows it.
/// A lasting failure gets one warning, and its end one line.
pub(crate) async fn run_worker<E: Display, P: Future>(
    work: &'static str,
    mut round: impl AsyncFnMut() -> (Option<E>, P),
) {
    let (mut failing_since, mut has_warned) = (None, false);
    loop {
        let began = Instant::now();
        let (failure, pause) = Box::pin(round()).await;
        failing_since = failure.as_ref().map(|_| failing_since.unwrap_or(began));
        let lasts = failing_since.is_some_and(|since| since.elapsed() >= WARN_AFTER);
        match (failure, std::mem::replace(&mut has_warned, lasts)) {
            (Some(error), false) if lasts => {
                tracing::warn!(work, %error, "background work fails in part; retrying")
            }
            (Some(error), _) => tracing::debug!(work, %error, "a round was incomplete"),
            (None, true) => tracing::info!(work, "background work succeeds again"),
            (None, false) => {}
        }
        pause.await;
    }
}
