//! Takes the blocks of one file from flash to HDD.

use std::time::Instant;

use eggs_client::ClientError;
use eggs_proto::shard::AssignToHdd;
use eggs_proto::{Extent, InodeId, Refusal};

use super::AgeingRound;
use crate::directories::DirectoryCache;
use crate::planning::{AgeingStep, blocks_of};
use crate::repairer::AgeingCluster;
use crate::shard_reader::{ExtentPages, extent_at, is_outdated};

const NO_ROOM: &str = "too few failure domains have hard disks with room: see `eggscli disk list`";

impl<C: AgeingCluster> AgeingRound<'_, C> {
    /// Returns true if the file has no block on flash afterwards.
    pub(super) async fn move_file(&mut self, file: InodeId) -> bool {
        let (mut pages, mut has_left) = (ExtentPages::of_file(file), true);
        while pages.has_more() {
            let extents = pages.read_next(self.cluster).await;
            let Some(extents) = self.record_result(file, extents) else {
                return false;
            };
            for extent in extents {
                let (began, failures) = (Instant::now(), self.stats.failures);
                let size = extent.stored_bytes();
                let result = self.move_extent(file, extent).await;
                if result.is_err() {
                    self.work.limit.take(size).await; // it may have read its blocks
                }
                has_left &= self.record_result(file, result) == Some(true);
                if self.stats.failures > failures {
                    self.stuck += size;
                }
                self.moving += began.elapsed();
            }
        }
        has_left
    }

    /// Takes at most one step for each block. A shard with a newer map may put one on flash again.
    /// Returns true if the extent has no block on flash afterwards.
    async fn move_extent(
        &mut self,
        file: InodeId,
        mut extent: Extent,
    ) -> Result<bool, ClientError> {
        let (cluster, offset) = (self.cluster, extent.offset);
        for _ in 0..=blocks_of(&extent).len() {
            match AgeingStep::for_extent(&cluster.map(), &extent) {
                AgeingStep::Done => return Ok(true),
                AgeingStep::NoRoom => {
                    self.stats.record_failure(format!("{file}: {NO_ROOM}"));
                    return Ok(false);
                }
                AgeingStep::Assign => {
                    let change = AssignToHdd { file, offset }.into();
                    cluster.change_shard(file.shard(), change).await?;
                }
                AgeingStep::Move(indexes) => {
                    let moved = cluster.move_blocks(file, &extent, &indexes).await;
                    if moved.is_err() && is_outdated(cluster, file, &extent).await {
                        return Err(Refusal::Changed.into());
                    }
                    let moved = moved?;
                    self.stats.blocks += moved.blocks;
                    self.stats.bytes += moved.bytes;
                    self.work.throttle_transfer(2 * moved.bytes).await; // read and written
                    // Moves take long, and a user may change a policy meanwhile.
                    self.directories = DirectoryCache::default();
                }
            }
            let current = extent_at(cluster, file, offset).await?;
            extent = current.ok_or(Refusal::Changed)?;
        }
        Ok(AgeingStep::for_extent(&cluster.map(), &extent) == AgeingStep::Done)
    }
}
