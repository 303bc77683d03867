//! Removes uploads that no client completed.

use std::time::Duration;

use eggs_object_store::ObjectTree;
use eggs_proto::Time;
use tokio::time::sleep;

/// Pause between two looks.
const PAUSE: Duration = Duration::from_secs(3600);

/// Removes parts that are older than `keep`, again and again.
pub async fn expire_uploads(tree: ObjectTree, keep: Duration) {
    loop {
        // The cluster and this host must both find a part old, because either date may be wrong.
        let map = tree.client().refresh_silences().await;
        let now = map.map_or(Time(0), |map| map.time.min(eggs_rpc::clock::wall()));
        let keep_ms = u64::try_from(keep.as_millis()).unwrap_or(u64::MAX);
        let before = Time(now.0.saturating_sub(keep_ms));
        match tree.expire_uploads(before).await {
            Ok(0) => {}
            Ok(files) => tracing::info!(files, "removed uploads that were not completed"),
            Err(error) => tracing::warn!(%error, "cannot remove old uploads; retrying in an hour"),
        }
        sleep(PAUSE).await;
    }
}
