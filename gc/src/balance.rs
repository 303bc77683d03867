//! Moves blocks from full disks to emptier ones, with the steps of repair.
//!
//! A moved block frees its space only when it is collected, some minutes later. So a round moves no
//! more than its plan says, and the next round waits for that.

use std::cell::Cell;
use std::collections::BTreeMap;

use eggs_client::{Client, ClientError};
use eggs_proto::{
    DiskId, Extent, ExtentBody, InodeId, Refusal, SHARD_COUNT, ShardId, StorageClass,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::mpsc;

use crate::control::WorkControl;
use crate::planning::{BalancePlan, blocks_of};
use crate::repairer::ScrubCluster;
use crate::shard_reader::{ExtentPages, FilesOnDisks, extent_at, is_outdated};

/// Extents whose blocks move at the same time.
const EXTENTS_PARALLEL: usize = 4;

/// Where the last round has stopped. The next one continues there, so that no round reads the
/// extents again that an earlier one could not move.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BalancePosition {
    shard: u8,
    /// The last file of the shard that is done.
    after: Option<InodeId>,
    /// The next file, and the offset that the round has reached in it.
    within: Option<(InodeId, u64)>,
}

/// Moves this collector's part of the blocks that disks have above the average.
pub(crate) async fn run_round(
    client: &Client,
    repairer: &impl ScrubCluster,
    work: &WorkControl,
    position: &Cell<BalancePosition>,
) -> Result<(), ClientError> {
    let map = repairer.current_map().await?;
    let mut shards = Vec::from_iter(ShardId::all().filter(|shard| repairer.is_mine(*shard)));
    let plans =
        [StorageClass::Flash, StorageClass::Hdd].map(|class| BalancePlan::for_class(&map, class));
    let mut sources = BTreeMap::new();
    for plan in &plans {
        sources.extend(plan.excess.iter().map(|(source, excess)| {
            let left = Cell::new(excess / SHARD_COUNT as u64 * shards.len() as u64);
            (*source, FullDisk { plan, left })
        }));
    }
    work.left
        .set(sources.values().map(|disk| disk.left.get()).sum());
    let round = &BalanceRound {
        client,
        repairer,
        work,
        sources,
        position,
    };
    let first = shards.partition_point(|shard| shard.0 < position.get().shard);
    shards.rotate_left(first);
    if position.get().within.is_some() {
        shards.extend(shards.first().copied()); // its beginning comes last
    }
    let (sender, mut receiver) = mpsc::channel(1);
    let search = async move {
        // A shard that does not answer must not keep the round from the others.
        let mut searched = Ok(());
        for shard in shards.into_iter().take_while(|_| round.has_excess()) {
            searched = searched.and(round.search_shard(shard, &sender).await);
        }
        Ok(searched)
    };
    let found = stream::poll_fn(|context| receiver.poll_recv(context)).map(Ok);
    let moves = found.try_for_each_concurrent(EXTENTS_PARALLEL, |it| round.move_extent(it));
    futures::try_join!(search, moves)?.0
}

struct FullDisk<'a> {
    plan: &'a BalancePlan,
    /// Bytes that it still has to give away, without those of running moves.
    left: Cell<u64>,
}

struct BalanceRound<'a, H> {
    client: &'a Client,
    repairer: &'a H,
    work: &'a WorkControl,
    sources: BTreeMap<DiskId, FullDisk<'a>>,
    position: &'a Cell<BalancePosition>,
}

impl<H: ScrubCluster> BalanceRound<'_, H> {
    fn has_excess(&self) -> bool {
        self.sources.values().any(|disk| disk.left.get() > 0)
    }

    fn is_source(&self, disk_id: &DiskId) -> bool {
        self.sources
            .get(disk_id)
            .is_some_and(|it| it.left.get() > 0)
    }

    async fn search_shard(
        &self,
        shard: ShardId,
        found: &mpsc::Sender<(InodeId, Extent)>,
    ) -> Result<(), ClientError> {
        let start = BalancePosition {
            shard: shard.0,
            ..BalancePosition::default()
        };
        let mut at = Some(self.position.get())
            .filter(|it| it.shard == shard.0)
            .unwrap_or(start);
        let disks = self.sources.keys().filter(|it| self.is_source(it));
        let mut lists = FilesOnDisks::new(shard, disks, at.after);
        while lists.has_more() {
            for (file, disks) in lists.read_next(self.repairer).await? {
                let offset = at.within.filter(|it| it.0 == file).map_or(0, |it| it.1);
                let mut pages = ExtentPages::from_offset(file, offset);
                while pages.has_more() && disks.iter().any(|it| self.is_source(it)) {
                    for extent in pages.read_next(self.repairer).await? {
                        if !self.has_excess() {
                            return Ok(());
                        }
                        at.within = Some((file, extent.offset));
                        self.position.set(at);
                        let _closed_after_an_error = found.send((file, extent)).await;
                    }
                }
                at.after = Some(file);
            }
        }
        let shard = shard.0.wrapping_add(1);
        self.position.set(BalancePosition { shard, ..start });
        Ok(())
    }

    async fn move_extent(&self, (file, mut extent): (InodeId, Extent)) -> Result<(), ClientError> {
        let mut disks = Vec::from_iter(blocks_of(&extent).iter().map(|block| block.location()));
        disks.sort_unstable();
        disks.dedup();
        let mut is_current = true;
        for source in disks.into_iter().filter(|it| self.is_source(it)) {
            if !is_current {
                let Some(current) = extent_at(self.repairer, file, extent.offset).await? else {
                    return Ok(());
                };
                extent = current;
            }
            is_current = self.move_blocks(file, &extent, source).await? == 0;
        }
        Ok(())
    }

    /// Returns the bytes that have left the disk.
    async fn move_blocks(
        &self,
        file: InodeId,
        extent: &Extent,
        source: DiskId,
    ) -> Result<u64, ClientError> {
        let FullDisk { plan, left } = &self.sources[&source];
        let indexes = plan.movable_blocks(&self.repairer.map(), extent, source);
        let ExtentBody::Blocks { layout, .. } = &extent.body else {
            return Ok(0);
        };
        let claimed = left.get().min(layout.block_bytes() * indexes.len() as u64);
        if claimed == 0 {
            return Ok(0);
        }
        left.update(|left| left - claimed);
        let maintenance = self.client.maintenance();
        let bytes = match maintenance
            .move_blocks(file, extent, &indexes, &plan.avoid)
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
        left.update(|left| left + claimed.saturating_sub(bytes));
        self.work.record_progress(claimed.min(bytes));
        self.work.throttle_transfer(2 * bytes).await; // read and written
        Ok(bytes)
    }
}
