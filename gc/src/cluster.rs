//! The collector's interface to the cluster. Tests implement it in memory.

use std::time::Duration;

use bytes::Bytes;
use eggs_client::{Client, ClientError, shard_reply};
use eggs_proto::block::{BlockErased, BlockRefusal, EraseBlock};
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::forward::ExtentForward;
use eggs_proto::registry::GetSettings;
use eggs_proto::retention::RetentionLocks;
use eggs_proto::shard::{
    ChangeRequest, GarbageBlock, QuietShard, ShardChange, ShardQuery, ShardReply,
};
use eggs_proto::{DiskId, DiskState, FeatureLevel, InodeId, LevelRange, MacTag, NodeId, ShardId};

use crate::forwards;
use crate::planning::is_shard_of;
use crate::shard_reader::ShardReader;

/// Timeout of a request. A disk that does not answer gets its turn in the next pass.
const TIMEOUT: Duration = Duration::from_secs(5);

/// A decommissioned disk with a more recent report still answers.
const HEARD_OF_MS: u64 = 30_000;

/// The result of erasing a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Erasure {
    /// The block is erased; contains the proof.
    Erased(MacTag),
    /// The disk does not answer. This pass skips its other blocks.
    DiskDown,
    Refused(BlockRefusal),
}

/// The collector's interface to the cluster.
pub trait Cluster: ShardReader {
    async fn send_change(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError>;

    /// Performs a change and returns the reply to this kind of change.
    async fn change<C: ChangeRequest>(
        &self,
        shard: ShardId,
        change: C,
    ) -> Result<C::Reply, ClientError> {
        shard_reply(shard, self.send_change(shard, change.into()).await?)
    }

    /// Asks the coordinator to make a draft an old version in a directory of another shard.
    async fn set_aside(&self, file: InodeId, place: EntryName) -> Result<(), ClientError>;

    /// The retention locks, as far as they are known. Shards enforce them in any case.
    async fn retention_locks(&self) -> RetentionLocks {
        RetentionLocks::default()
    }

    /// The feature level of the cluster.
    fn level(&self) -> FeatureLevel {
        LevelRange::SUPPORTED.newest
    }

    /// Returns true if this collector works on a shard.
    fn is_mine(&self, shard: ShardId) -> bool;

    /// Stores forwards of a shard durably on several disks.
    async fn store_forwards(
        &self,
        shard: ShardId,
        forwards: &[ExtentForward],
    ) -> Result<(), ClientError>;

    async fn erase_block(&self, block: &GarbageBlock, capability: MacTag) -> Erasure;
}

pub(crate) struct RemoteCluster {
    client: Client,
    node: NodeId,
}

impl RemoteCluster {
    pub fn new(client: &Client, node: NodeId) -> Self {
        let client = client.with_timeout(TIMEOUT);
        Self { client, node }
    }

    /// The client, with a short timeout.
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// Returns true if the disk probably answers. This includes disks that the operator has set
    /// aside, and recently seen decommissioned ones, which should end up empty.
    pub fn may_answer(&self, disk_id: DiskId) -> bool {
        let map = self.client.map();
        map.disk(disk_id).is_some_and(|info| match info.state {
            DiskState::Active | DiskState::NoRead | DiskState::NoWrite => true,
            DiskState::Stale => false,
            DiskState::Decommissioned => map.time.ms_since(info.last_seen) < HEARD_OF_MS,
        })
    }
}

impl ShardReader for RemoteCluster {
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

impl Cluster for RemoteCluster {
    fn level(&self) -> FeatureLevel {
        self.client.map().level
    }

    async fn send_change(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError> {
        self.client.shard_change(shard, change).await
    }

    async fn set_aside(&self, file: InodeId, place: EntryName) -> Result<(), ClientError> {
        self.client
            .run_transaction(CdcOperation::SetAside { file, place })
            .await
    }

    async fn retention_locks(&self) -> RetentionLocks {
        let settings = self.client.call_registry(GetSettings);
        settings.await.unwrap_or_default().retention_locks
    }

    fn is_mine(&self, shard: ShardId) -> bool {
        is_shard_of(&self.client.map(), self.node, shard)
    }

    async fn store_forwards(
        &self,
        shard: ShardId,
        forwards: &[ExtentForward],
    ) -> Result<(), ClientError> {
        forwards::store_forwards(&self.client, shard, forwards).await
    }

    async fn erase_block(&self, block: &GarbageBlock, capability: MacTag) -> Erasure {
        let disk_id = block.facts.disk_id;
        if !self.may_answer(disk_id) {
            return Erasure::DiskDown;
        }
        let request = EraseBlock {
            facts: block.facts,
            write_expiry: block.write_expiry,
            capability,
        };
        match self
            .client
            .block_request(disk_id, request, Bytes::new())
            .await
        {
            Ok((BlockErased { proof }, _)) => Erasure::Erased(proof),
            Err(ClientError::Block { refusal, .. }) => classify_refusal(refusal),
            Err(_) => Erasure::DiskDown,
        }
    }
}

/// Distinguishes refusals of the whole disk from refusals of one block.
fn classify_refusal(refusal: BlockRefusal) -> Erasure {
    match refusal {
        BlockRefusal::WrongDisk | BlockRefusal::DiskFailed(_) | BlockRefusal::Overloaded => {
            Erasure::DiskDown
        }
        BlockRefusal::NotFound
        | BlockRefusal::BadCapability
        | BlockRefusal::Expired
        | BlockRefusal::BadPayload
        | BlockRefusal::WasErased
        | BlockRefusal::BadRange
        | BlockRefusal::NoSpace
        | BlockRefusal::Damaged
        | BlockRefusal::Forbidden
        | BlockRefusal::Denied(_)
        | BlockRefusal::Malformed
        | BlockRefusal::Unreadable
        | BlockRefusal::Unsupported => Erasure::Refused(refusal),
    }
}
