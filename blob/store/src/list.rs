//! Lists blocks, for scrubbing and for finding blocks without an owner.
//!
//! Names are spread over many directories, so each page of the list reads all names. The list needs
//! no memory between pages.

use std::collections::BTreeMap;
use std::fs;

use eggs_proto::{BlockId, LIST_BLOCKS_MAX};

use crate::format::data_bytes;
use crate::paths::{SLOTS, parse_block};
use crate::{Disk, StoreError};

/// A page of a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockList {
    /// Ids in ascending order with bytes of data; zero bytes for a file with an invalid length.
    pub blocks: Vec<(BlockId, u64)>,
    pub more: bool,
}

impl Disk {
    /// Lists blocks after `after` in order of their ids, at most `limit` and [`LIST_BLOCKS_MAX`].
    pub fn list_blocks(&self, after: Option<BlockId>, limit: u32) -> Result<BlockList, StoreError> {
        let limit = limit.clamp(1, LIST_BLOCKS_MAX) as usize;
        // The sizes of files are looked up at the end.
        let packed = self.packs.list_blocks(after, limit + 1).into_iter();
        let mut first: BTreeMap<_, _> = packed.map(|(block, size)| (block, Some(size))).collect();
        for slot in 0..SLOTS {
            let failed = |error| self.count_error("list a directory of blocks", error);
            for entry in fs::read_dir(self.paths.slot_dir(slot)).map_err(failed)? {
                let name = entry.map_err(failed)?.file_name();
                let Some(block) = name.to_str().and_then(parse_block) else {
                    continue;
                };
                if after.is_none_or(|after| block > after) {
                    first.entry(block).or_insert(None);
                }
                if first.len() > limit + 1 {
                    first.pop_last();
                }
            }
        }
        self.refuse_if_missing()?;
        let more = first.len() > limit;
        // Skips blocks that were erased after their name was read.
        let sizes = first.into_iter().take(limit).filter_map(|(block, packed)| {
            if let Some(size) = packed {
                return Some((block, size));
            }
            let found = fs::metadata(self.paths.block_file(block)).ok()?;
            Some((block, data_bytes(found.len()).unwrap_or(0)))
        });
        Ok(BlockList {
            blocks: sizes.collect(),
            more,
        })
    }
}
