//! Fetches the condition of all disks, for placement.
//!
//! The leader asks the registry periodically. If the registry does not answer, the last known
//! values stay in use.

use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use eggs_cluster::ClusterClient;
use eggs_shard::{DiskWatch, DiskWeights};

/// The time between two requests. Latencies cover the last minute.
const LOOK: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(5);

/// The weights of all disks in placement. All clones see the same.
#[derive(Clone, Default)]
pub(super) struct CurrentWeights(Arc<ArcSwap<DiskWeights>>);

impl CurrentWeights {
    pub fn current(&self) -> Arc<DiskWeights> {
        self.0.load_full()
    }

    /// Updates the weights for ever.
    pub async fn run(self, cluster: ClusterClient) {
        let began = Instant::now();
        let mut watch = DiskWatch::default();
        let mut reduced = 0;
        loop {
            tokio::time::sleep(LOOK).await;
            let disks = match cluster.fetch_disks(TIMEOUT).await {
                Ok(disks) => disks,
                Err(error) => {
                    tracing::debug!(%error, "cannot fetch the condition of disks from the registry");
                    continue;
                }
            };
            let weights = watch.update_weights(&cluster.map(), &disks, began.elapsed());
            let now_reduced = weights.reduced_disks().count();
            if now_reduced != reduced {
                let worst = weights.reduced_disks().min_by_key(|(_, weight)| *weight);
                tracing::debug!(
                    now_reduced,
                    ?worst,
                    "the weight of some disks in placement has changed"
                );
                reduced = now_reduced;
            }
            self.0.store(Arc::new(weights));
        }
    }
}
