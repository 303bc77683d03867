//! Waits for conditions instead of for time.
//!
//! No test runs twice. If a starved machine outlasts a wait, the wait gets its time once more, on
//! the same cluster. The summary of the stages repeats each line that begins with `retried:`.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

/// The machine is starved if its load average exceeds this many threads for each core.
const LOAD_PER_CORE_MAX: f64 = 2.0;

/// Waits until `condition` holds; fails after a generous `bound`.
#[track_caller]
pub fn until(what: &str, bound: Duration, mut condition: impl FnMut() -> bool) -> Result<Duration> {
    let begin = Instant::now();
    let attempt = || condition().then_some(()).ok_or(());
    match repeat_attempt(bound, Duration::from_millis(20), attempt) {
        Ok(()) => Ok(begin.elapsed()),
        Err(()) => Err(anyhow!(
            "waited {:.0?} for this in vain: {what}",
            begin.elapsed()
        )),
    }
}

/// Repeats `attempt` until it succeeds. Returns its last error after `bound`.
///
/// An error has to mean "not yet". So the attempt returns what it has read, and the caller judges
/// that: wrong bytes or a finding of `fsck` must never get a second try.
#[track_caller]
pub fn eventually<T>(bound: Duration, attempt: impl FnMut() -> Result<T>) -> Result<T> {
    repeat_attempt(bound, Duration::from_millis(50), attempt)
}

#[track_caller]
fn repeat_attempt<T, E>(
    bound: Duration,
    pause: Duration,
    mut attempt: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    let mut wait = || {
        let begin = Instant::now();
        loop {
            match attempt() {
                Err(_) if begin.elapsed() < bound => std::thread::sleep(pause),
                last => return last,
            }
        }
    };
    let first = wait();
    if first.is_ok() || bound.is_zero() || !is_starved() {
        return first;
    }
    let place = std::panic::Location::caller();
    eprintln!("retried: the wait of {bound:?} at {place}, on a starved machine");
    wait()
}

pub(crate) fn is_starved() -> bool {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let averages = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let last_minute = averages.split(' ').next().and_then(|it| it.parse().ok());
    last_minute.is_some_and(|load: f64| load > LOAD_PER_CORE_MAX * cores as f64)
}
