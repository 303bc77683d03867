//! What a disk knows of its packs.

use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Bound;
use std::sync::Arc;

use eggs_proto::BlockId;
use parking_lot::{Mutex, RwLock};

use super::PackPlace;
use super::list::{PackListState, UnreadPacks};
use crate::paths::BlockHash;
use crate::shared_sync::SharedSync;

/// The packed blocks of a disk. Each takes about 30 bytes of memory.
#[derive(Debug, Default)]
pub(crate) struct PackIndex {
    /// No thread holds this lock while it waits for the disk.
    pub(super) places: RwLock<BTreeMap<BlockHash, PackPlace>>,
    pub(super) files: Mutex<PackFiles>,
    /// The same holds for this lock.
    pub(super) unread: RwLock<UnreadPacks>,
    /// Held while one of those is read.
    pub(super) reading: Mutex<()>,
    pub(super) list: Mutex<PackListState>,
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
    /// Where a block lies, if it is in a pack that the disk has read.
    pub fn find_block(&self, block: BlockId) -> Option<PackPlace> {
        self.places.read().get(&BlockHash::of_block(block)).copied()
    }

    /// At most `limit` blocks after `after`, in order.
    pub fn list_blocks(
        &self,
        after: Option<BlockHash>,
        limit: usize,
    ) -> Vec<(BlockHash, PackPlace)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let places = self.places.read();
        let later = places.range((from, Bound::Unbounded)).take(limit);
        later.map(|(hash, place)| (*hash, *place)).collect()
    }
}
