//! Requests with which a scrub finds blocks, and a restore finds moved content (ADR 70).

use eggs_block_store::{Disk, StoreError};
use eggs_proto::block::{BlockChecksums, BlockPositions, BlockRefusal, BlockReply, ForwardPage};
use eggs_proto::{BlockId, DESCRIBE_BLOCKS_MAX, LOCATE_BLOCKS_MAX};

/// Finds the positions of blocks on the device, so that a scrub can read them in order.
pub(crate) fn locate_blocks(disk: &Disk, blocks: &[BlockId]) -> Result<BlockReply, StoreError> {
    if blocks.len() > LOCATE_BLOCKS_MAX {
        return Err(BlockRefusal::Malformed.into());
    }
    let positions = blocks
        .iter()
        .map(|id| disk.device_position(*id).unwrap_or(0));
    let positions = positions.collect();
    Ok(BlockReply::Positions(BlockPositions { positions }))
}

/// Reads the checksums that the footers of these blocks have.
pub(crate) fn describe_blocks(disk: &Disk, blocks: &[BlockId]) -> Result<BlockReply, StoreError> {
    if blocks.len() > DESCRIBE_BLOCKS_MAX {
        return Err(BlockRefusal::Malformed.into());
    }
    let checksums = blocks.iter().map(|id| disk.recorded_checksum(*id).ok());
    let checksums = checksums.collect();
    Ok(BlockReply::Described(BlockChecksums { checksums }))
}

/// Reads one file of the log of forwards.
pub(crate) fn read_forwards(disk: &Disk, from: u64) -> Result<BlockReply, StoreError> {
    let (next, forwards) = match disk.read_forwards(from)? {
        Some((number, forwards)) => (number.checked_add(1), forwards),
        None => (None, Vec::new()),
    };
    Ok(BlockReply::Forwards(ForwardPage { forwards, next }))
}
