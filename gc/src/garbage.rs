//! Erases garbage blocks at the disks and passes the proofs to the shard. Before that, it
//! stores the forwards of the shard on disks.

use std::cell::RefCell;
use std::collections::BTreeSet;

use eggs_client::ClientError;
use eggs_proto::shard::{ErasedBlock, GarbageBlock, GarbageErased, GarbagePage, VisitGarbage};
use eggs_proto::{DiskId, ShardId};
use futures::{StreamExt, stream};

use crate::cluster::{Cluster, Erasure};
use crate::planning::ShardMemory;
use crate::stats::PassStats;

/// Blocks per query, and proofs per change.
const PAGE: u32 = 512;
/// Most queries per shard and pass.
const PAGES_MAX: u32 = 32;
/// Blocks of one shard that are erased at the same time.
const PARALLEL: usize = 32;

/// Disks that did not answer in this pass.
#[derive(Debug, Default)]
pub(crate) struct SilentDisks(RefCell<BTreeSet<DiskId>>);

/// Erases garbage, starting where the last pass ended. Skips blocks that cannot be erased, so a
/// dead disk does not delay the others.
pub(crate) async fn erase_garbage(
    cluster: &impl Cluster,
    down: &SilentDisks,
    shard: ShardId,
    memory: &mut ShardMemory,
    stats: &mut PassStats,
) -> Result<(), ClientError> {
    for _ in 0..PAGES_MAX {
        let query = VisitGarbage {
            after: memory.garbage_after,
            limit: PAGE,
        };
        let GarbagePage {
            blocks,
            more,
            forwards,
        } = cluster.query(shard, query).await?;
        let forwarded = forwards.last().map(|(number, _)| *number);
        if forwarded.is_some() {
            let forwards: Vec<_> = forwards.into_iter().map(|(_, forward)| forward).collect();
            cluster.store_forwards(shard, &forwards).await?;
        }
        let last = blocks.last().map(|block| block.facts.block);
        let (erased, bytes) = erase_page(cluster, down, &blocks, stats).await;
        if !erased.is_empty() || forwarded.is_some() {
            let count = erased.len() as u64;
            let change = GarbageErased { erased, forwarded };
            cluster.change(shard, change).await?;
            stats.blocks += count;
            stats.bytes += bytes;
        }
        if forwarded.is_some() && last.is_none() {
            continue; // the forwards have left no room for blocks
        }
        memory.garbage_after = last.filter(|_| more);
        if memory.garbage_after.is_none() {
            break;
        }
    }
    Ok(())
}

/// Erases a page of blocks. Returns the proofs and the number of erased bytes.
async fn erase_page(
    cluster: &impl Cluster,
    down: &SilentDisks,
    blocks: &[GarbageBlock],
    stats: &mut PassStats,
) -> (Vec<ErasedBlock>, u64) {
    let mut erasures = stream::iter(blocks)
        .map(|block| async move { (block, erase_block(cluster, down, block).await) })
        .buffer_unordered(PARALLEL);
    let (mut erased, mut bytes) = (Vec::new(), 0);
    while let Some((block, erasure)) = erasures.next().await {
        match erasure {
            Erasure::Erased(proof) => {
                let block_id = block.facts.block;
                erased.push(ErasedBlock {
                    block: block_id,
                    proof,
                });
                bytes += block.facts.size;
            }
            Erasure::DiskDown => stats.blocks_left += 1,
            Erasure::Refused(refusal) => {
                stats.blocks_left += 1;
                let disk_id = block.facts.disk_id;
                stats.record_failure(format!("erase a block on disk {disk_id}: {refusal}"));
            }
        }
    }
    (erased, bytes)
}

async fn erase_block(cluster: &impl Cluster, down: &SilentDisks, block: &GarbageBlock) -> Erasure {
    let disk_id = block.facts.disk_id;
    // Without the disk's key, the shard cannot sign a capability. The disk is new to the
    // shard, or was removed.
    let Some(capability) = block.capability else {
        return Erasure::DiskDown;
    };
    if down.0.borrow().contains(&disk_id) {
        return Erasure::DiskDown;
    }
    let erasure = cluster.erase_block(block, capability).await;
    if erasure == Erasure::DiskDown {
        down.0.borrow_mut().insert(disk_id);
    }
    erasure
}
