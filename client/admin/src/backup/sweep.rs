//! Frees the blocks to which no file refers. A restore leaves such blocks.
//!
//! The shards take them into their garbage, and the collector erases them as any other.

use std::fmt::{self, Display};

use eggs_client::RunMode;
use eggs_proto::LIST_ENTRIES_MAX;
use eggs_proto::shard::DiscardUnnamed;
use serde::Serialize;

use super::search::BlockSearch;
use crate::error::{AdminResult, ErrorContext as _};
use crate::format::size::show_size;
use crate::format::to_strings;
use crate::session::AdminSession;

/// The unreferenced blocks on the disks.
#[derive(Debug, Default, Serialize)]
pub struct SweepReport {
    blocks: usize,
    bytes: u64,
    /// Unreferenced blocks that stay, because a file may still need them.
    spared_blocks: u64,
    disks_not_searched: Vec<String>,
    applied: bool,
}

/// Counts or frees the unreferenced blocks. Clients may keep writing.
///
/// # Errors
/// Fails if a group has no leader, or a disk stops answering during the search. A retry is safe.
pub async fn sweep_blocks(session: &AdminSession, mode: RunMode) -> AdminResult<SweepReport> {
    let (mut search, mut report) = (BlockSearch::new(session).await?, SweepReport::default());
    report.applied = mode == RunMode::Do;
    while let Some(plans) = search.plan_next_round().await? {
        for (shard, plan) in plans {
            report.blocks += plan.unnamed.len();
            report.bytes += plan.unnamed.iter().map(|facts| facts.size).sum::<u64>();
            report.spared_blocks += plan.spared;
            if !report.applied {
                continue;
            }
            for blocks in plan.unnamed.chunks(LIST_ENTRIES_MAX as usize) {
                let change = DiscardUnnamed {
                    relinks: plan.relinks,
                    blocks: blocks.to_vec(),
                };
                let discarded = session.client.shard_change(shard, change).await;
                discarded.context(format!("free the blocks of shard {shard}"))?;
            }
        }
    }
    report.disks_not_searched = to_strings(search.absent);
    Ok(report)
}

impl Display for SweepReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (blocks, size) = (self.blocks, show_size(self.bytes));
        writeln!(f, "blocks that no file names: {blocks}, {size}")?;
        if let spared @ 1.. = self.spared_blocks {
            writeln!(
                f,
                "{spared} further blocks stay: files may lack them (`eggscli meta relink`), or \
                 they belong to other metadata (`eggscli meta restore`)"
            )?;
        }
        if let disks @ [_, ..] = &self.disks_not_searched[..] {
            writeln!(f, "disks not searched: {}", disks.join(" "))?;
        }
        f.write_str(if blocks == 0 {
            ""
        } else if self.applied {
            "the collector erases them, unless `eggscli gc status` shows that it is paused\n"
        } else {
            "nothing was changed; --yes frees them, and newer backups then lose their content\n"
        })
    }
}
