//! Repair: restores blocks of a published file that are missing, lost or damaged. For servers.
//!
//! The shard first places the new blocks in a transient file. The client rebuilds the blocks from
//! others, verifies their checksums and writes them. Then the shard checks the proofs and replaces
//! the old blocks. [`ExtentRepair`] has these steps.
//!
//! **Invariant:** repair may stop at any point. The file does not change before the last request.
//! Blocks written until then are collected when their transient file expires.

mod extent_repair;

use std::collections::BTreeSet;

use bytes::Bytes;
use eggs_proto::shard::PlacedBlock;
use eggs_proto::{DiskId, EXCLUDE_MAX, Extent, InodeId, MacTag};
use futures::future::join_all;
use tokio::time::Instant;

use crate::disks::DiskFault;
use crate::error::ClientError;
use crate::flow::IdleDeadline;
use crate::maintenance::Maintenance;
use crate::read::{RebuildSource, RebuiltBlock};
use crate::write::{RENEW_AFTER, write_block};

pub use extent_repair::{ExtentRepair, RepairAction, RepairEvent, Repaired};

impl Maintenance<'_> {
    /// Restores blocks of one extent of a published file on other disks.
    ///
    /// `indexes` are positions in the extent, at most [`eggs_proto::REPAIR_BLOCKS_MAX`]. All of
    /// these blocks are in memory at the same time. The time-out applies to each request.
    ///
    /// Restores fewer blocks if failure domains or their disks fail meanwhile.
    ///
    /// # Errors
    /// `NoSpace` if no failure domain can take a block, `Changed` if the file is not published or
    /// its blocks have changed, and the errors of [`Maintenance::rebuild_blocks`]. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn repair_extent(
        self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError> {
        self.replace_blocks(file, extent, indexes, &[], RebuildSource::Drained)
            .await
    }

    /// Like [`Maintenance::repair_extent`], for intact blocks: it copies them instead of decoding
    /// them.
    ///
    /// Places no block on the disks in `avoid`. Of a long list, only the first ones count: see
    /// [`EXCLUDE_MAX`].
    ///
    /// # Errors
    /// As [`Maintenance::repair_extent`]. A retry is safe.
    pub async fn move_blocks(
        self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
        avoid: &[DiskId],
    ) -> Result<Repaired, ClientError> {
        self.replace_blocks(file, extent, indexes, avoid, RebuildSource::Original)
            .await
    }

    async fn replace_blocks(
        self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
        avoid: &[DiskId],
        source: RebuildSource,
    ) -> Result<Repaired, ClientError> {
        let shard = file.shard();
        let mut exclude = self.inner.disks.health.avoided().failed;
        exclude.extend(avoid.iter().take(EXCLUDE_MAX.saturating_sub(exclude.len())));
        let begin = || ExtentRepair::new(file, extent, indexes, exclude.clone());
        let Some(mut repair) = begin() else {
            return Ok(Repaired::default());
        };
        let (mut event, began) = (RepairEvent::Begun, Instant::now());
        let (mut failure, mut rebuilt, mut is_renewed) = (None, Vec::new(), false);
        loop {
            event = match repair.next_action(event) {
                RepairAction::Change(change) => {
                    RepairEvent::Changed(self.shard_change(shard, change).await?)
                }
                RepairAction::Write(placed) => {
                    let writing = async {
                        let indexes = Vec::from_iter(placed.iter().map(|place| place.index));
                        if !rebuilt
                            .iter()
                            .map(|it: &RebuiltBlock| &it.index)
                            .eq(BTreeSet::from_iter(&indexes))
                        {
                            rebuilt = self.rebuild_from(file, extent, &indexes, source).await?;
                        }
                        if !is_renewed && began.elapsed() >= RENEW_AFTER {
                            return Ok(vec![None; placed.len()]);
                        }
                        self.write_rebuilt(file, &placed, &rebuilt).await
                    };
                    RepairEvent::Written(writing.await.unwrap_or_else(|error| {
                        failure = Some(error);
                        vec![None; placed.len()]
                    }))
                }
                RepairAction::Discard(change) => {
                    let _expires_anyway = self.shard_change(shard, change).await;
                    if let Some(error) = failure {
                        return Err(error);
                    }
                    // Reading took so long that the blocks need new capabilities.
                    (repair, is_renewed) = (
                        begin().ok_or_else(|| {
                            ClientError::from_shard(shard, "an extent that cannot be repaired")
                        })?,
                        true,
                    );
                    RepairEvent::Begun
                }
                RepairAction::End(repaired) => return Ok(repaired),
                RepairAction::Unexpected => {
                    return Err(ClientError::from_shard(
                        shard,
                        "a reply that does not fit the step of a repair",
                    ));
                }
            };
        }
    }

    /// Writes the blocks. Returns a proof for each written block; at least one.
    async fn write_rebuilt(
        self,
        file: InodeId,
        placed: &[PlacedBlock],
        rebuilt: &[RebuiltBlock],
    ) -> Result<Vec<Option<MacTag>>, ClientError> {
        let writes = placed.iter().map(|place| {
            let of_place = rebuilt.iter().find(|block| block.index == place.index);
            let bytes = of_place.map(|block| block.bytes.clone());
            self.write_repaired(place, bytes.unwrap_or_default())
        });
        let results = join_all(writes).await;
        if results.iter().any(Result::is_ok) {
            return Ok(results.into_iter().map(Result::ok).collect());
        }
        let first = results.into_iter().find_map(Result::err);
        Err(first.unwrap_or_else(|| {
            ClientError::from_shard(file.shard(), "no place for a repaired block")
        }))
    }

    async fn write_repaired(
        self,
        place: &PlacedBlock,
        bytes: Bytes,
    ) -> Result<MacTag, ClientError> {
        let deadline = IdleDeadline::new(self.deadline());
        let transfer = self
            .inner
            .disks
            .uploads
            .prepare_transfer(bytes.len() as u64);
        transfer.begin(&deadline).await?;
        let written =
            write_block(&self.inner, place, bytes.into(), None, &transfer, &deadline).await;
        if let Err(error) = &written {
            let disk_id = place.facts.disk_id;
            self.inner
                .disks
                .health
                .record_fault(disk_id, DiskFault::WriteRefused);
            tracing::info!(%disk_id, %error, "cannot write a repaired block");
        }
        written
    }
}
