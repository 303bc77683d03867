//! Watches a disk with small synced writes, and reports when they stall.
//!
//! Only a real write proves a disk. A file system that is frozen, or that has turned read-only
//! after an error, still answers reads and `statvfs`.
//!
//! **Invariant:** a disk has at most one unfinished probe, on a thread that nothing waits for.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::trouble::Trouble;
use eggs_rpc::next_tick;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::ClusterClient;

/// Time between two probes of a disk that was fast.
const PROBE_PERIOD: Duration = Duration::from_secs(10);
/// A probe that takes longer is slow. This is also the pause after such a probe.
const SLOW: Duration = Duration::from_secs(1);
/// A disk stalls if each probe has been slow for this long. One long flush is no fault.
const STALLS_AFTER: Duration = Duration::from_secs(15);

/// Runs `probe` again and again, and reports `trouble` while it stalls. Never returns.
pub async fn report_stalls(
    cluster: ClusterClient,
    trouble: Trouble,
    probe: impl Fn() + Send + Sync + 'static,
) {
    let probe = Arc::new(probe);
    let mut slow_since: Option<Instant> = None;
    loop {
        next_tick(slow_since.map_or(PROBE_PERIOD, |_| SLOW)).await;
        let (began, probe) = (Instant::now(), probe.clone());
        let (running, mut ended) = oneshot::channel::<()>();
        // If no thread can be started, the round counts as fast.
        let _detached = std::thread::Builder::new()
            .name("probe".into())
            .spawn(move || {
                probe();
                drop(running);
            });
        while timeout(SLOW, &mut ended).await.is_err() {
            if slow_since.get_or_insert(began).elapsed() >= STALLS_AFTER {
                cluster.note_trouble(trouble, PROBE_PERIOD);
            }
        }
        if began.elapsed() < SLOW {
            slow_since = None;
            cluster.forget_troubles(|it| *it == trouble);
        }
    }
}
