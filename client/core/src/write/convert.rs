//! Stores an extent of a published file anew, with another scheme or class. For servers (ADR 75).
//!
//! **Invariant:** the file does not change before the last request, so a conversion may stop
//! anywhere. The blocks written until then belong to a transient file.
//!
//! **Invariant:** the old blocks match their checksums in the metadata, and the new ones read back
//! as the same bytes. Both are checked before the last request.

use std::sync::Arc;

use bytes::Bytes;
use eggs_proto::shard::{ConvertExtent, ExtentProofs, PlacedBlock};
use eggs_proto::{BlockState, Extent, ExtentBlock, ExtentBody, ExtentPlan, InodeId, Refusal};

use super::chunk_pool::CHUNK_BYTES;
use super::commit::NO_ATTRIBUTES;
use super::encode::{EncodedExtent, encode_aside};
use super::exclusions::avoided_disks;
use super::rope::ChunkRope;
use super::store_blocks::store_blocks;
use super::transient::{NewFile, TransientFile};
use crate::client::Client;
use crate::error::ClientError;
use crate::maintenance::{Maintenance, OutdatedExtent};
use crate::metadata::ExtentSource;
use crate::read::RebuildSource;

/// A file, and the directory whose policies it follows.
#[derive(Clone, Copy, Debug)]
pub struct FileInDirectory {
    /// The directory.
    pub dir: InodeId,
    /// The file.
    pub file: InodeId,
}

impl Maintenance<'_> {
    /// Stores an extent of a file of `dir` as its plan says. The file keeps its version and times.
    ///
    /// Needs about four times the size of the extent in memory. The time-out applies to each
    /// request.
    ///
    /// # Errors
    /// `NoSpace` unless the planned class takes all blocks, `Changed` if the extent has changed,
    /// and the errors of [`Maintenance::rebuild_blocks`]. Also the [common errors](crate#errors). A
    /// retry is safe.
    pub async fn convert_extent(
        self,
        FileInDirectory { dir, file }: FileInDirectory,
        OutdatedExtent { extent, plan, .. }: &OutdatedExtent,
    ) -> Result<(), ClientError> {
        let content = self.read_verified(file, extent).await?;
        let encoded = self.reencode_extent(content.clone(), *plan).await?;
        let (scratch, placed) = self.create_scratch(file, "conversion", &encoded).await?;
        check_complete(placed.len(), *plan)?;
        let proofs = store_blocks(&scratch, 0, encoded, placed).await?;
        let stored = self.certify_completely(&scratch, proofs, *plan).await?;
        if self.read_verified(scratch.file, &stored).await? != content {
            let (file, offset) = (scratch.file, 0);
            return Err(ClientError::Damaged { file, offset });
        }
        let swap = ConvertExtent {
            file,
            offset: extent.offset,
            seen: blocks_of(extent).iter().map(|block| block.block).collect(),
            dir,
            scratch: scratch.file,
            cookie: scratch.cookie,
        };
        self.shard_change(file.shard(), swap).await?;
        scratch.disarm_abort();
        Ok(())
    }
}

impl Client {
    /// Creates a transient file for a new extent of `file`. Dropping it aborts it.
    pub(super) async fn create_scratch(
        &self,
        file: InodeId,
        purpose: &str,
        encoded: &EncodedExtent,
    ) -> Result<(Arc<TransientFile>, Vec<PlacedBlock>), ClientError> {
        let scratch = NewFile {
            client: self.clone(),
            dir: InodeId::ROOT, // a removed directory would refuse the file
            shard: file.shard(),
            attributes: NO_ATTRIBUTES,
            note: format!("{purpose} of {file}"),
        };
        let extent = encoded.to_request(avoided_disks(&self.inner.disks).failed);
        scratch.create_with(extent).await
    }

    /// Reads the bytes of an extent. A reader checks only pages. This also checks each data block
    /// as a whole, because the new checksums would make any wrong byte look right for ever.
    pub(super) async fn read_verified(
        &self,
        file: InodeId,
        extent: &Extent,
    ) -> Result<Bytes, ClientError> {
        let offset = extent.offset;
        let damaged = || ClientError::Damaged { file, offset };
        let ExtentBody::Blocks { layout, .. } = &extent.body else {
            return Err(damaged());
        };
        if !layout.can_hold(extent.size) {
            return Err(damaged());
        }
        let indexes: Vec<u8> = (0..layout.scheme.data).collect();
        let source = RebuildSource::Original;
        let blocks = self
            .maintenance()
            .rebuild_from(file, extent, &indexes, source)
            .await?;
        let mut content = Vec::with_capacity(extent.size as usize);
        while (content.len() as u64) < extent.size {
            let at = layout.locate(content.len() as u64);
            let len = u64::from(at.cell_remaining).min(extent.size - content.len() as u64);
            let range = at.block_offset as usize..(at.block_offset + len) as usize;
            let block = blocks.get(usize::from(at.block));
            let cell = block.and_then(|block| block.bytes.get(range));
            content.extend_from_slice(cell.ok_or_else(damaged)?);
        }
        Ok(content.into())
    }

    pub(super) async fn reencode_extent(
        &self,
        content: Bytes,
        plan: ExtentPlan,
    ) -> Result<EncodedExtent, ClientError> {
        let mut rope = ChunkRope::default();
        for chunk in content.chunks(CHUNK_BYTES) {
            rope.push(content.slice_ref(chunk));
        }
        encode_aside(rope, plan, &self.inner.chunks).await
    }

    /// Returns the new extent. Fails if the shard took the other class, or a block has no place.
    async fn certify_completely(
        &self,
        scratch: &TransientFile,
        proofs: ExtentProofs,
        plan: ExtentPlan,
    ) -> Result<Extent, ClientError> {
        let (file, cookie) = (scratch.file, scratch.cookie);
        scratch.certify_extent(proofs).await?;
        let source = ExtentSource {
            file,
            cookie: Some(cookie),
            version: None,
        };
        let mut page = self
            .inner
            .metadata
            .fetch_extents(source, 0, self.deadline())
            .await?;
        let extent = page.extents.pop().ok_or_else(|| {
            ClientError::from_shard(file.shard(), "no extent for content that it has accepted")
        })?;
        let has_class =
            matches!(extent.body, ExtentBody::Blocks { class, .. } if class == plan.class());
        let is_placed = |block: &&ExtentBlock| has_class && block.state == BlockState::Stored;
        check_complete(blocks_of(&extent).iter().filter(is_placed).count(), plan)?;
        Ok(extent)
    }
}

fn blocks_of(extent: &Extent) -> &[ExtentBlock] {
    match &extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks,
        ExtentBody::Inline(_) | ExtentBody::Hole => &[],
    }
}

/// A writer may store fewer blocks than its scheme has. A conversion has a safe old extent, and
/// waits instead.
fn check_complete(blocks: usize, plan: ExtentPlan) -> Result<(), Refusal> {
    let (healthy, needed) = (blocks as u16, plan.scheme.blocks() as u16);
    if healthy < needed {
        return Err(Refusal::NoSpace { healthy, needed });
    }
    Ok(())
}
