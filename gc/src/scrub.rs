//! The scrub: block services verify every block of every file, and the collector heals damaged
//! ones. It checks one block at a time at a limited rate, and continues after a restart.

use std::path::{Path, PathBuf};

use eggs_client::ClientError;
use eggs_proto::shard::{ShardQuery, ShardReply};
use eggs_proto::{BlockState, Extent, ExtentBody, InodeId, SHARD_COUNT, ShardId};
use serde::{Deserialize, Serialize};

use crate::control::WorkControl;
use crate::heal::{HealStats, heal_blocks};
use crate::healer::{BlockCondition, ScrubCluster, extents, files};

/// Files per query.
const PAGE: u32 = 64;
/// Bytes that each file adds to those of its blocks, so that the rate also limits small files.
const FILE_BYTES: u64 = 4096;

/// Statistics of a part of the scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScrubStats {
    /// Number of verified blocks.
    pub blocks: u64,
    /// Bytes of verified blocks.
    pub bytes: u64,
    /// Number of damaged blocks.
    pub damaged: u64,
    /// Statistics of their healing.
    pub healed: HealStats,
}

/// The position of the scrub.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ScrubPosition {
    /// Number of the current shard.
    pub shard: usize,
    /// The last scrubbed file, as a number.
    pub after: Option<u64>,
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
        }
    }
}

/// The file that keeps the position between runs. Without it, the scrub starts again.
#[derive(Clone, Debug)]
pub(crate) struct PositionFile(PathBuf);

impl PositionFile {
    pub fn in_directory(dir: &Path) -> Self {
        Self(dir.join("scrub.json"))
    }

    pub fn load(&self) -> ScrubPosition {
        let text = std::fs::read(&self.0).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_default()
    }

    pub fn save(&self, position: ScrubPosition) {
        let text = serde_json::to_vec(&position).expect("two numbers can be written");
        if let Err(error) = std::fs::write(&self.0, text) {
            tracing::debug!(path = %self.0.display(), %error, "the place of the scrub was not kept");
        }
    }
}

/// Estimates the bytes that this collector has to verify from a position on.
pub(crate) async fn bytes_from(healer: &impl ScrubCluster, position: ScrubPosition) -> u64 {
    let mut bytes = 0;
    for shard in ShardId::all()
        .skip(position.shard)
        .filter(|shard| healer.is_mine(*shard))
    {
        match healer.query(shard, ShardQuery::Usage).await {
            Ok(ShardReply::Usage(usage)) => bytes += usage.physical_bytes,
            Ok(_) | Err(_) => break,
        }
    }
    bytes
}

/// Scrubs a page of files and returns the next position.
pub(crate) async fn scrub_page(
    healer: &impl ScrubCluster,
    position: ScrubPosition,
    work: &WorkControl,
    stats: &mut ScrubStats,
) -> Result<ScrubPosition, ClientError> {
    let Some(shard) = u8::try_from(position.shard).ok().map(ShardId) else {
        return Ok(position.next_shard());
    };
    if !healer.is_mine(shard) {
        return Ok(position.next_shard());
    }
    let query = ShardQuery::VisitFiles {
        after: position.after.and_then(|raw| InodeId::try_from(raw).ok()),
        limit: PAGE,
    };
    let (page, more) = files(healer, shard, query).await?;
    for file in &page {
        scrub_file(healer, *file, work, stats).await?;
        work.limit.take(FILE_BYTES).await;
    }
    Ok(match page.last() {
        Some(last) if more => ScrubPosition {
            after: Some(last.get()),
            ..position
        },
        Some(_) | None => position.next_shard(),
    })
}

async fn scrub_file(
    healer: &impl ScrubCluster,
    file: InodeId,
    work: &WorkControl,
    stats: &mut ScrubStats,
) -> Result<(), ClientError> {
    let mut offset = 0;
    loop {
        let (page, more) = extents(healer, file, offset).await?;
        for extent in &page {
            let damaged = scrub_extent(healer, extent, work, stats).await;
            if damaged.is_empty() {
                continue;
            }
            let at = extent.offset;
            tracing::warn!(%file, offset = at, blocks = ?damaged, "blocks are damaged; healing them");
            heal_blocks(healer, file, extent, &damaged, &mut stats.healed).await;
        }
        offset = page.last().map_or(offset, Extent::end);
        if !more || page.is_empty() {
            return Ok(());
        }
    }
}

/// Verifies the blocks of an extent and returns the positions of damaged ones.
async fn scrub_extent(
    healer: &impl ScrubCluster,
    extent: &Extent,
    work: &WorkControl,
    stats: &mut ScrubStats,
) -> Vec<u8> {
    let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
        return Vec::new();
    };
    let bytes = layout.block_bytes();
    let mut damaged = Vec::new();
    for (index, block) in (0u8..).zip(blocks) {
        let map = healer.map();
        let serves = map
            .service(block.service)
            .is_some_and(|info| info.state.takes_reads());
        if block.state != BlockState::Stored || !serves {
            continue;
        }
        match healer.check(block, bytes).await {
            BlockCondition::Intact => {}
            BlockCondition::Damaged => damaged.push(index),
            BlockCondition::Unknown => continue,
        }
        stats.blocks += 1;
        stats.bytes += bytes;
        work.advance(bytes);
        work.transfer(bytes).await;
    }
    stats.damaged += damaged.len() as u64;
    damaged
}
