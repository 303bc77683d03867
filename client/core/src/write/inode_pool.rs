//! Pools of reserved inodes for mounts, because the kernel needs the inode as soon as a file is
//! created. There is one pool for each shard.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::ReserveFiles;
use eggs_proto::{Cookie, InodeId, RESERVE_FILES_MAX, ShardId, TRANSIENT_MS};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::prefetch_pool::{PoolSource, PrefetchPool};
use crate::client::Client;
use crate::error::ClientError;

#[derive(Default)]
pub(crate) struct InodePools(Mutex<HashMap<ShardId, Arc<PrefetchPool<InodeSource>>>>);

#[derive(Clone)]
struct InodeSource {
    client: Client,
    shard: ShardId,
    dir: InodeId,
}

impl PoolSource for InodeSource {
    type Item = (InodeId, Cookie);
    /// The writer needs the other half. The shard collects unused inodes.
    const LIFETIME: Duration = Duration::from_millis(TRANSIENT_MS / 2);
    const BATCH_MAX: u8 = RESERVE_FILES_MAX;
    const USES_MIN: usize = 1;

    fn fetch_items(
        self,
        count: u8,
        wanted: Option<CancellationToken>,
    ) -> BoxFuture<'static, Result<Vec<Self::Item>, ClientError>> {
        Box::pin(async move {
            let (inner, deadline) = (&self.client.inner, self.client.deadline());
            let dir = inner.shards.existing_directory(self.dir);
            inner
                .shards
                .change_deferred(
                    self.shard,
                    ReserveFiles { dir, count },
                    wanted.as_ref(),
                    deadline,
                )
                .await
        })
    }
}

impl Client {
    /// Returns an empty transient file on a shard, for a file of `dir`.
    pub(crate) async fn reserved_file(
        &self,
        shard: ShardId,
        dir: InodeId,
    ) -> Result<(InodeId, Cookie), ClientError> {
        let pool = Arc::clone(self.inner.inode_pools.0.lock().entry(shard).or_default());
        let client = self.clone();
        let taken = pool.take_item(InodeSource { client, shard, dir }).await?;
        taken.ok_or_else(|| ClientError::from_shard(shard, "no reserved file"))
    }
}
