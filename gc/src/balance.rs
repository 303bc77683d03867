//! Moves blocks from full disks to emptier ones, with the steps of repair.
//!
//! A moved block frees its space only when it is collected, some minutes later. So a round moves no
//! more than its plan says, and the next round waits for that.

use std::cell::Cell;

use eggs_client::{Client, ClientError};
use eggs_proto::{DiskId, Extent, InodeId, Refusal, SHARD_COUNT, ShardId, StorageClass};
use futures::{StreamExt as _, stream};

use crate::control::WorkControl;
use crate::planning::BalancePlan;
use crate::repairer::ScrubCluster;
use crate::shard_reader::{ExtentPages, InodeList, is_outdated};

/// Disks that give blocks away at the same time.
const DISKS_PARALLEL: usize = 4;
/// Files per query.
const PAGE: u32 = 256;

/// Moves this collector's part of the blocks that disks have above the average.
pub(crate) async fn run_round(
    client: &Client,
    repairer: &impl ScrubCluster,
    work: &WorkControl,
) -> Result<(), ClientError> {
    let map = repairer.current_map().await?;
    let shards: Vec<_> = ShardId::all()
        .filter(|shard| repairer.is_mine(*shard))
        .collect();
    let plans =
        [StorageClass::Flash, StorageClass::Hdd].map(|class| BalancePlan::for_class(&map, class));
    let mut disks = Vec::new();
    for plan in &plans {
        disks.extend(plan.excess.iter().map(|(&source, excess)| FullDisk {
            client,
            repairer,
            work,
            plan,
            source,
            left: Cell::new(excess / SHARD_COUNT as u64 * shards.len() as u64),
        }));
    }
    work.left
        .set(disks.iter().map(|disk| disk.left.get()).sum());
    let moves = stream::iter(&disks).map(|disk| disk.move_excess(&shards));
    let results: Vec<_> = moves.buffer_unordered(DISKS_PARALLEL).collect().await;
    results.into_iter().collect()
}

struct FullDisk<'a, H> {
    client: &'a Client,
    repairer: &'a H,
    work: &'a WorkControl,
    plan: &'a BalancePlan,
    source: DiskId,
    /// Bytes that it still has to give away.
    left: Cell<u64>,
}

impl<H: ScrubCluster> FullDisk<'_, H> {
    async fn move_excess(&self, shards: &[ShardId]) -> Result<(), ClientError> {
        for shard in shards {
            let mut pages = InodeList::FilesOn(self.source).pages(*shard, PAGE);
            while pages.has_more && self.left.get() > 0 {
                for file in pages.read_next(self.repairer).await? {
                    self.move_file(file).await?;
                }
            }
        }
        Ok(())
    }

    async fn move_file(&self, file: InodeId) -> Result<(), ClientError> {
        let mut pages = ExtentPages::of_file(file);
        while pages.has_more() && self.left.get() > 0 {
            let page = pages.read_next(self.repairer).await?;
            for extent in page.iter().take_while(|_| self.left.get() > 0) {
                self.move_block(file, extent).await?;
            }
        }
        Ok(())
    }

    async fn move_block(&self, file: InodeId, extent: &Extent) -> Result<(), ClientError> {
        let map = self.repairer.map();
        let indexes = self.plan.movable_blocks(&map, extent, self.source);
        if indexes.is_empty() {
            return Ok(());
        }
        let bytes = match self
            .client
            .maintenance()
            .move_blocks(file, extent, &indexes, &self.plan.avoid)
            .await
        {
            Ok(moved) => moved.bytes,
            Err(
                ClientError::Refused(
                    Refusal::Changed | Refusal::NotFound | Refusal::NoSpace { .. },
                )
                | ClientError::Damaged { .. },
            ) => 0,
            Err(_) if is_outdated(self.repairer, file, extent).await => 0,
            Err(error) => return Err(error),
        };
        let before = self.left.replace(self.left.get().saturating_sub(bytes));
        self.work.record_progress(before.min(bytes));
        self.work.throttle_transfer(2 * bytes).await; // read and written
        Ok(())
    }
}
