//! The collector: the passes of `eggs_gc`, its requests going over the simulated network.

use std::time::Duration;

use eggs_client::ClientError;
use eggs_gc::planning::{PassFacts, PassSchedule};
use eggs_gc::{Cluster, Erasure, PassMemory, PassResult, ShardReader};
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::block::{
    BlockErased, BlockRefusal, BlockReply, BlockRequest, EraseBlock, StoreForwards,
};
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::forward::ExtentForward;
use eggs_proto::shard::{
    GarbageBlock, GetUsage, InodePage, ShardChange, ShardQuery, ShardReply, Usage,
};
use eggs_proto::{GroupId, InodeId, MacTag, ShardId};

use crate::client::{Client, Failure};

/// How long the collector waits for anything, in seconds.
pub(crate) const TIMEOUT_S: u64 = 5;
/// Between passes while the cluster is in use.
const INTERVAL: Duration = Duration::from_secs(10);

/// Collects until its process dies.
pub(crate) async fn collect_for_ever(client: Client) {
    let cadence = PassSchedule { interval: INTERVAL };
    let mut memory = PassMemory::default();
    let cluster = Simulated(client);
    loop {
        let began_us = cluster.0.sim.now_us();
        let PassResult { stats, facts, .. } = eggs_gc::pass(&cluster, &mut memory).await;
        let took = Duration::from_micros(cluster.0.sim.now_us() - began_us);
        let pause = cadence.pause_after(&PassFacts { took, ..facts });
        cluster.0.sim.with(|world| {
            for (count, what) in [
                (stats.files, "files"),
                (stats.versions, "versions"),
                (stats.directories, "directories"),
                (stats.blocks, "blocks"),
                (stats.waiting, "waiting"),
                (stats.failures, "failures"),
            ] {
                if count > 0 {
                    world.coverage.hit(format!("a pass with {what}"));
                }
            }
        });
        cluster.0.sim.sleep_us(pause.as_micros() as u64).await;
    }
}

/// Asks a shard. A shard without a group has had no request, so it is empty.
pub(crate) async fn query(
    client: &Client,
    shard: ShardId,
    asked: ShardQuery,
) -> Result<ShardReply, ClientError> {
    let group = GroupId::of_shard(shard);
    let untouched = shard != InodeId::ROOT.shard()
        && client.sim.with(|world| !world.groups.contains_key(&group));
    if untouched && asked == ShardQuery::Usage(GetUsage) {
        return Ok(ShardReply::Usage(Usage::default()));
    }
    if untouched && matches!(asked, ShardQuery::FilesOnDisk(_)) {
        let (inodes, more) = (Vec::new(), false);
        return Ok(ShardReply::Inodes(InodePage { inodes, more }));
    }
    let deadline_us = client.deadline(TIMEOUT_S);
    client.query(shard, asked, deadline_us).await.map_err(error)
}

/// The simulated cluster as the collector sees it.
struct Simulated(Client);

impl ShardReader for Simulated {
    async fn send_query(
        &self,
        shard: ShardId,
        asked: ShardQuery,
    ) -> Result<ShardReply, ClientError> {
        let mut answer = query(&self.0, shard, asked).await;
        if let Ok(ShardReply::Usage(usage)) = &mut answer
            && planted(Bug::VersionCollectedTooYoung)
        {
            // As if ages counted by a clock that is ahead.
            usage.logged = usage.now.plus_ms(3_600_000);
        }
        answer
    }
}

impl Cluster for Simulated {
    fn is_mine(&self, _: ShardId) -> bool {
        true
    }

    async fn send_change(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError> {
        let deadline_us = self.0.deadline(TIMEOUT_S);
        self.0
            .change(shard, change, deadline_us)
            .await
            .map_err(error)
    }

    async fn set_aside(&self, file: InodeId, place: EntryName) -> Result<(), ClientError> {
        let operation = CdcOperation::SetAside { file, place };
        let answer = self.0.transact(operation, self.0.deadline(TIMEOUT_S));
        answer.await.map(drop).map_err(error)
    }

    async fn store_forwards(&self, _: ShardId, new: &[ExtentForward]) -> Result<(), ClientError> {
        let disks: Vec<_> = self
            .0
            .sim
            .with(|world| world.disks.keys().copied().collect());
        for disk_id in disks {
            let forwards = new.to_vec();
            let request = BlockRequest::StoreForwards(StoreForwards { disk_id, forwards });
            if self.0.block(disk_id, request).await.is_ok() {
                return Ok(());
            }
        }
        Err(error(Failure::TooLate))
    }

    async fn erase_block(&self, block: &GarbageBlock, capability: MacTag) -> Erasure {
        let request = BlockRequest::Erase(EraseBlock {
            facts: block.facts,
            write_expiry: block.write_expiry,
            capability,
        });
        match self.0.block(block.facts.disk_id, request).await {
            Ok(BlockReply::Erased(BlockErased { proof })) => Erasure::Erased(proof),
            Err(Failure::Block(BlockRefusal::WrongDisk | BlockRefusal::Overloaded)) => {
                Erasure::DiskDown
            }
            Err(Failure::Block(refusal)) => Erasure::Refused(refusal),
            Ok(_) | Err(Failure::TooLate | Failure::Refused(_)) => Erasure::DiskDown,
        }
    }
}

pub(crate) fn error(failure: Failure) -> ClientError {
    match failure {
        Failure::Refused(refusal) => ClientError::Refused(refusal),
        Failure::Block(_) | Failure::TooLate => ClientError::Unreachable {
            what: "a shard".into(),
            cause: "simulated".into(),
        },
    }
}
