//! The interfaces of repair, scrubbing and ageing to the cluster. Tests and the simulation
//! implement them in memory.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
pub(crate) use eggs_client::maintenance::BlockCondition;
use eggs_client::maintenance::{ReformCause, Repaired};
use eggs_client::{Client, ClientError, FileInDirectory};
use eggs_proto::block::{BlockPositions, DamagedBlock, ListDamagedBlocks, LocateBlocks};
use eggs_proto::shard::{
    DirectoryCursor, MarkBlocks, QuietShard, ShardChange, ShardQuery, ShardReply,
};
use eggs_proto::{
    Attributes, BlockId, ClusterMap, DiskId, Extent, ExtentBlock, ExtentPlan, InodeId, NodeId,
    ShardId,
};
use tokio::sync::Semaphore;

use crate::control::WorkControl;
use crate::planning::{RepairTraffic, ShardAssignment, conversion_obstacle, is_shard_of};
use crate::shard_reader::{ShardReader, is_outdated};

/// Timeout of a request, long enough to read and write whole blocks.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the list of damage. One server that does not answer delays the lists of all.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);
/// Extents that get another form at the same time. Each takes four times its size in memory.
const REFORMS_PARALLEL: usize = 4;

/// What came of the attempt to give an extent another form.
pub enum Reform {
    /// Its new blocks have so many bytes.
    Done { bytes: u64 },
    /// No other form would help now.
    Pointless,
    /// This plan would help, but too few disks take its blocks.
    Obstructed(ExtentPlan),
}

pub trait RepairCluster: ShardReader {
    /// The cached cluster map. Its times may be old.
    fn map(&self) -> Arc<ClusterMap>;

    /// The cluster map with current times, which tell how long a disk has been silent.
    async fn current_map(&self) -> Result<Arc<ClusterMap>, ClientError>;

    /// The files whose lost blocks this collector rebuilds.
    fn shard_assignment(&self) -> ShardAssignment;

    /// Rebuilds blocks of an extent; see [`Maintenance::repair_extent`].
    async fn repair_extent(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError>;

    /// Stores an extent anew in the form of its policy, if that helps; see
    /// [`Maintenance::find_full_form`].
    async fn reform_extent(
        &self,
        _file: InodeId,
        _extent: &Extent,
        _lost: &[u8],
        _cause: ReformCause,
    ) -> Result<Reform, ClientError> {
        Ok(Reform::Pointless)
    }

    /// Learns how many files still have blocks to repair. A file counts once for each lost disk.
    fn note_files_left(&self, _files: u64) {}
}

/// The interface of scrubbing to the cluster. It also repairs what it finds.
pub(crate) trait ScrubCluster: RepairCluster {
    /// Returns true if this collector works on a shard.
    fn is_mine(&self, shard: ShardId) -> bool;

    /// Lets the disk read and verify a block.
    async fn check_block(&self, block: &ExtentBlock, bytes: u64) -> BlockCondition;

    /// Records the results of checks in the metadata.
    async fn mark_blocks(&self, marks: MarkBlocks) -> Result<(), ClientError>;

    /// See [`Maintenance::report_if_absent`].
    async fn report_if_absent(&self, _block: &ExtentBlock) -> Result<(), ClientError> {
        Ok(())
    }

    /// Returns false while the operator has paused this work. Damage is then only marked.
    fn may_repair(&self) -> bool {
        true
    }

    /// Returns where blocks lie on their disk. Returns no positions if the disk cannot tell.
    async fn locate_blocks(&self, disk_id: DiskId, blocks: Vec<BlockId>) -> Vec<u64>;

    /// Lists confirmed damage on all disks of the process that serves `disk_id`.
    async fn list_damaged(&self, disk_id: DiskId) -> Result<Vec<DamagedBlock>, ClientError>;
}

/// The interface of the policy `hdd` to the cluster.
pub(crate) trait AgeingCluster: ScrubCluster {
    async fn change_shard(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError>;

    /// Copies blocks of an extent to disks of its class; see [`Maintenance::move_blocks`].
    async fn move_blocks(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError>;

    /// Returns the attributes of some entries of a directory, and where further entries begin.
    async fn list_attributes(
        &self,
        dir: InodeId,
        after: Option<DirectoryCursor>,
    ) -> Result<(Vec<Attributes>, Option<DirectoryCursor>), ClientError>;
}

pub(crate) struct RemoteRepairCluster<'a> {
    client: Client,
    node: NodeId,
    work: &'a WorkControl,
    reforms: Semaphore,
}

impl<'a> RemoteRepairCluster<'a> {
    pub fn new(client: &Client, node: NodeId, work: &'a WorkControl) -> Self {
        Self {
            client: client.with_timeout(TIMEOUT),
            node,
            work,
            reforms: Semaphore::new(REFORMS_PARALLEL),
        }
    }
}

impl ShardReader for RemoteRepairCluster<'_> {
    async fn send_query(
        &self,
        shard: ShardId,
        query: ShardQuery,
    ) -> Result<ShardReply, ClientError> {
        self.client.shard_query(shard, query).await
    }

    async fn quiet_shards(&self) -> Vec<QuietShard> {
        self.client.quiet_shards().await
    }
}

impl RepairCluster for RemoteRepairCluster<'_> {
    fn map(&self) -> Arc<ClusterMap> {
        self.client.map()
    }

    async fn current_map(&self) -> Result<Arc<ClusterMap>, ClientError> {
        self.client.refresh_silences().await
    }

    fn shard_assignment(&self) -> ShardAssignment {
        ShardAssignment::for_collector(&self.client.map(), self.node)
    }

    async fn repair_extent(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError> {
        let traffic = RepairTraffic::for_extent(extent, indexes.len());
        self.work.limit.take(traffic.charged).await;
        let repaired = self
            .client
            .maintenance()
            .repair_extent(file, extent, indexes)
            .await?;
        self.work.count_bytes(traffic.bytes);
        Ok(repaired)
    }

    async fn reform_extent(
        &self,
        file: InodeId,
        extent: &Extent,
        lost: &[u8],
        cause: ReformCause,
    ) -> Result<Reform, ClientError> {
        let maintenance = self.client.maintenance();
        let found = maintenance
            .find_full_form(file, extent, lost, cause)
            .await?;
        let Some((dir, outdated)) = found else {
            return Ok(Reform::Pointless);
        };
        if conversion_obstacle(&self.client.map(), &outdated).is_some() {
            return Ok(Reform::Obstructed(outdated.plan));
        }
        let _memory = self.reforms.acquire().await;
        // The extent may have followed a file that shares it.
        if is_outdated(self, file, &outdated.extent).await {
            return Ok(Reform::Done { bytes: 0 });
        }
        let written = outdated.layout().physical_bytes();
        let traffic = 2 * outdated.extent.size + written; // read, written, read back
        self.work.limit.take(traffic).await;
        let owner = FileInDirectory { dir, file };
        Box::pin(maintenance.convert_extent(owner, &outdated)).await?;
        self.work.count_bytes(traffic);
        Ok(Reform::Done { bytes: written })
    }

    fn note_files_left(&self, files: u64) {
        self.work.left.set(files);
    }
}

impl ScrubCluster for RemoteRepairCluster<'_> {
    fn is_mine(&self, shard: ShardId) -> bool {
        is_shard_of(&self.client.map(), self.node, shard)
    }

    async fn check_block(&self, block: &ExtentBlock, bytes: u64) -> BlockCondition {
        self.client.maintenance().check_block(block, bytes).await
    }

    async fn mark_blocks(&self, marks: MarkBlocks) -> Result<(), ClientError> {
        self.client.shard_change(marks.file.shard(), marks).await
    }

    async fn report_if_absent(&self, block: &ExtentBlock) -> Result<(), ClientError> {
        self.client.maintenance().report_if_absent(block).await
    }

    fn may_repair(&self) -> bool {
        !self.work.is_paused()
    }

    async fn locate_blocks(&self, disk_id: DiskId, blocks: Vec<BlockId>) -> Vec<u64> {
        let request = LocateBlocks { disk_id, blocks };
        match self
            .client
            .block_request(disk_id, request, Bytes::new())
            .await
        {
            Ok((BlockPositions { positions }, _)) => positions,
            Err(_) => Vec::new(),
        }
    }

    async fn list_damaged(&self, disk_id: DiskId) -> Result<Vec<DamagedBlock>, ClientError> {
        let request = ListDamagedBlocks { disk_id };
        let client = self.client.with_timeout(LIST_TIMEOUT);
        let (damaged, _) = client.block_request(disk_id, request, Bytes::new()).await?;
        Ok(damaged.blocks)
    }
}

impl AgeingCluster for RemoteRepairCluster<'_> {
    async fn change_shard(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError> {
        self.client.shard_change(shard, change).await
    }

    async fn move_blocks(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError> {
        let maintenance = self.client.maintenance();
        maintenance.move_blocks(file, extent, indexes, &[]).await
    }

    async fn list_attributes(
        &self,
        dir: InodeId,
        after: Option<DirectoryCursor>,
    ) -> Result<(Vec<Attributes>, Option<DirectoryCursor>), ClientError> {
        let page = self.client.list_with_attributes(dir, after, 1024).await?;
        let all = page.entries.iter().filter_map(|it| it.dentry.attributes);
        Ok((all.collect(), page.cursor().filter(|_| page.more)))
    }
}
