//! Repairs damage that clients reported and disks confirmed.
//!
//! **Invariant:** a report is only a hint. The collector repairs a block only if it belongs to a
//! published file or a draft on the reporting disk, and if a further check finds it damaged.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_client::ClientError;
use eggs_client::maintenance::marks_for;
use eggs_proto::block::DamagedBlock;
use eggs_proto::{
    ClusterMap, DiskId, DiskState, ExtentBlock, ExtentBody, InodeId, NodeId, Refusal,
};
use futures::{StreamExt, stream};

use crate::planning::{RecentAttempts, ReportedExtent};
use crate::repair::repair_blocks;
use crate::repairer::{BlockCondition, ScrubCluster};
use crate::shard_reader::{extent_at, is_outdated, locate_byte};
use crate::stats::ScrubStats;

/// Processes that are asked at the same time.
const ASKED_AT_ONCE: usize = 32;
/// Extents that are repaired at the same time. Each one is in memory.
const PARALLEL: usize = 4;

/// Asks the block servers that have reported damage for their lists, and repairs what is due. `now`
/// is measured from any fixed moment.
pub(crate) async fn run_round(
    repairer: &impl ScrubCluster,
    servers: &[NodeId],
    attempts: &mut RecentAttempts,
    now: Duration,
) -> ScrubStats {
    let mut stats = ScrubStats::default();
    if servers.is_empty() {
        return stats;
    }
    let disks = one_disk_per_process(&repairer.map());
    let mut answers = stream::iter(servers.iter().filter_map(|node| disks.get(node)))
        .map(|disk_id| repairer.list_damaged(*disk_id))
        .buffer_unordered(ASKED_AT_ONCE);
    let mut reported = Vec::<DamagedBlock>::new();
    while let Some(answer) = answers.next().await {
        reported.extend(answer.unwrap_or_default()); // the next round asks again
    }
    reported.retain(|block| repairer.is_mine(block.file.shard()));
    let due = attempts.select_due(&reported, now);
    let mut repair = stream::iter(&due)
        .map(|extent| repair_reported(repairer, extent))
        .buffer_unordered(PARALLEL);
    while let Some(part) = repair.next().await {
        stats.damaged += part.damaged;
        stats.repaired += part.repaired;
    }
    stats
}

pub(crate) fn one_disk_per_process(map: &ClusterMap) -> BTreeMap<NodeId, DiskId> {
    let mut chosen: BTreeMap<NodeId, DiskId> = BTreeMap::new();
    for info in &map.disks {
        match info.state {
            DiskState::Active
            | DiskState::NoRead
            | DiskState::NoWrite
            | DiskState::Decommissioned => {
                chosen.entry(info.node).or_insert(info.disk_id);
            }
            DiskState::Stale => {}
        }
    }
    chosen
}

async fn repair_reported(repairer: &impl ScrubCluster, reported: &ReportedExtent) -> ScrubStats {
    let is_reported = |block: &ExtentBlock| {
        let same = |told: &DamagedBlock| (told.disk_id, told.block) == (block.disk_id, block.block);
        reported.blocks.iter().any(same)
    };
    let mut stats = ScrubStats::default();
    match locate_byte(repairer, reported.file, reported.offset).await {
        Ok((file, offset)) => stats = repair_damaged(repairer, file, offset, is_reported).await,
        Err(ClientError::Refused(_)) => {} // the snapshot is gone, or the report is false
        Err(error) => stats.repaired.record_failure(error),
    }
    stats
}

/// Checks the suspected blocks of an extent as it is now. Marks the damaged ones in the metadata,
/// and repairs them. If that fails, the next pass of repair finds the marks.
pub(crate) async fn repair_damaged(
    repairer: &impl ScrubCluster,
    file: InodeId,
    offset: u64,
    is_suspect: impl Fn(&ExtentBlock) -> bool,
) -> ScrubStats {
    let mut stats = ScrubStats::default();
    let found = extent_at(repairer, file, offset).await;
    let Ok(Some(extent)) = found.map_err(|error| stats.repaired.record_failure(error)) else {
        return stats;
    };
    let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
        return stats;
    };
    let mut checked: Vec<_> = blocks
        .iter()
        .map(|block| (*block, BlockCondition::Unknown))
        .collect();
    let bytes = layout.block_bytes();
    check_blocks(repairer, &mut checked, bytes, &is_suspect).await;
    let is_damaged = |(_, found): &(ExtentBlock, BlockCondition)| *found == BlockCondition::Damaged;
    if !checked.iter().any(is_damaged) || is_outdated(repairer, file, &extent).await {
        return stats;
    }
    // The other blocks decide whether the file can still be read.
    let map = repairer.map();
    let serves = |block: &ExtentBlock| {
        map.disk(block.disk_id)
            .is_some_and(|info| info.state.takes_reads())
    };
    check_blocks(repairer, &mut checked, bytes, &|block| {
        !is_suspect(block) && serves(block)
    })
    .await;
    let numbered = (0u8..).zip(&checked).filter(|(_, one)| is_damaged(one));
    let damaged: Vec<u8> = numbered.map(|(index, _)| index).collect();
    stats.damaged = damaged.len() as u64;
    if let Some(marks) = marks_for(file, offset, &checked) {
        tracing::warn!(%file, offset, blocks = ?damaged, "blocks are damaged; rebuilding them");
        let marked = async {
            repairer.mark_blocks(marks).await?;
            for (block, _) in checked.iter().filter(|one| is_damaged(one)) {
                repairer.report_if_absent(block).await?;
            }
            Ok::<(), ClientError>(())
        };
        match marked.await {
            // The file is being written, or has changed.
            Ok(()) | Err(ClientError::Refused(Refusal::Changed | Refusal::NotFound)) => {}
            Err(error) => stats.repaired.record_failure(error),
        }
    }
    if repairer.may_repair() {
        repair_blocks(repairer, file, &extent, &damaged, &mut stats.repaired).await;
    }
    stats
}

async fn check_blocks(
    repairer: &impl ScrubCluster,
    blocks: &mut [(ExtentBlock, BlockCondition)],
    bytes: u64,
    is_wanted: &impl Fn(&ExtentBlock) -> bool,
) {
    for (block, found) in blocks {
        if block.state.was_stored() && is_wanted(block) {
            *found = repairer.check_block(block, bytes).await;
        }
    }
}
