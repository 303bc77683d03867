//! Lets disks verify blocks, and marks the damaged ones in the metadata. For servers.

use bytes::Bytes;
use eggs_proto::block::{BlockChecked, BlockRefusal, CheckBlock};
use eggs_proto::damage::DataEvent;
use eggs_proto::shard::MarkBlocks;
use eggs_proto::{BlockState, Extent, ExtentBlock, ExtentBody, InodeId};
use futures::future::join_all;

use super::search::is_gone;
use crate::error::ClientError;
use crate::maintenance::Maintenance;
use crate::metadata::ExtentSource;

/// The condition of a block on its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockCondition {
    /// The block is intact.
    Intact,
    /// The block is missing, damaged or unreadable, or has other content.
    Damaged,
    /// The disk could not check the block.
    Unknown,
}

/// The result of [`Maintenance::verify_extent`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtentCheck {
    /// Blocks that their disks have checked.
    pub verified: u64,
    /// Size of these blocks, in bytes.
    pub bytes: u64,
    /// Blocks that their disks could not check.
    pub unchecked: u64,
    /// Positions of the damaged blocks.
    pub damaged: Vec<u8>,
}

/// The change that records checks in the metadata; `None` if it knows their results already.
pub fn marks_for(
    file: InodeId,
    offset: u64,
    checked: &[(ExtentBlock, BlockCondition)],
) -> Option<MarkBlocks> {
    let event = |before: BlockState, found: BlockCondition| {
        let blocks = checked.iter();
        let changed = blocks.filter(|(block, is)| block.state == before && *is == found);
        changed.map(|(block, _)| block.block).collect::<Vec<_>>()
    };
    let damaged = event(BlockState::Stored, BlockCondition::Damaged);
    let intact = event(BlockState::Damaged, BlockCondition::Intact);
    (!damaged.is_empty() || !intact.is_empty()).then_some(MarkBlocks {
        file,
        offset,
        damaged,
        intact,
    })
}

impl Maintenance<'_> {
    /// Lets the disk read and verify a whole block of so many bytes.
    pub async fn check_block(self, block: &ExtentBlock, bytes: u64) -> BlockCondition {
        let disk_id = block.disk_id;
        let request = CheckBlock {
            disk_id,
            block: block.block,
        };
        match self.block_request(disk_id, request, Bytes::new()).await {
            Ok((BlockChecked { checksum, size }, _))
                if checksum == block.checksum && size == bytes =>
            {
                BlockCondition::Intact
            }
            Ok((_, _))
            | Err(ClientError::Block {
                refusal:
                    BlockRefusal::NotFound
                    | BlockRefusal::Damaged
                    | BlockRefusal::WasErased
                    | BlockRefusal::Unreadable,
                ..
            }) => BlockCondition::Damaged,
            Err(_) => BlockCondition::Unknown,
        }
    }

    /// Tells the registry if a damaged block is gone altogether. Blocks rarely vanish alone, so the
    /// collectors then review the whole disk. The block must still belong to its extent.
    ///
    /// # Errors
    /// `Forbidden` without the cluster secret. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn report_if_absent(self, block: &ExtentBlock) -> Result<(), ClientError> {
        let (disk_id, block) = (block.disk_id, block.block);
        let request = CheckBlock { disk_id, block };
        match self.block_request(disk_id, request, Bytes::new()).await {
            Err(ClientError::Block {
                refusal: BlockRefusal::NotFound,
                ..
            }) => self.report_data(DataEvent::BlockAbsent(disk_id)).await,
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Verifies the wanted blocks of an extent, and records the results in the metadata.
    ///
    /// A block that has left the extent meanwhile may be erased, so it does not count as damaged.
    ///
    /// # Errors
    /// `Forbidden` without the cluster secret. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn verify_extent(
        self,
        file: InodeId,
        extent: &Extent,
        is_wanted: impl Fn(&ExtentBlock) -> bool,
    ) -> Result<ExtentCheck, ClientError> {
        let mut check = ExtentCheck::default();
        let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            return Ok(check);
        };
        let mut wanted = blocks.clone();
        wanted.retain(|block| block.state.was_stored() && is_wanted(block));
        let mut asked = Vec::new();
        for block in &wanted {
            asked.push(self.check_block(block, layout.block_bytes()));
        }
        let conditions = join_all(asked).await;
        let checked: Vec<_> = wanted.into_iter().zip(conditions).collect();
        let count = |wanted| checked.iter().filter(|(_, is)| *is == wanted).count() as u64;
        let damaged = count(BlockCondition::Damaged);
        check.unchecked = count(BlockCondition::Unknown);
        check.verified = count(BlockCondition::Intact) + damaged;
        check.bytes = check.verified * layout.block_bytes();
        if let Some(marks) = marks_for(file, extent.offset, &checked) {
            match self.shard_change(file.shard(), marks).await {
                Err(error) if is_gone(&error) => return Ok(check),
                marked => marked?,
            }
        }
        if damaged > 0
            && let Some(now) = self.extent_at(file, extent.offset).await?
            && let ExtentBody::Blocks { blocks, .. } = now.body
        {
            let numbered = (0u8..).zip(blocks);
            let marked = numbered.filter(|(_, block)| block.state == BlockState::Damaged);
            check.damaged = marked.map(|(index, _)| index).collect();
        }
        Ok(check)
    }

    /// The extent that begins at `offset`, if it still exists.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn extent_at(
        self,
        file: InodeId,
        offset: u64,
    ) -> Result<Option<Extent>, ClientError> {
        let source = ExtentSource::current(file);
        match self
            .inner
            .metadata
            .fetch_extents(source, offset, self.deadline())
            .await
        {
            Err(error) if is_gone(&error) => Ok(None),
            page => Ok(page?.extents.into_iter().find(|one| one.offset == offset)),
        }
    }
}
