//! Handles reports of damaged blocks: the disk checks them when idle, and the collector fetches the
//! confirmed ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use eggs_block_store::{Disk, StoreError};
use eggs_proto::block::{BlockRefusal, BlockReply, DamagedBlock, DamagedBlocks};
use eggs_proto::{BlockId, LIST_ENTRIES_MAX};

use crate::damage_reports::{BlockOwner, CheckResult, ReportDecision};
use crate::disk_threads::WorkKind;
use crate::{BlockMetrics, ServedDisk, ServedDisks};

/// Takes a report and schedules the check. The reply does not wait for it.
pub(crate) fn receive_report(
    served: &Arc<ServedDisk>,
    metrics: &BlockMetrics,
    block: BlockId,
    owner: BlockOwner,
) -> Result<BlockReply, BlockRefusal> {
    let disk_id = served.disk.id();
    let count = |what| {
        let label = [("result", what)];
        metrics.reports.get_or_create(&label).inc();
    };
    let checking = match served.damage.receive_report(block, owner, Instant::now()) {
        ReportDecision::Known => {
            count("known");
            return Ok(BlockReply::Noted);
        }
        ReportDecision::TooMany => {
            count("refused");
            return Err(BlockRefusal::Overloaded);
        }
        ReportDecision::Check(checking) => checking,
    };
    let (disk, results) = (served.clone(), metrics.reports.clone());
    served.pool.submit_job(WorkKind::Scrub, move || {
        let finding = check_block(&disk.disk, checking.block());
        let label = [("result", result_label(finding))];
        results.get_or_create(&label).inc();
        if finding == CheckResult::Damaged {
            tracing::warn!(%disk_id, %block, "a block that a reader reported is damaged");
        }
        checking.record_result(finding, Instant::now());
    })?;
    Ok(BlockReply::Noted)
}

fn check_block(disk: &Disk, block: BlockId) -> CheckResult {
    match disk.check_block(block) {
        Ok(_) => CheckResult::Intact,
        Err(StoreError::Refused(
            BlockRefusal::NotFound
            | BlockRefusal::WasErased
            | BlockRefusal::Damaged
            | BlockRefusal::Unreadable,
        )) => CheckResult::Damaged,
        Err(
            StoreError::Refused(_)
            | StoreError::Io { .. }
            | StoreError::Fenced
            | StoreError::Missing,
        ) => CheckResult::Unknown,
    }
}

const fn result_label(finding: CheckResult) -> &'static str {
    match finding {
        CheckResult::Intact => "whole",
        CheckResult::Damaged => "found",
        CheckResult::Unknown => "unknown",
    }
}

/// Lists damaged blocks of all disks. Each call starts with another disk, because a reply has
/// limited length.
pub(crate) fn list_damaged(disks: &ServedDisks, turn: &AtomicUsize) -> BlockReply {
    let mut in_turn: Vec<_> = disks.all().collect();
    let first = turn.fetch_add(1, Ordering::Relaxed) % in_turn.len().max(1);
    in_turn.rotate_left(first);
    let now = Instant::now();
    let blocks = in_turn.into_iter().flat_map(|served| {
        let disk_id = served.disk.id();
        let all = served.damage.list_damaged(now).into_iter();
        all.map(move |(block, (file, offset))| DamagedBlock {
            disk_id,
            block,
            file,
            offset,
        })
    });
    BlockReply::Damaged(DamagedBlocks {
        blocks: blocks.take(LIST_ENTRIES_MAX as usize).collect(),
    })
}
