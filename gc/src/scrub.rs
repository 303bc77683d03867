//! The scrub: disks verify every block of every file, and the collector repairs damaged
//! ones. It has a limited rate, and continues after a restart.
//!
//! The collector takes a batch of blocks from the metadata, so it also notices those that a disk
//! has lost. Then it sweeps each disk from start to end, one block at a time.
//!
//! **Invariant:** a batch may be hours old. So only a second check, with the current extent, counts
//! a block as damaged.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use eggs_client::ClientError;
use eggs_proto::shard::GetUsage;
use eggs_proto::{
    BlockState, DiskId, Extent, ExtentBlock, ExtentBody, InodeId, InodeKind, LOCATE_BLOCKS_MAX,
    SHARD_COUNT, ShardId,
};
use futures::{StreamExt as _, stream};
use serde::{Deserialize, Serialize};

use crate::control::{SCRUB_RATE_MIN, WorkControl};
use crate::repairer::{BlockCondition, ScrubCluster};
use crate::reported::repair_damaged;
use crate::shard_reader::{ExtentPages, InodeList};
use crate::stats::ScrubStats;

/// Files per query.
const PAGE: u32 = 64;
/// A batch is full with so many blocks and files. A restart repeats the current batch.
const BATCH_ITEMS: usize = if cfg!(test) { 100 } else { 1 << 16 };
/// A block counts once more for each so many bytes. A batch thus has at most 16 GiB: half an hour
/// at the least rate.
const ITEM_BYTES: u64 = 256 << 10;
/// Disks that verify blocks at the same time.
const DISKS_PARALLEL: usize = 8;
/// Bytes that each file adds to those of its blocks, so that the rate also limits small files.
const FILE_BYTES: u64 = 4096;

/// The bytes per second that verify `bytes` in two thirds of the period. The rest is for growth,
/// pauses and the bytes that each file adds. A period counts as at least an hour.
pub(crate) fn rate_for(bytes: u64, period: std::time::Duration) -> u64 {
    let seconds = period.as_secs().max(3600) / 3 * 2;
    (bytes / seconds).max(SCRUB_RATE_MIN)
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ScrubPosition {
    pub shard: usize,
    /// The last scrubbed file, as a number.
    pub after: Option<u64>,
    /// When the scrub before ended, in seconds since 1970; 0 if there was none.
    #[serde(default)]
    pub finished: i64,
}

impl ScrubPosition {
    /// Returns true after the last shard.
    pub fn is_end(&self) -> bool {
        self.shard >= SHARD_COUNT
    }

    fn next_shard(self) -> Self {
        Self {
            shard: self.shard + 1,
            after: None,
            ..self
        }
    }
}

/// Estimates the bytes that this collector has to verify from a position on.
pub(crate) async fn bytes_from(repairer: &impl ScrubCluster, position: ScrubPosition) -> u64 {
    let mut bytes = 0;
    for shard in ShardId::all()
        .skip(position.shard)
        .filter(|shard| repairer.is_mine(*shard))
    {
        match repairer.query(shard, GetUsage).await {
            Ok(usage) => bytes += usage.physical_bytes,
            Err(_) => break,
        }
    }
    bytes
}

/// Scrubs a batch of files and advances the position. Passes statistics on after each block.
/// If a shard does not answer, the batch ends there.
pub(crate) async fn scrub_batch(
    repairer: &impl ScrubCluster,
    position: &mut ScrubPosition,
    work: &WorkControl,
    count: &dyn Fn(ScrubStats),
) -> Result<(), ClientError> {
    let mut batch = ScrubBatch {
        repairer,
        work,
        count,
        disks: BTreeMap::new(),
        items: 0,
        suspects: RefCell::default(),
    };
    let mut listed = Ok(());
    while listed.is_ok() && batch.items < BATCH_ITEMS && !position.is_end() {
        listed = batch.add_page(*position).await.map(|next| *position = next);
    }
    batch.sweep_disks().await;
    listed
}

/// A block that waits for its check.
struct ListedBlock {
    block: ExtentBlock,
    bytes: u64,
    /// Its file, and the first byte of its extent.
    extent: (InodeId, u64),
    on_disk: u64,
}

struct ScrubBatch<'a, H> {
    repairer: &'a H,
    work: &'a WorkControl,
    count: &'a dyn Fn(ScrubStats),
    disks: BTreeMap<DiskId, Vec<ListedBlock>>,
    /// Blocks and files so far.
    items: usize,
    /// Extents in which this sweep has met damage.
    suspects: RefCell<BTreeSet<(InodeId, u64)>>,
}

impl<H: ScrubCluster> ScrubBatch<'_, H> {
    /// Adds files until the batch is full or their page ends. Returns the next position.
    async fn add_page(
        &mut self,
        mut position: ScrubPosition,
    ) -> Result<ScrubPosition, ClientError> {
        let shard = u8::try_from(position.shard).ok().map(ShardId);
        let Some(shard) = shard.filter(|shard| self.repairer.is_mine(*shard)) else {
            return Ok(position.next_shard());
        };
        let mut pages = InodeList::Files.pages(shard, PAGE);
        pages.after = position.after.and_then(|raw| InodeId::try_from(raw).ok());
        for file in pages.read_next(self.repairer).await? {
            if self.items >= BATCH_ITEMS {
                return Ok(position);
            }
            // A shard refuses to list the extents of a symlink, and logs that.
            if file.kind() == InodeKind::File {
                self.add_file(file).await?;
            }
            position.after = Some(file.get());
        }
        Ok(if pages.has_more {
            position
        } else {
            position.next_shard()
        })
    }

    async fn add_file(&mut self, file: InodeId) -> Result<(), ClientError> {
        self.work.limit.take(FILE_BYTES).await;
        self.items += 1;
        let (mut pages, mut swept) = (ExtentPages::of_file(file), 0);
        while pages.has_more() {
            // A huge file needs several sweeps.
            if self.items - swept > BATCH_ITEMS {
                self.sweep_disks().await;
                swept = self.items;
            }
            let page = pages.read_next(self.repairer).await?;
            page.iter().for_each(|extent| self.add_extent(file, extent));
        }
        Ok(())
    }

    fn add_extent(&mut self, file: InodeId, extent: &Extent) {
        let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            return;
        };
        self.items += blocks.len() * (1 + (layout.block_bytes() / ITEM_BYTES) as usize);
        for block in blocks
            .iter()
            .filter(|block| block.state == BlockState::Stored)
        {
            let listed = ListedBlock {
                block: *block,
                bytes: layout.block_bytes(),
                extent: (file, extent.offset),
                on_disk: 0,
            };
            self.disks.entry(block.disk_id).or_default().push(listed);
        }
    }

    async fn sweep_disks(&mut self) {
        let disks = stream::iter(std::mem::take(&mut self.disks));
        disks
            .for_each_concurrent(DISKS_PARALLEL, |(disk, blocks)| {
                self.sweep_disk(disk, blocks)
            })
            .await;
        self.suspects.take();
    }

    fn is_readable(&self, disk: DiskId) -> bool {
        self.repairer
            .map()
            .disk(disk)
            .is_some_and(|info| info.state.takes_reads())
    }

    async fn sweep_disk(&self, disk: DiskId, mut blocks: Vec<ListedBlock>) {
        for some in blocks
            .chunks_mut(LOCATE_BLOCKS_MAX)
            .filter(|_| self.is_readable(disk))
        {
            let ids = some.iter().map(|listed| listed.block.block).collect();
            for (listed, position) in some
                .iter_mut()
                .zip(self.repairer.locate_blocks(disk, ids).await)
            {
                listed.on_disk = position;
            }
        }
        blocks.sort_by_key(|listed| listed.on_disk);
        for listed in blocks.iter().filter(|_| self.is_readable(disk)) {
            self.verify_block(listed).await;
        }
    }

    async fn verify_block(&self, listed: &ListedBlock) {
        let (bytes, (file, offset)) = (listed.bytes, listed.extent);
        // Checks that fail wait as well. Otherwise a short outage would skip the rest of a disk.
        self.work.throttle_transfer(bytes).await;
        self.work.record_progress(bytes);
        let mut stats = ScrubStats {
            blocks: 1,
            bytes,
            ..ScrubStats::default()
        };
        match self.repairer.check_block(&listed.block, bytes).await {
            BlockCondition::Unknown => return,
            BlockCondition::Damaged if self.suspects.borrow_mut().insert(listed.extent) => {
                let found = repair_damaged(self.repairer, file, offset, |block| {
                    self.is_readable(block.disk_id)
                })
                .await;
                (stats.damaged, stats.repaired) = (found.damaged, found.repaired);
            }
            BlockCondition::Intact | BlockCondition::Damaged => {}
        }
        (self.count)(stats);
    }
}
