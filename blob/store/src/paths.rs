//! Files and directories of a disk.
//!
//! ```text
//! label                 the id and key of the disk
//! mark                  random numbers that tell this state of the disk from older ones
//! blocks/HH/BLOCK       block files, spread by a hash
//! packs/NUMBER          packs of small blocks
//! pack-list             the blocks of the full packs, so that a start need not read those
//! forwards/NUMBER       where content went that was encoded anew
//! tmp/                  files being written; emptied at open
//! gone/BLOCK-TIME       tombstones: the block is erased, and its capabilities end by the time
//! gone/upto-BLOCK-TIME  watermarks: the same for all erased blocks of a series up to this one
//! ```
//!
//! `HH`, `BLOCK`, `NUMBER` and `TIME` are hexadecimal with leading zeros.

use std::path::{Path, PathBuf};

use eggs_proto::{BlockId, Time, Tombstone};

/// Tells the file of a watermark from that of a tombstone.
pub(crate) const WATERMARK_PREFIX: &str = "upto-";

/// Number of directories that block files are spread over.
pub(crate) const SLOTS: usize = 256;

#[derive(Debug)]
pub(crate) struct DiskPaths {
    pub root: PathBuf,
    pub label: PathBuf,
    pub mark: PathBuf,
    pub blocks: PathBuf,
    pub packs: PathBuf,
    pub pack_list: PathBuf,
    pub tmp: PathBuf,
    pub gone: PathBuf,
    pub forwards: PathBuf,
}

impl DiskPaths {
    pub fn new(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            label: root.join("label"),
            mark: root.join("mark"),
            blocks: root.join("blocks"),
            packs: root.join("packs"),
            pack_list: root.join("pack-list"),
            tmp: root.join("tmp"),
            gone: root.join("gone"),
            forwards: root.join("forwards"),
        }
    }

    pub fn slot_dir(&self, slot: usize) -> PathBuf {
        self.blocks.join(format!("{slot:02x}"))
    }

    pub fn block_file(&self, block: BlockId) -> PathBuf {
        self.slot_dir(slot_of(block)).join(block.to_string())
    }

    pub fn pack_file(&self, number: u32) -> PathBuf {
        self.packs.join(format!("{number:016x}"))
    }

    pub fn tombstone_file(&self, Tombstone { block, until }: Tombstone) -> PathBuf {
        self.gone.join(format!("{block}-{:016x}", until.0))
    }

    pub fn watermark_file(&self, Tombstone { block, until }: Tombstone) -> PathBuf {
        let name = format!("{WATERMARK_PREFIX}{block}-{:016x}", until.0);
        self.gone.join(name)
    }
}

/// The hash of a block id. Each id has another one. The low byte of an id is its shard and the rest
/// a counter. The top bits of a product with an odd constant spread such ids evenly
/// ([Fibonacci hashing](https://en.wikipedia.org/wiki/Hash_function#Fibonacci_hashing)).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BlockHash(u64);

impl BlockHash {
    const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
    /// Undoes a multiplication with the factor.
    const INVERSE: u64 = 0xf1de_83e1_9937_733d;

    pub const fn of_block(block: BlockId) -> Self {
        const { assert!(Self::FACTOR.wrapping_mul(Self::INVERSE) == 1) };
        Self(block.0.wrapping_mul(Self::FACTOR))
    }

    pub const fn block(self) -> BlockId {
        BlockId(self.0.wrapping_mul(Self::INVERSE))
    }

    /// The directory of the block; part of the format.
    pub const fn slot(self) -> usize {
        (self.0 >> 56) as usize
    }
}

pub(crate) const fn slot_of(block: BlockId) -> usize {
    BlockHash::of_block(block).slot()
}

pub(crate) fn parse_block(name: &str) -> Option<BlockId> {
    parse_hex(name).map(BlockId)
}

pub(crate) fn parse_pack(name: &str) -> Option<u32> {
    parse_hex(name)?.try_into().ok()
}

pub(crate) fn parse_tombstone(name: &str) -> Option<Tombstone> {
    let (block, until) = name.split_once('-')?;
    Some(Tombstone {
        block: parse_block(block)?,
        until: Time(parse_hex(until)?),
    })
}

/// Accepts exactly 16 lower-case digits, as this program writes them.
pub(crate) fn parse_hex(text: &str) -> Option<u64> {
    let value = u64::from_str_radix(text, 16).ok()?;
    (format!("{value:016x}") == text).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_round_trip_and_foreign_names_are_ignored() {
        let paths = DiskPaths::new(Path::new("/d"));
        let block = BlockId(0x1234_5678_9abc_def0);
        let name = |path: PathBuf| path.file_name().unwrap().to_str().unwrap().to_owned();
        assert_eq!(parse_block(&name(paths.block_file(block))), Some(block));
        let tombstone = Tombstone::new(block, Time(77));
        let file = name(paths.tombstone_file(tombstone));
        assert_eq!(parse_tombstone(&file), Some(tombstone));
        for bad in ["", "1", "+000000000000001", "000000000000000A", "x"] {
            assert_eq!(parse_block(bad), None, "{bad}");
        }
    }

    #[test]
    fn slots_are_pinned_and_spread() {
        assert_eq!(slot_of(BlockId(1)), 0x9e);
        assert_eq!(slot_of(BlockId(0x0100)), 0x37);
        let mut counts = [0u32; SLOTS];
        for counter in 0..2560 {
            counts[slot_of(BlockId((counter << 8) + 7))] += 1;
        }
        assert!(counts.iter().all(|n| (2..=30).contains(n)), "{counts:?}");
    }
}
