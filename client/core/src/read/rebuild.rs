//! Rebuilding whole blocks of an extent, for repair and draining.
//!
//! The client copies a block from a decommissioned disk while that disk is readable: one read
//! instead of `D`. It decodes other blocks from the rest of the extent. As a last resort it also
//! reads the readable pages of the old block.
//!
//! **Invariant:** the client verifies every page it uses, and the checksum of the whole block.
//!
//! Memory: the requested blocks, and [`STEP_PAGES`] pages of each source.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use eggs_cluster::Deadline;
use eggs_proto::{
    BlockState, Checksum, DiskState, Extent, ExtentBlock, ExtentBody, ExtentLayout, InodeId,
    PAGE_BYTES,
};

use super::decode::decode_missing;
use super::fetch::{ReadFailure, fetch_pages, rate_source, source_quality};
use super::hedged_read::HedgedRead;
use super::page_range::PageRange;
use super::plan::{PagesByBlock, SourceQuality};
use super::reassemble::BlockAssembly;
use super::slots::ReadSlots;
use crate::disks::DiskClient;
use crate::disks::ExtentPosition;
use crate::error::ClientError;
use crate::maintenance::Maintenance;

/// Number of pages per block and step. A block of the default policy then costs one seek.
const STEP_PAGES: u32 = 1024;

/// A block that [`Maintenance::rebuild_blocks`] rebuilt.
#[derive(Clone, Debug)]
pub struct RebuiltBlock {
    /// Position in the extent.
    pub index: u8,
    /// The whole content.
    pub bytes: Bytes,
}

impl Maintenance<'_> {
    /// Rebuilds the blocks at positions `indexes` of an extent. Returns them ordered by position.
    ///
    /// The time-out applies to each step of 4 MiB per block.
    ///
    /// # Errors
    /// [`ClientError::Damaged`] if too many blocks are lost for good, [`ClientError::TooFewBlocks`]
    /// if some may come back. A retry is safe.
    pub async fn rebuild_blocks(
        self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Vec<RebuiltBlock>, ClientError> {
        self.rebuild_from(file, extent, indexes, RebuildSource::Drained)
            .await
    }

    pub(crate) async fn rebuild_from(
        self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
        source: RebuildSource,
    ) -> Result<Vec<RebuiltBlock>, ClientError> {
        let copied = self.try_rebuild(file, extent, indexes, source).await;
        match copied {
            // The pages have valid checksums, but the whole block does not. So the copy is another
            // block.
            Err(ClientError::Damaged { .. }) => {
                self.try_rebuild(file, extent, indexes, RebuildSource::Others)
                    .await
            }
            done => done,
        }
    }

    async fn try_rebuild(
        self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
        source: RebuildSource,
    ) -> Result<Vec<RebuiltBlock>, ClientError> {
        let damaged = || ClientError::Damaged {
            file,
            offset: extent.offset,
        };
        let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            return Err(damaged());
        };
        // Ordered by position, as each step returns them.
        let mut outputs: BTreeMap<u8, (&ExtentBlock, BytesMut)> = BTreeMap::new();
        for index in indexes {
            let block = blocks.get(usize::from(*index)).ok_or_else(damaged)?;
            let space = BytesMut::with_capacity(layout.block_bytes() as usize);
            outputs.insert(*index, (block, space));
        }
        let end = PageRange::of_bytes(0, layout.block_bytes()).end;
        for first in (0..end).step_by(STEP_PAGES as usize) {
            let range = PageRange {
                first,
                end: first.saturating_add(STEP_PAGES).min(end),
            };
            let step = RebuildStep {
                place: ExtentPosition {
                    file,
                    offset: extent.offset,
                },
                layout: *layout,
                blocks,
                source,
                wants: outputs.keys().map(|index| (*index, range)).collect(),
            };
            let made = step.rebuild_pages(&self.inner.disks, self.deadline()).await;
            let made = made.map_err(|lost| lost.into_error(file, extent.offset, layout))?;
            for ((_, output), bytes) in outputs.values_mut().zip(made) {
                output.extend_from_slice(&bytes);
            }
        }
        let finished = outputs.into_iter().map(|(index, (block, bytes))| {
            let bytes = bytes.freeze();
            let right = Checksum::of_block(&bytes) == block.checksum;
            right
                .then_some(RebuiltBlock { index, bytes })
                .ok_or_else(damaged)
        });
        finished.collect()
    }
}

/// Where to read an existing block from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RebuildSource {
    /// From its disk, which is believed to be healthy.
    Original,
    /// From a decommissioned disk.
    Drained,
    /// From the other blocks.
    Others,
}

/// One step: the same pages of several blocks.
struct RebuildStep<'a> {
    place: ExtentPosition,
    layout: ExtentLayout,
    blocks: &'a [ExtentBlock],
    source: RebuildSource,
    wants: PagesByBlock,
}

impl RebuildStep<'_> {
    fn source_quality(
        &self,
        disks: &Arc<DiskClient>,
        index: u8,
        block: &ExtentBlock,
    ) -> SourceQuality {
        if !self.wants.contains_key(&index) || self.source == RebuildSource::Original {
            return source_quality(disks, block);
        }
        if self.source == RebuildSource::Drained && is_on_drained_disk(disks, block) {
            return rate_source(disks, block);
        }
        match source_quality(disks, block) {
            // The caller wants to replace this block, so its disk is probably bad.
            SourceQuality::Good | SourceQuality::LastResort => SourceQuality::LastResort,
            SourceQuality::Gone => SourceQuality::Gone,
        }
    }

    /// Returns the pages of each requested block, ordered by position.
    async fn rebuild_pages(
        &self,
        disks: &Arc<DiskClient>,
        deadline: Deadline,
    ) -> Result<Vec<BytesMut>, ReadFailure> {
        let numbered = (0u8..).zip(self.blocks);
        let source_quality =
            numbered.map(|(index, block)| self.source_quality(disks, index, block));
        let hedged_read =
            HedgedRead::new(self.layout, self.wants.clone(), source_quality.collect());
        let mut slots = ReadSlots::none(self.layout);
        let (place, blocks) = (self.place, self.blocks);
        let hedged_read =
            fetch_pages(disks, place, blocks, hedged_read, &mut slots, deadline).await?;
        let store = &hedged_read.store;
        let mut assemblies: BTreeMap<u8, BlockAssembly> = hedged_read
            .wants
            .iter()
            .map(|(index, range)| {
                let memory = BytesMut::with_capacity(range.len() as usize * PAGE_BYTES);
                (*index, BlockAssembly::new(*index, *range, vec![memory]))
            })
            .collect();
        let put = |index, first, bytes: &[u8]| {
            if let Some(reassemble) = assemblies.get_mut(&index) {
                reassemble.put_decoded(store, first, bytes);
            }
        };
        decode_missing(&self.layout, &hedged_read.wants, store, put)?;
        let finished = assemblies.into_values();
        Ok(finished.flat_map(|one| one.finish(store)).collect())
    }
}

fn is_on_drained_disk(disks: &Arc<DiskClient>, block: &ExtentBlock) -> bool {
    let map = disks.cluster.map();
    let state = map.disk(block.disk_id).map(|info| info.state);
    block.state == BlockState::Stored && state == Some(DiskState::Decommissioned)
}
