//! Reads pages. The client verifies their checksums, end to end.

use std::io;

use bytes::Bytes;
use eggs_proto::block::{BlockRange, BlockRefusal};
use eggs_proto::{BlockId, Checksum, PAGE_BYTES};
use rustix::buffer::spare_capacity;

use crate::access::BlockFile;
use crate::format::{FOOTER_BYTES, Footer, SUM_BYTES, le_u64};
use crate::packs::PackPlace;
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

/// Ranges whose pages follow each other in a file, as those of a small extent do in a pack. One
/// call reads all pages, and one all checksums.
struct PageRun(Vec<PageRange>);

/// A range of a request, with the place that its block had if it is packed.
type PlacedRange = (BlockRange, Option<PackPlace>);

impl Disk {
    /// Reads `pages` pages, starting at page `page`. The range must contain at least one page and
    /// lie within the block.
    pub fn read(&self, block: BlockId, page: u32, pages: u32) -> Result<BlockPages, StoreError> {
        let checksum = None;
        self.read_ranges(&[BlockRange {
            block,
            page,
            pages,
            checksum,
        }])
    }

    /// Like [`Disk::read`] for several ranges. Returns their pages one after the other.
    pub fn read_ranges(&self, ranges: &[BlockRange]) -> Result<BlockPages, StoreError> {
        let (placed, mut parts) = (self.place_ranges(ranges), Vec::new());
        let mut left = &placed[..];
        while let Some((first, _)) = left.first() {
            let opened = self.open_block(first.block)?;
            let run = PageRun::take_from(&mut left, &opened)?;
            let [bytes, sums] = run.spans();
            let bytes = self.read_to_vec(&opened, bytes.0, bytes.1)?;
            parts.push(run.to_pages(bytes, &self.read_to_vec(&opened, sums.0, sums.1)?));
        }
        Ok(join_pages(parts))
    }

    /// Like [`Disk::read_ranges`], but only from the page cache. Returns `None` if the call would
    /// have to wait for the disk or for another thread. Meant for few pages, because other readers
    /// wait meanwhile.
    pub fn read_cached(&self, ranges: &[BlockRange]) -> Result<Option<BlockPages>, StoreError> {
        let (placed, mut parts) = (self.place_ranges(ranges), Vec::new());
        let mut left = &placed[..];
        while let Some(&(BlockRange { block, .. }, _)) = left.first() {
            let mut read = |file: &BlockFile| {
                PageRun::take_from(&mut left, file).map(|run| run.read_cached(file))
            };
            let found = self.open.with_file(block, &mut read).or_else(|| {
                let opened = self.open_block_if_cached(block)?;
                let found = read(&opened);
                self.keep_open(block, opened.into());
                Some(found)
            });
            match found.transpose()?.flatten() {
                Some(part) => parts.push(part),
                None => return Ok(None),
            }
        }
        Ok(Some(join_pages(parts)))
    }

    fn place_ranges(&self, ranges: &[BlockRange]) -> Vec<PlacedRange> {
        Vec::from_iter((ranges.iter()).map(|it| (*it, self.packs.find_block(it.block))))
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

impl PageRange {
    /// Checks a range from the network before any allocation. The block has `size` bytes, and lies
    /// in a pack or in a file of its own.
    pub(crate) fn within(
        (size, packed): (u64, Option<PackPlace>),
        page: u32,
        pages: u32,
    ) -> Result<Self, StoreError> {
        let (page, pages) = (u64::from(page), u64::from(pages));
        let offset = page * PAGE_BYTES as u64;
        let bytes = pages * PAGE_BYTES as u64;
        if pages == 0 || offset + bytes > size {
            return Err(BlockRefusal::BadRange.into());
        }
        Ok(Self {
            offset: packed.map_or(0, PackPlace::data_offset) + offset,
            bytes: bytes as usize,
            sums_offset: packed.map_or(size, PackPlace::trailer_offset) + page * SUM_BYTES as u64,
            sums_bytes: pages as usize * SUM_BYTES,
        })
    }

    const fn sums_end(&self) -> u64 {
        self.sums_offset + self.sums_bytes as u64
    }
}

impl PageRun {
    /// Takes the first range, whose block is `file`, and all that continue it.
    fn take_from(ranges: &mut &[PlacedRange], file: &BlockFile) -> Result<Self, StoreError> {
        let (first, _) = ranges.split_off_first().ok_or(BlockRefusal::Malformed)?;
        let mut last = PageRange::within((file.size, file.packed), first.page, first.pages)?;
        let mut run = vec![last];
        while let Some((next, Some(place))) = ranges.first()
            && file.packed.is_some_and(|own| own.pack == place.pack)
        {
            let next = PageRange::within((place.size(), Some(*place)), next.page, next.pages)?;
            if next.offset != last.offset + last.bytes as u64 || next.sums_offset < last.sums_end()
            {
                break;
            }
            run.push(next);
            (last, *ranges) = (next, &ranges[1..]);
        }
        Ok(Self(run))
    }

    /// The offset and length of its pages, and of the bytes that have their checksums.
    fn spans(&self) -> [(u64, usize); 2] {
        let (first, last) = (self.0[0], self.0[self.0.len() - 1]);
        let sums_bytes = (last.sums_end() - first.sums_offset) as usize;
        let bytes = self.0.iter().map(|it| it.bytes).sum();
        [(first.offset, bytes), (first.sums_offset, sums_bytes)]
    }

    /// Takes the content of both spans.
    fn to_pages(&self, bytes: Vec<u8>, sums: &[u8]) -> BlockPages {
        let own_sums = |range: &PageRange| {
            let start = (range.sums_offset - self.0[0].sums_offset) as usize;
            parse_checksums(&sums[start..][..range.sums_bytes])
        };
        BlockPages {
            bytes: bytes.into(),
            checksums: self.0.iter().flat_map(own_sums).collect(),
        }
    }

    fn read_cached(&self, file: &BlockFile) -> Option<BlockPages> {
        let read = |(offset, len)| {
            let mut found = vec![0; len];
            file.read_cached(&mut found, offset).then_some(found)
        };
        let [bytes, sums] = self.spans();
        Some(self.to_pages(read(bytes)?, &read(sums)?))
    }
}

fn join_pages(parts: Vec<BlockPages>) -> BlockPages {
    let bytes = match &parts[..] {
        [only] => only.bytes.clone(),
        all => (Vec::from_iter(all.iter().map(|part| &part.bytes[..])).concat()).into(),
    };
    let checksums = parts.into_iter().flat_map(|it| it.checksums).collect();
    BlockPages { bytes, checksums }
}

pub(crate) fn parse_checksums(sums: &[u8]) -> Vec<Checksum> {
    let sums = sums.as_chunks::<SUM_BYTES>().0.iter();
    sums.map(|sum| Checksum(le_u64(sum, 0))).collect()
}
