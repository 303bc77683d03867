//! Whether the cluster keeps the last use of files (ADR 133). Metadata servers learn that from the
//! registry, and clients from the replies of shards.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::last_use::UseGrain;
use eggs_proto::registry::ListTrackedTrees;
use eggs_proto::shard::UseTracking;
use eggs_proto::{LAST_USE, ProcessRole};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{ClusterClient, GroupError};

/// A client that reads only from its caches doubts after this time that there is no policy.
const TRUSTED: Duration = Duration::from_secs(3600);

/// What a shard server has told this client last, and when.
#[derive(Default)]
pub(crate) struct HeardTracking(Mutex<Option<(UseTracking, Instant)>>);

impl HeardTracking {
    pub(crate) fn learn_from(&self, payload: &[u8]) {
        let told = UseTracking::from_payload(payload);
        if told != UseTracking::Unknown {
            *self.0.lock() = Some((told, Instant::now()));
        }
    }
}

impl ClusterClient {
    /// For a client: the grain with which it has to report its reads; `None` if it need not.
    pub fn heard_use_grain(&self) -> Option<UseGrain> {
        let heard = *self.state.heard_tracking.0.lock();
        match heard.filter(|(_, at)| at.elapsed() < TRUSTED) {
            Some((tracking, _)) => tracking.grain(),
            None if self.map().level.permits(&LAST_USE) => UseTracking::Unknown.grain(),
            None => None,
        }
    }

    /// For a metadata server: what [`ClusterClient::keep_fresh`] has fetched.
    pub fn fetched_use_tracking(&self) -> UseTracking {
        let trees = self.state.tracked_trees.load();
        match trees.as_deref().map(|all| UseGrain::of_cluster(all)) {
            None => UseTracking::Unknown,
            Some(None) => UseTracking::Off,
            Some(Some(grain)) => UseTracking::On(grain),
        }
    }

    pub(crate) async fn refresh_tracked_trees(&self, timeout: Duration) -> Result<(), GroupError> {
        let role = self.rpc().credentials().subject().process_role();
        let has_metadata = matches!(role, Some(ProcessRole::Shard | ProcessRole::Cdc));
        let trees = match has_metadata && self.map().level.permits(&LAST_USE) {
            true => self.call_registry(ListTrackedTrees, timeout).await?,
            false => Vec::new(),
        };
        self.state.tracked_trees.store(Some(Arc::new(trees)));
        Ok(())
    }
}
