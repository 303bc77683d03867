//! What a disk knows of its packs.

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Bound;
use std::sync::Arc;

use eggs_proto::BlockId;
use parking_lot::{Mutex, RwLock};

use super::PackPlace;
use crate::shared_sync::SharedSync;

/// The packed blocks of a disk. Each takes about 30 bytes of memory.
#[derive(Debug, Default)]
pub(crate) struct PackIndex {
    /// No thread holds this lock while it waits for the disk.
    pub(super) places: RwLock<BTreeMap<BlockId, PackPlace>>,
    pub(super) files: Mutex<PackFiles>,
}

#[derive(Debug, Default)]
pub(super) struct PackFiles {
    /// Entries in use, or being written, by pack.
    pub used: BTreeMap<u32, u16>,
    /// The pack that takes new blocks.
    pub open: Option<OpenPack>,
    pub next: u32,
}

/// The pack that takes new blocks.
#[derive(Debug)]
pub(super) struct OpenPack {
    pub number: u32,
    pub writer: Arc<PackWriter>,
    pub next_entry: u8,
    pub next_page: u16,
}

/// The file of a pack, for the threads that write to it.
#[derive(Debug)]
pub(super) struct PackWriter {
    pub file: File,
    pub sync: SharedSync,
}

impl PackIndex {
    /// Where a block lies, if it is packed.
    pub fn find_block(&self, block: BlockId) -> Option<PackPlace> {
        self.places.read().get(&block).copied()
    }

    pub fn len(&self) -> usize {
        self.places.read().len()
    }

    /// Ids and sizes of at most `limit` blocks after `after`, in order.
    pub fn list_blocks(&self, after: Option<BlockId>, limit: usize) -> Vec<(BlockId, u64)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let places = self.places.read();
        let later = places.range((from, Bound::Unbounded)).take(limit);
        later.map(|(block, place)| (*block, place.size())).collect()
    }
}
