//! Reviews the extents on disks that changed their failure domain, or came back in an older state.
//!
//! The registry lists these disks, each with the shards that are left. The review reads only the
//! files on the disk, and no content unless it has to repair a block.
//!
//! **Invariant:** a shard counts as reviewed only after a look at each of its files found nothing
//! to do. A repair alone does not count.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_client::{Client, ClientError};
use eggs_cluster::ClusterClient;
use eggs_proto::location::{DiskReview, ReviewProgress};
use eggs_proto::registry::ListReviews;
use eggs_proto::{
    BlockState, DiskId, Epoch, Extent, ExtentBlock, ExtentBody, InodeId, LOCATE_BLOCKS_MAX, ShardId,
};
use futures::{StreamExt as _, stream};

use crate::Args;
use crate::control::WorkControl;
use crate::metrics::GcMetrics;
use crate::planning::{blocks_of, crowded_blocks};
use crate::repair::repair_blocks;
use crate::repairer::{BlockCondition, RemoteRepairCluster, ScrubCluster};
use crate::reported::repair_damaged;
use crate::shard_reader::{ExtentPages, InodeList};
use crate::stats::RepairStats;
use crate::worker::run_worker;

/// Time between questions to the registry. It exceeds the age of a shard's map, so after one such
/// pause no shard places blocks by the old failure domains.
const PAUSE: Duration = Duration::from_secs(3);
/// Files per query.
const PAGE: u32 = 256;
/// Files that are reviewed at the same time.
const FILES_PARALLEL: usize = 8;
/// Shards whose end is reported together.
const SHARDS_PER_REPORT: usize = 32;
/// Most unfinished files in memory for one disk. Beyond it, the next round reads the list again.
const UNFINISHED_MAX: usize = 1 << 12;

/// The files that need another look, of the shards whose list was read to its end.
pub(crate) type UnfinishedFiles = BTreeMap<ShardId, Vec<InodeId>>;

pub(crate) async fn review_loop(
    client: &Client,
    registry: &ClusterClient,
    args: &Args,
    work: &WorkControl,
    metrics: &GcMetrics,
) {
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    let mut known = BTreeMap::new();
    run_worker("review", async || {
        let asked = tokio::time::Instant::now();
        let outcome = run_round(client, &repairer, &mut known, metrics).await;
        let is_idle = outcome.is_ok() && known.is_empty();
        (outcome.err(), async move {
            tokio::time::sleep(PAUSE).await;
            if is_idle {
                registry.wait_for_repeat(asked).await; // a new review begins an epoch
            }
        })
    })
    .await;
}

async fn run_round(
    client: &Client,
    repairer: &impl ScrubCluster,
    known: &mut BTreeMap<(DiskId, Epoch), UnfinishedFiles>,
    metrics: &GcMetrics,
) -> Result<(), ClientError> {
    let reviews: Vec<DiskReview> = client.call_registry(ListReviews).await?;
    let key = |review: &DiskReview| (review.disk_id, review.began);
    known.retain(|old, _| reviews.iter().any(|review| key(review) == *old));
    if !reviews.is_empty() {
        repairer.current_map().await?;
    }
    for review in &reviews {
        let (disk_id, began) = key(review);
        let Some(unfinished) = known.get_mut(&(disk_id, began)) else {
            let (is_moved, is_behind) = (review.is_moved, review.is_behind);
            tracing::info!(%disk_id, is_moved, is_behind, "reviewing the extents on a disk");
            known.insert((disk_id, began), UnfinishedFiles::new());
            continue;
        };
        let mut mine = review.shards_left.clone();
        mine.retain(|shard| repairer.is_mine(*shard));
        for some in mine.chunks(SHARDS_PER_REPORT) {
            let (mut shards, mut stats) = (Vec::new(), RepairStats::default());
            for shard in some {
                match review_shard(repairer, review, *shard, unfinished, &mut stats).await {
                    Ok(is_done) => shards.extend(is_done.then_some(*shard)),
                    Err(error) => stats.record_failure(error),
                }
            }
            metrics.count_repaired(&stats);
            if stats.blocks > 0 {
                let (blocks, bytes) = (stats.blocks, stats.bytes);
                tracing::info!(%disk_id, blocks, bytes, "repaired blocks of a disk under review");
            }
            if !shards.is_empty() {
                let progress = ReviewProgress {
                    disk_id,
                    began,
                    shards,
                };
                client.call_registry(progress).await?;
            }
        }
    }
    Ok(())
}

/// Repairs what the review finds in a shard. Returns true if nothing is left to do there.
pub(crate) async fn review_shard(
    repairer: &impl ScrubCluster,
    review: &DiskReview,
    shard: ShardId,
    unfinished: &mut UnfinishedFiles,
    stats: &mut RepairStats,
) -> Result<bool, ClientError> {
    let known = unfinished.remove(&shard);
    let room = UNFINISHED_MAX.saturating_sub(unfinished.values().map(Vec::len).sum());
    let mut left = Vec::new();
    if let Some(known) = known {
        left = review_files(repairer, review, known, stats).await;
    } else {
        let mut pages = InodeList::FilesOn(review.disk_id).pages(shard, PAGE);
        while pages.has_more {
            let page = pages.read_next(repairer).await?;
            left.extend(review_files(repairer, review, page, stats).await);
            left.truncate(room + 1);
        }
    }
    let is_done = left.is_empty();
    if !is_done && left.len() <= room {
        unfinished.insert(shard, left);
    }
    Ok(is_done)
}

/// Returns the files that need another look.
async fn review_files(
    repairer: &impl ScrubCluster,
    review: &DiskReview,
    files: Vec<InodeId>,
    stats: &mut RepairStats,
) -> Vec<InodeId> {
    let reviewed = stream::iter(files).map(|file| async move {
        let mut stats = RepairStats::default();
        let mut found = review_file(repairer, review, file, &mut stats).await;
        if stats.blocks > 0 {
            found = review_file(repairer, review, file, &mut stats).await;
        }
        (file, found, stats)
    });
    let mut reviewed = reviewed.buffer_unordered(FILES_PARALLEL);
    let mut left = Vec::new();
    while let Some((file, found, repaired)) = reviewed.next().await {
        *stats += repaired;
        if !found
            .map_err(|error| stats.record_failure(error))
            .unwrap_or(false)
        {
            left.push(file);
        }
    }
    left
}

/// Returns true if the file was in order. A file that is still being written cannot be repaired
/// yet.
async fn review_file(
    repairer: &impl ScrubCluster,
    review: &DiskReview,
    file: InodeId,
    stats: &mut RepairStats,
) -> Result<bool, ClientError> {
    let (mut pages, mut is_in_order) = (ExtentPages::of_file(file), true);
    while pages.has_more() {
        let page = pages.read_next(repairer).await?;
        if review.is_behind {
            is_in_order &= repair_absent(repairer, review.disk_id, file, &page, stats).await;
        }
        for extent in page.iter().filter(|_| review.is_moved) {
            let crowded = crowded_blocks(&repairer.map(), extent, review.disk_id);
            if !crowded.is_empty() {
                is_in_order = false;
                repair_blocks(repairer, file, extent, &crowded, stats).await;
            }
        }
    }
    Ok(is_in_order)
}

/// Repairs the blocks of some extents that a disk lacks. Returns true if it has all.
async fn repair_absent(
    repairer: &impl ScrubCluster,
    disk_id: DiskId,
    file: InodeId,
    page: &[Extent],
    stats: &mut RepairStats,
) -> bool {
    let is_there =
        |block: &ExtentBlock| block.disk_id == disk_id && block.state == BlockState::Stored;
    let expected = page.iter().filter_map(|extent| {
        let ExtentBody::Blocks { layout, .. } = &extent.body else {
            return None;
        };
        let blocks = blocks_of(extent).iter().filter(|block| is_there(block));
        Some(blocks.map(|block| (extent.offset, block, layout.block_bytes())))
    });
    let expected: Vec<_> = expected.flatten().collect();
    if expected.is_empty() {
        return true;
    }
    let mut positions = Vec::new();
    for some in expected.chunks(LOCATE_BLOCKS_MAX) {
        let ids = some.iter().map(|(_, block, _)| block.block).collect();
        positions.extend(repairer.locate_blocks(disk_id, ids).await);
    }
    let mut has_all = positions.len() == expected.len();
    for ((offset, block, bytes), position) in expected.into_iter().zip(positions) {
        // Some file systems tell no positions, so only a check proves the absence.
        if position == 0 && repairer.check_block(block, bytes).await != BlockCondition::Intact {
            has_all = false;
            *stats += repair_damaged(repairer, file, offset, is_there)
                .await
                .repaired;
        }
    }
    has_all
}
