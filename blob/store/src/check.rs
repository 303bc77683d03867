//! Verifies a block on the disk: every page, the whole content, and the footer.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;

use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockId, Checksum, PAGE_BYTES};
use fiemap::Fiemap;
use xxhash_rust::xxh64::Xxh64;

use crate::access::BlockFile;
use crate::disk_errors::is_medium_error;
use crate::format::{FOOTER_BYTES, Footer, SUM_BYTES, le_u64};
use crate::{Disk, StoreError};

/// Bytes read at a time.
const STEP_BYTES: usize = 1 << 20;
const _: () = assert!(STEP_BYTES.is_multiple_of(PAGE_BYTES));

/// Size and checksum of a verified block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockSummary {
    /// Bytes of data.
    pub size: u64,
    pub checksum: Checksum,
}

impl Disk {
    /// Reads and verifies a whole block. Refuses with `Damaged` if a checksum or length is wrong,
    /// and with `Unreadable` if the disk reports a read error, or denies access to the file.
    pub fn check_block(&self, block: BlockId) -> Result<BlockSummary, StoreError> {
        self.check_file(block).map_err(|error| match &error {
            StoreError::Io { source, .. }
                if is_medium_error(source) || source.kind() == ErrorKind::PermissionDenied =>
            {
                BlockRefusal::Unreadable.into()
            }
            StoreError::Io { .. }
            | StoreError::Refused(_)
            | StoreError::Fenced
            | StoreError::Missing => error,
        })
    }

    /// Returns the byte at which a block begins on the device ([FIEMAP]), or else its inode number.
    /// Checks in this order need short seeks. Returns `None` if the block cannot be opened.
    ///
    /// [FIEMAP]: https://docs.kernel.org/filesystems/fiemap.html
    pub fn device_position(&self, block: BlockId) -> Option<u64> {
        let opened = self.open_block_by_name(block).ok()?;
        let offset = opened.data_offset();
        let mut extents = Fiemap::new(&opened.file).map_while(Result::ok);
        match extents.find(|extent| extent.fe_logical + extent.fe_length > offset) {
            Some(extent) => Some(extent.fe_physical + offset.saturating_sub(extent.fe_logical)),
            None => Some(opened.file.metadata().ok()?.ino()),
        }
    }

    fn check_file(&self, block: BlockId) -> Result<BlockSummary, StoreError> {
        let opened = self.open_block_by_name(block)?;
        let pages = opened.size as usize / PAGE_BYTES;
        let mut trailer = vec![0; pages * SUM_BYTES + FOOTER_BYTES];
        self.read_exactly(&opened.file, &mut trailer, opened.trailer_offset())?;
        let (sums, footer) = trailer.split_at(pages * SUM_BYTES);
        let footer = footer
            .try_into()
            .ok()
            .and_then(|bytes| Footer::decode(bytes).ok())
            .filter(|footer| footer.block == block && footer.size == opened.size)
            .filter(|footer| footer.sums == Checksum::of_block(sums))
            .ok_or(BlockRefusal::Damaged)?;
        if self.verify_pages(block, &opened, sums)? != footer.checksum {
            return Err(BlockRefusal::Damaged.into());
        }
        Ok(BlockSummary {
            size: opened.size,
            checksum: footer.checksum,
        })
    }

    /// Verifies every page and returns the checksum over all data.
    fn verify_pages(
        &self,
        block: BlockId,
        opened: &BlockFile,
        sums: &[u8],
    ) -> Result<Checksum, StoreError> {
        let mut whole = Xxh64::new(0);
        let mut buffer = vec![0; STEP_BYTES.min(opened.size as usize)];
        let mut page = 0;
        let mut offset = 0;
        while offset < opened.size {
            let length = (opened.size - offset).min(buffer.len() as u64) as usize;
            let bytes = &mut buffer[..length];
            self.read_exactly(&opened.file, bytes, opened.data_offset() + offset)?;
            whole.update(bytes);
            for sum in Checksum::of_pages(block, page, bytes) {
                if sum != Checksum(le_u64(sums, page as usize * SUM_BYTES)) {
                    return Err(BlockRefusal::Damaged.into());
                }
                page += 1;
            }
            offset += length as u64;
        }
        Ok(Checksum(whole.digest()))
    }
}
