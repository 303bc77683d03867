//! Reads pages. The client verifies their checksums, end to end.

use std::io;

use bytes::Bytes;
use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockId, Checksum, PAGE_BYTES};
use rustix::buffer::spare_capacity;

use crate::access::BlockFile;
use crate::format::{FOOTER_BYTES, Footer, SUM_BYTES, le_u64};
use crate::{Disk, StoreError};

/// Pages of a block, unverified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockPages {
    pub bytes: Bytes,
    /// Expected checksum of each page.
    pub checksums: Vec<Checksum>,
}

/// The position of pages and their checksums in a block file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PageRange {
    pub offset: u64,
    pub bytes: usize,
    pub sums_offset: u64,
    pub sums_bytes: usize,
}

impl Disk {
    /// Reads `pages` pages, starting at page `page`. The range must contain at least one page and
    /// lie within the block.
    pub fn read(&self, block: BlockId, page: u32, pages: u32) -> Result<BlockPages, StoreError> {
        let opened = self.open_block(block)?;
        let page_range = opened.page_range(page, pages)?;
        let bytes = self.read_to_vec(&opened, page_range.offset, page_range.bytes)?;
        let sums = self.read_to_vec(&opened, page_range.sums_offset, page_range.sums_bytes)?;
        Ok(BlockPages {
            bytes: bytes.into(),
            checksums: parse_checksums(&sums),
        })
    }

    /// Like [`Disk::read`], but only from the page cache. Returns `None` if the call would have to
    /// wait for the disk or for another thread. Meant for few pages, because other readers wait
    /// meanwhile.
    pub fn read_cached(
        &self,
        block: BlockId,
        page: u32,
        pages: u32,
    ) -> Result<Option<BlockPages>, StoreError> {
        let known = self
            .open
            .with_file(block, |file| file.cached_pages(page, pages));
        if let Some(known) = known {
            return known;
        }
        let Some(opened) = self.open_block_if_cached(block) else {
            return Ok(None);
        };
        let read = opened.cached_pages(page, pages);
        self.keep_open(block, opened.into());
        read
    }

    /// Returns the checksum over a whole block, as its footer has it. Does not verify the data.
    pub fn recorded_checksum(&self, block: BlockId) -> Result<Checksum, StoreError> {
        let opened = self.open_block(block)?;
        let sums = opened.size / PAGE_BYTES as u64 * SUM_BYTES as u64;
        let mut footer = [0; FOOTER_BYTES];
        self.read_exactly(&opened.file, &mut footer, opened.trailer_offset() + sums)?;
        let footer = Footer::decode(&footer).ok();
        let footer = footer.filter(|footer| footer.block == block);
        Ok(footer.ok_or(BlockRefusal::Damaged)?.checksum)
    }

    /// Reads into a new buffer without zeroing it first.
    pub(crate) fn read_to_vec(
        &self,
        file: &BlockFile,
        offset: u64,
        len: usize,
    ) -> Result<Vec<u8>, StoreError> {
        let mut out = Vec::with_capacity(len);
        while out.len() < len {
            let at = offset + out.len() as u64;
            match rustix::io::pread(&file.file, spare_capacity(&mut out), at) {
                // The file is shorter than its footer says.
                Ok(0) => return Err(BlockRefusal::Damaged.into()),
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => {
                    return Err(self.count_error("read a block file", io::Error::from(error)));
                }
            }
        }
        out.truncate(len); // the capacity may exceed `len`
        Ok(out)
    }
}

impl BlockFile {
    /// Checks a range from the network before any allocation.
    pub(crate) fn page_range(&self, page: u32, pages: u32) -> Result<PageRange, StoreError> {
        let (page, pages) = (u64::from(page), u64::from(pages));
        let offset = page * PAGE_BYTES as u64;
        let bytes = pages * PAGE_BYTES as u64;
        if pages == 0 || offset + bytes > self.size {
            return Err(BlockRefusal::BadRange.into());
        }
        Ok(PageRange {
            offset: self.data_offset() + offset,
            bytes: bytes as usize,
            sums_offset: self.trailer_offset() + page * SUM_BYTES as u64,
            sums_bytes: pages as usize * SUM_BYTES,
        })
    }

    fn cached_pages(&self, page: u32, pages: u32) -> Result<Option<BlockPages>, StoreError> {
        let page_range = self.page_range(page, pages)?;
        let mut bytes = vec![0; page_range.bytes];
        let mut sums = vec![0; page_range.sums_bytes];
        let all = self.read_cached(&mut bytes, page_range.offset)
            && self.read_cached(&mut sums, page_range.sums_offset);
        Ok(all.then(|| BlockPages {
            bytes: bytes.into(),
            checksums: parse_checksums(&sums),
        }))
    }
}

pub(crate) fn parse_checksums(sums: &[u8]) -> Vec<Checksum> {
    let sums = sums.chunks_exact(SUM_BYTES);
    sums.map(|sum| Checksum(le_u64(sum, 0))).collect()
}
