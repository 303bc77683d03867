//! The interfaces of healing and scrubbing to the cluster. Tests and the simulation implement them
//! in memory.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
pub(crate) use eggs_client::BlockCondition;
use eggs_client::{Client, ClientError, Healed};
use eggs_proto::block::{BlockReply, BlockRequest, DamagedBlock};
use eggs_proto::shard::{MarkBlocks, ShardQuery, ShardReply};
use eggs_proto::{
    BlockId, BlockServiceId, ClusterMap, Extent, ExtentBlock, InodeId, NodeId, ShardId,
};

use crate::control::WorkControl;
use crate::planning::{HealTraffic, RepairShare, blocks_of, is_shard_of};

/// Timeout of a request, long enough to read and write whole blocks.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the list of damage. One server that does not answer delays the lists of all.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// The interface of healing to the cluster.
pub trait HealCluster {
    /// Performs a linearizable read.
    fn query(
        &self,
        shard: ShardId,
        query: ShardQuery,
    ) -> impl Future<Output = Result<ShardReply, ClientError>>;

    /// The cached cluster map. Its times may be old.
    fn map(&self) -> Arc<ClusterMap>;

    /// The cluster map with current times, which tell how long a disk has been silent.
    fn current_map(&self) -> impl Future<Output = Result<Arc<ClusterMap>, ClientError>>;

    /// The files whose lost blocks this collector rebuilds.
    fn repair_share(&self) -> RepairShare;

    /// Rebuilds blocks of an extent; see [`Client::heal_extent`].
    fn heal(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> impl Future<Output = Result<Healed, ClientError>>;

    /// Learns how many files still have blocks to heal. A file counts once for each lost disk.
    fn note_files_left(&self, _files: u64) {}
}

/// The interface of scrubbing to the cluster. It also heals what it finds.
pub(crate) trait ScrubCluster: HealCluster {
    /// Returns true if this collector works on a shard.
    fn is_mine(&self, shard: ShardId) -> bool;

    /// Lets the block service read and verify a block.
    fn check(&self, block: &ExtentBlock, bytes: u64) -> impl Future<Output = BlockCondition>;

    /// Records the results of checks in the metadata.
    fn mark(&self, marks: MarkBlocks) -> impl Future<Output = Result<(), ClientError>>;

    /// See [`Client::report_if_absent`].
    fn report_if_absent(
        &self,
        _block: &ExtentBlock,
    ) -> impl Future<Output = Result<(), ClientError>> {
        std::future::ready(Ok(()))
    }

    /// Returns false while the operator has paused this work. Damage is then only marked.
    fn may_heal(&self) -> bool {
        true
    }

    /// Returns where blocks lie on their disk. Returns no positions if the service cannot tell.
    fn locate(
        &self,
        service: BlockServiceId,
        blocks: Vec<BlockId>,
    ) -> impl Future<Output = Vec<u64>>;

    /// Lists confirmed damage on all disks of the process that serves `service`.
    fn damaged(
        &self,
        service: BlockServiceId,
    ) -> impl Future<Output = Result<Vec<DamagedBlock>, ClientError>>;
}

/// The real cluster.
pub(crate) struct RemoteHealCluster<'a> {
    client: Client,
    /// This collector.
    node: NodeId,
    work: &'a WorkControl,
}

impl<'a> RemoteHealCluster<'a> {
    pub fn new(client: &Client, node: NodeId, work: &'a WorkControl) -> Self {
        Self {
            client: client.with_timeout(TIMEOUT),
            node,
            work,
        }
    }
}

impl HealCluster for RemoteHealCluster<'_> {
    async fn query(&self, shard: ShardId, query: ShardQuery) -> Result<ShardReply, ClientError> {
        self.client.shard_query(shard, query).await
    }

    fn map(&self) -> Arc<ClusterMap> {
        self.client.map()
    }

    async fn current_map(&self) -> Result<Arc<ClusterMap>, ClientError> {
        self.client.refresh_silences().await
    }

    fn repair_share(&self) -> RepairShare {
        RepairShare::of(&self.client.map(), self.node)
    }

    async fn heal(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Healed, ClientError> {
        let traffic = HealTraffic::of(extent, indexes.len());
        self.work.limit.take(traffic.charged).await;
        let healed = self.client.heal_extent(file, extent, indexes).await?;
        self.work.count(traffic.bytes);
        Ok(healed)
    }

    fn note_files_left(&self, files: u64) {
        self.work.left.set(files);
    }
}

impl ScrubCluster for RemoteHealCluster<'_> {
    fn is_mine(&self, shard: ShardId) -> bool {
        is_shard_of(&self.client.map(), self.node, shard)
    }

    async fn check(&self, block: &ExtentBlock, bytes: u64) -> BlockCondition {
        self.client.check_block(block, bytes).await
    }

    async fn mark(&self, marks: MarkBlocks) -> Result<(), ClientError> {
        self.client.shard_change(marks.file.shard(), marks).await
    }

    async fn report_if_absent(&self, block: &ExtentBlock) -> Result<(), ClientError> {
        self.client.report_if_absent(block).await
    }

    fn may_heal(&self) -> bool {
        !self.work.is_paused()
    }

    async fn locate(&self, service: BlockServiceId, blocks: Vec<BlockId>) -> Vec<u64> {
        let request = BlockRequest::Locate { service, blocks };
        match self
            .client
            .block_request(service, request, Bytes::new())
            .await
        {
            Ok((BlockReply::Positions { positions }, _)) => positions,
            Ok(_) | Err(_) => Vec::new(),
        }
    }

    async fn damaged(&self, service: BlockServiceId) -> Result<Vec<DamagedBlock>, ClientError> {
        let request = BlockRequest::Damaged { service };
        match self
            .client
            .with_timeout(LIST_TIMEOUT)
            .block_request(service, request, Bytes::new())
            .await?
        {
            (BlockReply::Damaged { blocks }, _) => Ok(blocks),
            _ => Err(ClientError::Protocol {
                what: format!("block service {service}"),
            }),
        }
    }
}

/// Fetches a page of files, and whether more follow.
pub(crate) async fn files(
    healer: &impl HealCluster,
    shard: ShardId,
    query: ShardQuery,
) -> Result<(Vec<InodeId>, bool), ClientError> {
    match healer.query(shard, query).await? {
        ShardReply::Inodes { inodes, more } => Ok((inodes, more)),
        _ => Err(crate::pass::unexpected_reply(shard)),
    }
}

/// Fetches a page of a file's extents from `offset` on, and whether more follow. Returns no extents
/// if the file does not exist.
pub(crate) async fn extents(
    healer: &impl HealCluster,
    file: InodeId,
    offset: u64,
) -> Result<(Vec<Extent>, bool), ClientError> {
    let query = ShardQuery::Extents {
        file,
        offset,
        limit: EXTENTS_PER_QUERY,
        cookie: None,
        version: None,
    };
    match healer.query(file.shard(), query).await {
        Ok(ShardReply::Extents { extents, more, .. }) => Ok((extents, more)),
        Ok(_) => Err(crate::pass::unexpected_reply(file.shard())),
        Err(ClientError::Refused(_)) => Ok((Vec::new(), false)),
        Err(error) => Err(error),
    }
}

/// Fetches the extent that begins at `offset`, if it still exists.
pub(crate) async fn extent_at(
    healer: &impl HealCluster,
    file: InodeId,
    offset: u64,
) -> Result<Option<Extent>, ClientError> {
    let (page, _) = extents(healer, file, offset).await?;
    Ok(page.into_iter().find(|extent| extent.offset == offset))
}

/// Returns true if the file no longer has these blocks at this offset. Its content has changed
/// then, and the blocks may be erased, so a failure to read them is no damage.
pub(crate) async fn is_outdated(healer: &impl HealCluster, file: InodeId, extent: &Extent) -> bool {
    let ids = |extent| blocks_of(extent).iter().map(|block| block.block);
    match &extent_at(healer, file, extent.offset).await {
        Ok(Some(current)) => !ids(current).eq(ids(extent)),
        Ok(None) => true,
        Err(_) => false,
    }
}

const EXTENTS_PER_QUERY: u32 = 64;
