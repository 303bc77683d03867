//! Watches a disk with synced writes, and reports when they stall.
//!
//! Only a real write proves a disk. A file system that is frozen, or that has turned read-only
//! after an error, still answers reads and `statvfs`. A slow disk has no other work that would show
//! its fault, because clients avoid it.
//!
//! **Invariant:** a disk has at most one unfinished probe, on a thread that nothing waits for.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::trouble::Trouble;
use eggs_rpc::next_tick;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::ClusterClient;

/// Time between two probes of a disk that was fast.
const PROBE_PERIOD: Duration = Duration::from_secs(10);
/// A synced write that takes longer is slow. A sound hard disk needs a fifth of this time.
pub const SLOW_WRITE: Duration = Duration::from_millis(250);
/// Other work on the disk can explain up to this time. This is also the pause after a slow probe.
const SLOW_UNDER_LOAD: Duration = Duration::from_secs(1);
/// A disk stalls if each probe has been slow for this long. One long flush is no fault.
const STALLS_AFTER: Duration = Duration::from_secs(20);

/// Whether other work on the disk excuses a slow probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeExcuse {
    None,
    Load,
}

/// Since when each probe has been slow.
#[derive(Default)]
struct SlowStreak(Option<Instant>);

impl SlowStreak {
    /// Learns that a probe has taken this time so far. Returns true if the disk stalls.
    fn judge_probe(&mut self, began: Instant, took: Duration, excuse: ProbeExcuse) -> bool {
        self.0 = (took >= SLOW_WRITE).then(|| self.0.unwrap_or(began));
        let lasts = |since| began + took >= since + STALLS_AFTER;
        self.0.is_some_and(lasts) && (excuse == ProbeExcuse::None || took >= SLOW_UNDER_LOAD)
    }
}

/// Runs `probe` of the disk at `path` again and again, and reports `trouble` while it stalls. Never
/// returns.
pub async fn report_stalls(
    cluster: ClusterClient,
    trouble: Trouble,
    path: PathBuf,
    probe: impl Fn() -> ProbeExcuse + Send + Sync + 'static,
) {
    let (probe, mut streak) = (Arc::new(probe), SlowStreak::default());
    let mut is_logged = false;
    loop {
        next_tick(streak.0.map_or(PROBE_PERIOD, |_| SLOW_UNDER_LOAD)).await;
        let (began, probe) = (Instant::now(), probe.clone());
        let (result, mut ended) = oneshot::channel();
        // If no thread can be started, the round counts as fast.
        let _detached = std::thread::Builder::new()
            .name("probe".into())
            .spawn(move || result.send(probe()));
        let mut excuse = None;
        while excuse.is_none() {
            let answer = timeout(SLOW_UNDER_LOAD, &mut ended).await.ok();
            excuse = answer.map(|it| it.unwrap_or(ProbeExcuse::Load));
            if streak.judge_probe(began, began.elapsed(), excuse.unwrap_or(ProbeExcuse::Load)) {
                cluster.note_trouble(trouble, PROBE_PERIOD);
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::warn!(disk = %path.display(), "a disk stalls: writes to it are slow, or do not end; look for errors in the kernel log");
                }
            }
        }
        if streak.0.is_none() && std::mem::take(&mut is_logged) {
            tracing::info!(disk = %path.display(), "a disk is fast again");
            cluster.forget_troubles(|it| *it == trouble);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a disk stalls at some time in a minute whose probes repeat these milliseconds.
    fn stalls(probes: &[u64], excuse: ProbeExcuse) -> bool {
        let (mut streak, start) = (SlowStreak::default(), Instant::now());
        (0..30).zip(probes.iter().cycle()).any(|(round, millis)| {
            let began = start + Duration::from_secs(2 * round);
            streak.judge_probe(began, Duration::from_millis(*millis), excuse)
        })
    }

    #[test]
    fn a_disk_stalls_if_all_probes_are_slower_than_its_load_explains() {
        assert!(stalls(&[400], ProbeExcuse::None));
        assert!(!stalls(&[400], ProbeExcuse::Load));
        assert!(stalls(&[400, 1500], ProbeExcuse::Load));
        assert!(!stalls(&[1900, 1900, 1900, 30], ProbeExcuse::None));
    }
}
