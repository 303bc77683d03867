//! Blocks that the shard places ahead, so that a small file needs only one commit (ADR 86).
//!
//! There is one pool for each shard and way of storing. The preallocations of one request are on
//! the same disks, so files that are written together share their requests to those.
//!
//! **Invariant:** each preallocation takes one content.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::{NewExtent, PlacedBlock, PreallocateExtents, PreallocatedExtent};
use eggs_proto::{
    BadPolicy, ExtentPlan, InodeId, PAGE_BYTES, PREALLOCATED_BLOCK_BYTES_MAX,
    PREALLOCATION_EXTENTS_MAX, Refusal, ShardId,
};
use futures::future::BoxFuture;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::block_queue::QUEUED_BYTES_MAX;
use super::encode::encode;
use super::exclusions::{avoided_disks, choose_exclusions, plan_around_outage};
use super::interim::needs_interim_form;
use super::piece::PieceContent;
use super::prefetch_pool::{PoolSource, PrefetchPool};
use super::store_blocks::store_blocks;
use super::transient::TransientFile;

use super::writer::FileWriter;
use crate::client::Client;
use crate::error::ClientError;

#[derive(Default)]
pub(crate) struct PreallocationPools(
    Mutex<BTreeMap<PoolKey, Arc<PrefetchPool<PreallocationSource>>>>,
);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PoolKey {
    shard: ShardId,
    plan: ExtentPlan,
}

/// A transient file with placed blocks. Dropping it aborts the file.
struct BlockPreallocation {
    holder: Arc<TransientFile>,
    placed: Vec<PlacedBlock>,
}

#[derive(Clone)]
struct PreallocationSource {
    client: Client,
    dir: InodeId,
    key: PoolKey,
}

impl PoolSource for PreallocationSource {
    type Item = BlockPreallocation;
    const LIFETIME: Duration = Duration::from_secs(10);
    const BATCH_MAX: u8 = PREALLOCATION_EXTENTS_MAX;
    /// A preallocation that stays unused costs erasures.
    const USES_MIN: usize = 4;

    fn fetch_items(
        self,
        count: u8,
        wanted: Option<CancellationToken>,
    ) -> BoxFuture<'static, Result<Vec<BlockPreallocation>, ClientError>> {
        Box::pin(async move {
            let (Self { client, key, .. }, inner) = (&self, &self.client.inner);
            let (map, plan) = (inner.cluster.map(), key.plan);
            let exclude =
                choose_exclusions(&map, plan, PAGE_BYTES as u64, &avoided_disks(&inner.disks));
            let request = PreallocateExtents {
                dir: inner.shards.existing_directory(self.dir),
                extent: NewExtent::for_preallocation(plan.placement, plan.scheme, exclude),
                count,
            };
            let preallocated = inner.shards.change_deferred(
                key.shard,
                request,
                wanted.as_ref(),
                client.deadline(),
            );
            let preallocations = preallocated
                .await?
                .into_iter()
                .map(|it| BlockPreallocation {
                    holder: TransientFile::new(client.clone(), it.file, it.cookie),
                    placed: it.blocks,
                });
            Ok(preallocations.collect())
        })
    }
}

impl FileWriter {
    /// Stores all bytes of a small file in preallocated blocks. Returns `None` if there is no
    /// preallocation.
    ///
    /// The bytes stay in the tail, so that the file can go on after a refusal.
    pub(super) async fn store_preallocated(
        &mut self,
    ) -> Result<Option<PreallocatedExtent>, ClientError> {
        let size = self.len();
        let is_in_memory = size == self.tail.len() as u64 && self.tail.spooled_chunks() == 0;
        if !self.reserved || !is_in_memory || size > PREALLOCATED_BLOCK_BYTES_MAX {
            return Ok(None);
        }
        let policies = self.policies().await?;
        let PieceContent::Blocks(bytes) = PieceContent::classify(self.tail.to_rope(), &policies)
        else {
            return Ok(None);
        };
        let plan = policies.plan_extent(size);
        let inner = &self.client.inner;
        if plan.interim.is_some()
            && plan_around_outage(
                &inner.cluster.map(),
                plan,
                &avoided_disks(&inner.disks).failed,
            )
            .is_some()
        {
            return Ok(None);
        }
        let key = PoolKey {
            shard: self.shard,
            plan,
        };
        let (client, dir) = (self.client.clone(), self.dir);
        let Some(BlockPreallocation { holder, placed }) =
            take_preallocation(PreallocationSource { client, dir, key }).await?
        else {
            return Ok(None);
        };
        let encoded = encode(&bytes, plan, &self.client.inner.chunks);
        let encoded = encoded.map_err(|_| Refusal::BadPolicy(BadPolicy::Scheme))?;
        let (layout, checksums) = (encoded.layout, encoded.checksums.clone());
        if layout.block_bytes() > PREALLOCATED_BLOCK_BYTES_MAX {
            return Ok(None);
        }
        let upload = Box::pin(store_blocks(&holder, 0, encoded, placed));
        let stored = match layout.block_bytes() <= QUEUED_BYTES_MAX as u64 {
            true => (self.client.inner.block_queues.groups.run_upload(upload)).await,
            false => upload.await,
        };
        let proofs = match stored {
            Err(error) if needs_interim_form(plan, &error) => return Ok(None),
            stored => stored?.proofs,
        };
        let holder = self.preallocation.insert(holder);
        Ok(Some(PreallocatedExtent {
            preallocation: holder.file,
            cookie: holder.cookie,
            size,
            layout,
            checksums,
            proofs,
        }))
    }
}

/// Takes a preallocation if its disks still look healthy.
async fn take_preallocation(
    source: PreallocationSource,
) -> Result<Option<BlockPreallocation>, ClientError> {
    let inner = source.client.inner.clone();
    let pool = Arc::clone(
        inner
            .preallocation_pools
            .0
            .lock()
            .entry(source.key)
            .or_default(),
    );
    let preallocation = match pool.take_item(source).await {
        Err(ClientError::Refused(_)) => None, // the writer asks by itself, with fewer exclusions
        taken => taken?,
    };
    let (map, failed) = (inner.cluster.map(), avoided_disks(&inner.disks).failed);
    let takes_writes = |block: &PlacedBlock| {
        let disk_id = block.facts.disk_id;
        !failed.contains(&disk_id) && map.disk(disk_id).is_some_and(|it| it.state.takes_writes())
    };
    Ok(preallocation.filter(|preallocation| preallocation.placed.iter().all(takes_writes)))
}
