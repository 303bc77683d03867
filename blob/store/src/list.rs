//! Lists the blocks of a disk in the order of their hashes. That is the order of their directories,
//! so a page reads only those that it covers.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockId, LIST_BLOCKS_MAX};

use crate::format::data_bytes;
use crate::paths::{BlockHash, SLOTS, parse_block};
use crate::{Disk, StoreError};

/// A page ends after this time, because a cold hard disk would not fill it before any time-out.
const PAGE_TIME: Duration = Duration::from_secs(2);

/// A page of a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockList {
    /// Ids with bytes of data; zero bytes for a file with an invalid length.
    pub blocks: Vec<(BlockId, u64)>,
    pub more: bool,
}

impl Disk {
    /// Lists the blocks that follow `after` in the order of this disk, at most `limit` and
    /// [`LIST_BLOCKS_MAX`]. Refuses with `Overloaded` until the disk has read all its packs.
    pub fn list_blocks(&self, after: Option<BlockId>, limit: u32) -> Result<BlockList, StoreError> {
        if self.read_further_packs() {
            return Err(BlockRefusal::Overloaded.into());
        }
        let (limit, began) = (limit.clamp(1, LIST_BLOCKS_MAX) as usize, Instant::now());
        let (after, mut page) = (after.map(BlockHash::of_block), BlockList::default());
        let mut packed = self
            .packs
            .list_blocks(after, limit + 1)
            .into_iter()
            .peekable();
        'slots: for slot in after.map_or(0, BlockHash::slot)..SLOTS {
            let mut found = self.list_files(slot, after)?;
            while let Some((hash, place)) = packed.next_if(|(hash, _)| hash.slot() == slot) {
                found.insert(hash, Some(place.size()));
            }
            for (hash, size) in found {
                let is_late = !page.blocks.is_empty() && began.elapsed() > PAGE_TIME;
                page.more = page.blocks.len() == limit || is_late;
                if page.more {
                    break 'slots;
                }
                // Skips a block that was erased after its name was read.
                let of_file = || fs::metadata(self.paths.block_file(hash.block())).ok();
                let size = size.or_else(|| Some(data_bytes(of_file()?.len()).unwrap_or(0)));
                page.blocks.extend(size.map(|size| (hash.block(), size)));
            }
        }
        self.refuse_if_missing()?;
        Ok(page)
    }

    /// The later blocks with files in one directory. Their sizes are not known yet.
    fn list_files(
        &self,
        slot: usize,
        after: Option<BlockHash>,
    ) -> Result<BTreeMap<BlockHash, Option<u64>>, StoreError> {
        let failed = |error| self.count_error("list a directory of blocks", error);
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(self.paths.slot_dir(slot)).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name();
            let hash = name.to_str().and_then(parse_block).map(BlockHash::of_block);
            let hash = hash.filter(|hash| hash.slot() == slot && Some(*hash) > after);
            files.extend(hash.map(|hash| (hash, None)));
        }
        Ok(files)
    }
}
