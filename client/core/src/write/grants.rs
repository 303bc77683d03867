//! Blocks that the shard grants ahead, so that a small file needs only one commit (ADR 86).
//!
//! There is one pool for each shard and way of storing. The grants of one request are on the same
//! disks, so files that are written together share their requests to those.
//!
//! **Invariant:** each grant takes one content.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::GrantExtents;
use eggs_proto::shard::{GrantedExtent, NewExtent, PlacedBlock};
use eggs_proto::{
    BadPolicy, GRANTED_BLOCK_BYTES_MAX, PAGE_BYTES, Refusal, Scheme, ShardId, StorageClass,
};
use eggs_proto::{GRANT_EXTENTS_MAX, InodeId};
use futures::future::BoxFuture;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::block_queue::QUEUED_BYTES_MAX;
use super::encode::encode;
use super::exclusions::{PlacementNeeds, avoided_services, choose_exclusions};
use super::piece::PieceContent;
use super::prefetch_pool::{PoolSource, PrefetchPool};
use super::store_blocks::store_blocks;
use super::transient::TransientFile;

use super::writer::FileWriter;
use crate::client::Client;
use crate::error::ClientError;

/// The pools of one client.
#[derive(Default)]
pub(crate) struct GrantPools(Mutex<BTreeMap<PoolKey, Arc<PrefetchPool<GrantSource>>>>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PoolKey {
    shard: ShardId,
    class: StorageClass,
    scheme: Scheme,
}

/// A transient file with placed blocks. Dropping it aborts the file.
struct BlockGrant {
    holder: Arc<TransientFile>,
    placed: Vec<PlacedBlock>,
}

#[derive(Clone)]
struct GrantSource {
    client: Client,
    dir: InodeId,
    key: PoolKey,
}

impl PoolSource for GrantSource {
    type Item = BlockGrant;
    const LIFETIME: Duration = Duration::from_secs(10);
    const BATCH_MAX: u8 = GRANT_EXTENTS_MAX;
    /// A grant that stays unused costs erasures.
    const USES_MIN: usize = 4;

    fn fetch_items(
        self,
        count: u8,
        wanted: Option<CancellationToken>,
    ) -> BoxFuture<'static, Result<Vec<BlockGrant>, ClientError>> {
        Box::pin(async move {
            let (Self { client, key, .. }, inner) = (&self, &self.client.inner);
            let needs = PlacementNeeds {
                class: key.class,
                block_bytes: PAGE_BYTES as u64,
                blocks: key.scheme.blocks(),
            };
            let exclude = choose_exclusions(&inner.cluster.map(), needs, &avoided_services(inner));
            let request = GrantExtents {
                dir: inner.existing_directory(self.dir),
                extent: NewExtent::for_grant(key.class, key.scheme, exclude),
                count,
            };
            let granted =
                inner.change_deferred(key.shard, request, wanted.as_ref(), client.deadline());
            let grants = granted.await?.into_iter().map(|it| BlockGrant {
                holder: TransientFile::new(client.clone(), it.file, it.cookie),
                placed: it.blocks,
            });
            Ok(grants.collect())
        })
    }
}

impl FileWriter {
    /// Stores all bytes of a small file in granted blocks. Returns `None` if there is no grant.
    ///
    /// The bytes stay in the tail, so that the file can go on after a refusal.
    pub(super) async fn store_granted(&mut self) -> Result<Option<GrantedExtent>, ClientError> {
        let size = self.len();
        if !self.reserved || size > self.tail.len() as u64 || size > GRANTED_BLOCK_BYTES_MAX {
            return Ok(None);
        }
        let policies = self.policies().await?;
        let PieceContent::Blocks(bytes) = PieceContent::classify(self.tail.to_rope(), &policies)
        else {
            return Ok(None);
        };
        let plan = policies.plan_extent(size);
        let key = PoolKey {
            shard: self.shard,
            class: plan.class,
            scheme: plan.scheme,
        };
        let (client, dir) = (self.client.clone(), self.dir);
        let Some(BlockGrant { holder, placed }) =
            take_grant(GrantSource { client, dir, key }).await?
        else {
            return Ok(None);
        };
        let encoded = encode(&bytes, plan, &self.client.inner.chunks);
        let encoded = encoded.map_err(|_| Refusal::BadPolicy(BadPolicy::Scheme))?;
        let (layout, checksums) = (encoded.layout, encoded.checksums.clone());
        if layout.block_bytes() > GRANTED_BLOCK_BYTES_MAX {
            return Ok(None);
        }
        let upload = Box::pin(store_blocks(&holder, 0, encoded, placed));
        let proofs = match layout.block_bytes() <= QUEUED_BYTES_MAX as u64 {
            true => {
                self.client
                    .inner
                    .block_queues
                    .groups
                    .run_upload(upload)
                    .await?
                    .proofs
            }
            false => upload.await?.proofs,
        };
        let holder = self.grant.insert(holder);
        Ok(Some(GrantedExtent {
            grant: holder.file,
            cookie: holder.cookie,
            size,
            layout,
            checksums,
            proofs,
        }))
    }
}

/// Takes a grant if its disks still look healthy.
async fn take_grant(source: GrantSource) -> Result<Option<BlockGrant>, ClientError> {
    let inner = source.client.inner.clone();
    let pool = Arc::clone(inner.grant_pools.0.lock().entry(source.key).or_default());
    let grant = match pool.take_item(source).await {
        Err(ClientError::Refused(_)) => None, // the writer asks by itself, with fewer exclusions
        taken => taken?,
    };
    let (map, failed) = (inner.cluster.map(), avoided_services(&inner).failed);
    let takes_writes = |block: &PlacedBlock| {
        let service = block.facts.service;
        !failed.contains(&service)
            && map
                .service(service)
                .is_some_and(|it| it.state.takes_writes())
    };
    Ok(grant.filter(|grant| grant.placed.iter().all(takes_writes)))
}
