//! Answers the recalls of long leases and of path leases.
//!
//! **Invariant:** the client answers a recall only after it has ended the leases that it names,
//! including those whose replies are still on their way.

use std::sync::{Arc, Weak};
use std::time::Duration;

use eggs_cluster::{ClusterClient, Deadline};
use eggs_proto::shard::RecallRequest;
use eggs_proto::{LONG_LEASE_MS, ShardId};

use super::MetadataCache;
use crate::leases::boot_time;
use crate::shards::ShardClient;
use crate::shards::poll_recall;

const LONG_LEASE: Duration = Duration::from_millis(LONG_LEASE_MS);
/// The pause after a shard has not answered.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl MetadataCache {
    /// Awaits the recalls of a shard for as long as its leader counts a lease that has just come.
    pub(super) fn await_lease_recalls(&self, shard: ShardId) {
        let mut state = self.shards.leases.lock();
        if state
            .recallable
            .insert(shard, boot_time() + LONG_LEASE)
            .is_none()
        {
            let (shards, cluster) = (Arc::downgrade(&self.shards), self.shards.cluster.clone());
            let owner = state.recall_owner;
            (self.runtime).spawn(answer_recalls(shards, cluster, shard, owner));
        }
    }
}

async fn answer_recalls(
    shards: Weak<ShardClient>,
    cluster: ClusterClient,
    shard: ShardId,
    owner: u64,
) {
    let mut answered = None;
    loop {
        let request = RecallRequest { owner, answered };
        let deadline = Deadline::after(2 * LONG_LEASE);
        let polled = poll_recall(&cluster, shard, request, LONG_LEASE, deadline).await;
        if let Err(error) = &polled {
            tracing::debug!(%shard, %error, "cannot wait for recalls of leases");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        let Some(shards) = shards.upgrade() else {
            return;
        };
        let mut state = shards.leases.lock();
        if let Ok(Some(recall)) = polled {
            state
                .cache
                .end_leases(|dir| dir.shard() == shard && recall.covers(dir));
            answered = Some(recall.id);
        } else if state
            .recallable
            .get(&shard)
            .is_none_or(|end| *end <= boot_time())
        {
            state.recallable.remove(&shard);
            return;
        }
    }
}
