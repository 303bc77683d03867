//! The list of the blocks in packs that take no further ones (ADR 131).
//!
//! The file `pack-list` consists of [frames](crate::frames). Each has, in postcard, the number of
//! the first pack that it does not cover, and the blocks of the packs since the frame before.
//!
//! The list only says which pack to read for a block. It names erased blocks, too. A disk ignores
//! it from its first damaged frame on, so it needs no sync.
//!
//! **Invariant:** the list has each acknowledged block in the packs that it covers. No new pack
//! gets the number of one of them.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};

use eggs_durable::WholeFile;
use eggs_proto::{BlockId, PAGE_BYTES, decode, encode};

use crate::Disk;
use crate::frames::{read_frames, to_frame};
use crate::usage::BlockCount;

/// The list is extended once it lacks so many packs.
const UNLISTED_PACKS_MAX: u32 = 16;
/// It is written anew once it has this many more blocks than five quarters of those in packs.
const ERASED_BLOCKS_MAX: u64 = 1 << 14;
/// Writers wait while a scan of the index reads so many blocks.
const SCAN_BLOCKS: usize = 1 << 14;

/// A block, its pack, and its number of pages.
type ListedBlock = (BlockId, u32, u8);

/// What the file has.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PackListState {
    /// It covers the packs with smaller numbers.
    below: u32,
    blocks: u64,
    /// Whether it ends with a whole frame.
    is_whole: bool,
}

/// The listed packs that the disk has not read since it has opened.
#[derive(Debug, Default)]
pub(super) struct UnreadPacks {
    /// In order.
    blocks: Vec<ListedBlock>,
    counts: BTreeMap<u32, BlockCount>,
}

impl UnreadPacks {
    pub(super) fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    pub(super) fn packs_of(&self, block: BlockId) -> Vec<u32> {
        let from = self.blocks.partition_point(|it| it.0 < block);
        let listed = self.blocks[from..].iter().take_while(|it| it.0 == block);
        listed
            .map(|it| it.1)
            .filter(|pack| self.counts.contains_key(pack))
            .collect()
    }

    pub(super) fn last_packs(&self, count: usize) -> Vec<u32> {
        self.counts.keys().rev().take(count).copied().collect()
    }

    pub(super) fn count_of(&self, pack: u32) -> Option<BlockCount> {
        self.counts.get(&pack).copied()
    }

    pub(super) fn remove_pack(&mut self, pack: u32) {
        self.counts.remove(&pack);
        if self.counts.is_empty() {
            self.blocks = Vec::new();
        }
    }
}

impl Disk {
    /// Notes the listed ones among `packs` as unread. Returns the first number that is not listed.
    pub(super) fn load_pack_list(&self, packs: &[u32]) -> u32 {
        let bytes = fs::read(&self.paths.pack_list).unwrap_or_default();
        let (mut state, mut unread) = (PackListState::default(), UnreadPacks::default());
        for body in read_frames(&bytes) {
            let frame = body.and_then(|body| decode::<(u32, Vec<ListedBlock>)>(body).ok());
            state.is_whole = frame.is_some();
            let Some((below, blocks)) = frame else {
                break;
            };
            state.below = below;
            unread.blocks.extend(blocks);
        }
        state.blocks = unread.blocks.len() as u64;
        let listed = packs.iter().take_while(|pack| **pack < state.below);
        unread.counts = listed.map(|pack| (*pack, BlockCount::default())).collect();
        unread.blocks.retain(|(_, pack, pages)| {
            let size = BlockCount::from_iter([u64::from(*pages) * PAGE_BYTES as u64]);
            unread
                .counts
                .get_mut(pack)
                .map(|count| *count = count.plus(size))
                .is_some()
        });
        unread.blocks.sort_unstable();
        unread
            .counts
            .values()
            .for_each(|count| self.counters.add_packed(*count));
        (*self.packs.list.lock(), *self.packs.unread.write()) = (state, unread);
        state.below
    }

    /// Extends the list of packs if it lacks many, so that the next start is short. 0.3.0 would
    /// use the numbers of listed packs again, so the cluster must permit
    /// [`PACK_LISTS`](eggs_proto::PACK_LISTS).
    pub fn update_pack_list(&self) {
        let Some(mut state) = self.packs.list.try_lock() else {
            return;
        };
        let below = {
            let files = self.packs.files.lock();
            files.open.as_ref().map_or(files.next, |open| open.number)
        };
        let is_bloated = state.blocks > self.counters.packed().blocks * 5 / 4 + ERASED_BLOCKS_MAX;
        let is_due = is_bloated || below - state.below >= UNLISTED_PACKS_MAX;
        if !is_due || !self.packs.unread.read().is_empty() || self.check_writable().is_err() {
            return;
        }
        // Each write holds such a lock from before it has a place, until the index has that.
        self.slots.iter().for_each(|slot| drop(slot.names.lock()));
        let kept = Some(*state).filter(|it| it.is_whole && !is_bloated);
        match self.write_pack_list(kept.unwrap_or_default(), below) {
            Ok(written) => *state = written,
            // The next start reads more packs. The next attempt waits for further ones.
            Err(error) => {
                tracing::warn!(disk_id = %self.id(), %error, "cannot write the list of packs");
                *state = PackListState {
                    below,
                    ..PackListState::default()
                };
            }
        }
    }

    /// Adds the packs up to `below` to what the file has, or replaces it if it has nothing to keep.
    fn write_pack_list(&self, kept: PackListState, below: u32) -> io::Result<PackListState> {
        let (mut blocks, mut after) = (Vec::<ListedBlock>::new(), None);
        while let page @ [.., (last, _)] = &self.packs.list_blocks(after, SCAN_BLOCKS)[..] {
            let new = page
                .iter()
                .filter(|(_, place)| (kept.below..below).contains(&place.pack));
            blocks.extend(new.map(|(hash, place)| (hash.block(), place.pack, place.pages)));
            after = Some(*last);
        }
        let (path, frame) = (&self.paths.pack_list, to_frame(&encode(&(below, &blocks))));
        if kept.is_whole {
            OpenOptions::new()
                .append(true)
                .open(path)?
                .write_all(&frame)?;
        } else {
            let unfinished = &self.paths.tmp.join("pack-list");
            WholeFile {
                path,
                unfinished,
                mode: 0o600,
            }
            .write(&frame)?;
        }
        Ok(PackListState {
            below,
            blocks: kept.blocks + blocks.len() as u64,
            is_whole: true,
        })
    }
}
