//! Compares the rows of a shard with the blocks on the disks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use eggs_machine::{Fault, StoredNumber, Table, from_bytes};
use eggs_proto::forward::ExtentFingerprint;
use eggs_proto::{
    BlockFacts, BlockId, BlockState, Checksum, Extent, ExtentBlock, ExtentBody, InodeId,
};

use super::{BlockPlace, ForwardIndex, RecordedChecksums};
use crate::keys;
use crate::records::{ExtentRecord, GarbageRecord, InodeRecord, ShardCounters};

/// The tables that a survey reads, in order.
const TABLES: [Table; 4] = [keys::COUNTERS, keys::INODES, keys::EXTENTS, keys::GARBAGE];

pub(super) type BlockContent = (u64, Checksum);

/// What names a block. An extent adopts blocks in this order, and never one of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum BlockOwner {
    Unnamed,
    Garbage,
    /// A repair or conversion that was half done names its new blocks so.
    Transient(InodeId),
    File,
}

/// One file's use of an extent.
#[derive(Debug)]
pub(super) struct ExtentUser {
    pub(super) file: InodeId,
    /// The numbers by which forwards may know the file.
    pub(super) names: BTreeSet<InodeId>,
    pub(super) extent: Extent,
}

/// Blocks of which the disks lack some, with all files that share them.
#[derive(Debug)]
pub(super) struct IncompleteExtent {
    pub(super) fingerprint: ExtentFingerprint,
    pub(super) blocks: Vec<ExtentBlock>,
    /// For each block, whether its disk has listed it.
    pub(super) is_present: Vec<bool>,
    pub(super) users: Vec<ExtentUser>,
}

/// Which blocks the files of one shard lack, and which blocks no file names.
#[derive(Debug, Default)]
pub struct ShardSurvey {
    /// The size and the owner of each block.
    pub(super) listed: BTreeMap<BlockPlace, (u64, BlockOwner)>,
    /// By their first blocks.
    pub(super) incomplete: BTreeMap<BlockId, IncompleteExtent>,
    /// The counters of the blocks that the shard has issued.
    issued: Range<u64>,
    pub(super) relinks: u64,
    transients: BTreeSet<InodeId>,
    versions: BTreeMap<InodeId, InodeId>,
}

impl ShardSurvey {
    /// Adds a block of this shard that a disk has listed. All blocks come before the first row.
    pub fn add_block(&mut self, place: BlockPlace, size: u64) {
        self.listed.insert(place, (size, BlockOwner::Unnamed));
    }

    /// The first table from this one on whose rows the survey needs.
    pub fn next_table(from: u8) -> Option<u8> {
        TABLES
            .iter()
            .map(|table| table.0)
            .find(|table| *table >= from)
    }

    /// Adds a row of the shard's state. Rows come in the order of their tables.
    pub fn add_row(&mut self, table: u8, key: &[u8], value: &[u8]) -> Result<(), Fault> {
        match (Table(table), key) {
            (keys::COUNTERS, keys::USAGE) => {
                self.issued.end = from_bytes::<ShardCounters>(value)?.next_block;
            }
            (keys::COUNTERS, keys::FIRST_BLOCK) => {
                self.issued.start = from_bytes::<StoredNumber>(value)?.0;
            }
            (keys::COUNTERS, keys::RELINKS) => self.relinks = from_bytes::<StoredNumber>(value)?.0,
            (keys::INODES, _) => self.add_inode(keys::parse_inode(key)?, &from_bytes(value)?),
            (keys::EXTENTS, _) => {
                let record: ExtentRecord = from_bytes(value)?;
                self.add_extent(keys::parse_extent(key)?.0, record.extent);
            }
            (keys::GARBAGE, _) => {
                let GarbageRecord { facts, .. } = from_bytes(value)?;
                self.record_owner((facts.disk_id, facts.block), BlockOwner::Garbage);
            }
            _names_no_block => {}
        }
        Ok(())
    }

    /// Frees the memory that only the rows needed.
    pub fn end_rows(&mut self) {
        self.listed
            .retain(|_, (_, owner)| *owner != BlockOwner::File);
        (self.transients, self.versions) = Default::default();
    }

    /// Returns true if the disks have all blocks of all files.
    pub fn is_complete(&self) -> bool {
        self.incomplete.is_empty()
    }

    fn add_inode(&mut self, id: InodeId, record: &InodeRecord) {
        let InodeRecord::File(file) = record else {
            return;
        };
        if !file.lifecycle.is_published() && file.draft().is_none() {
            self.transients.insert(id);
        } else if let Some(version) = file.lineage.and_then(|lineage| lineage.version) {
            self.versions.insert(id, version);
        }
    }

    fn add_extent(&mut self, file: InodeId, extent: Extent) {
        let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            return;
        };
        let owner = match self.transients.get(&file) {
            Some(transient) => BlockOwner::Transient(*transient),
            None => BlockOwner::File,
        };
        let is_present = blocks.iter().map(|block| {
            self.record_owner((block.disk_id, block.block), owner)
                && block.state == BlockState::Stored
        });
        let is_present: Vec<bool> = is_present.collect();
        let (BlockOwner::File, Some(first), true) =
            (owner, blocks.first(), is_present.contains(&false))
        else {
            return;
        };
        let incomplete = self.incomplete.entry(first.block);
        let incomplete = incomplete.or_insert_with(|| IncompleteExtent {
            fingerprint: ExtentFingerprint::of_blocks(*layout, blocks),
            blocks: blocks.clone(),
            is_present,
            users: Vec::new(),
        });
        let version = self.versions.get(&file).copied();
        incomplete.users.push(ExtentUser {
            file,
            names: version.into_iter().chain([file]).collect(),
            extent,
        });
    }

    /// Notes the owner of a block. Returns false if no disk has listed the block.
    fn record_owner(&mut self, place: BlockPlace, owner: BlockOwner) -> bool {
        let listed = self.listed.get_mut(&place);
        listed
            .map(|(_, known)| *known = owner.max(*known))
            .is_some()
    }

    /// How many blocks of each content the files lack, in any encoding.
    pub(super) fn wanted_blocks(&self, forwards: &ForwardIndex) -> BTreeMap<BlockContent, usize> {
        let mut wanted = BTreeMap::new();
        let mut want = |extent: &ExtentFingerprint, checksum: &Checksum| {
            let content = (extent.layout.block_bytes(), *checksum);
            *wanted.entry(content).or_default() += 1;
        };
        for extent in self.incomplete.values() {
            let own = &extent.fingerprint;
            let checksums = own.checksums.iter().zip(&extent.is_present);
            for (checksum, _) in checksums.filter(|(_, is_present)| !**is_present) {
                want(own, checksum);
            }
            let users = extent.users.iter();
            let later =
                users.flat_map(|user| forwards.successors(user.names.clone(), own, |_| true));
            let later: BTreeSet<_> = later.map(|(_, successor)| successor).collect();
            for successor in later {
                for checksum in &successor.checksums {
                    want(successor, checksum);
                }
            }
        }
        wanted
    }

    /// The blocks whose checksums a plan needs: those that may be lacking blocks by their size, and
    /// the lacking blocks themselves. A writer may have stored those after their disk was listed.
    pub fn blocks_to_checksum(&self, forwards: &ForwardIndex) -> BTreeSet<BlockPlace> {
        let sizes: BTreeSet<u64> = self
            .wanted_blocks(forwards)
            .keys()
            .map(|(size, _)| *size)
            .collect();
        let free = self
            .listed
            .iter()
            .filter(|(_, (size, _))| sizes.contains(size));
        let lacking = self.incomplete.values().flat_map(|extent| {
            let blocks = extent.blocks.iter().zip(&extent.is_present);
            let blocks =
                blocks.filter(|(b, is_present)| b.state == BlockState::Stored && !**is_present);
            blocks.map(|(block, _)| (block.disk_id, block.block))
        });
        free.map(|(place, _)| *place).chain(lacking).collect()
    }

    /// The blocks that files know as damaged. An earlier relink may have missed their disks. The
    /// caller verifies them, and adds the intact ones to its answers.
    pub fn marked_as_damaged(&self) -> Vec<BlockPlace> {
        let blocks = self.incomplete.values().flat_map(|extent| &extent.blocks);
        let marked = blocks.filter(|block| block.state == BlockState::Damaged);
        marked.map(|block| (block.disk_id, block.block)).collect()
    }

    /// Blocks with one checksum, of which there are more than the files lack. A client can write a
    /// block with a checksum of its choice, so the caller compares their bytes. If they differ, it
    /// must withhold them from the plan.
    pub fn rival_blocks(
        &self,
        forwards: &ForwardIndex,
        checksums: &RecordedChecksums,
    ) -> Vec<Vec<BlockFacts>> {
        let mut found: BTreeMap<BlockContent, Vec<BlockFacts>> = BTreeMap::new();
        for (facts, _) in self.free_blocks(checksums) {
            found
                .entry((facts.size, facts.checksum))
                .or_default()
                .push(facts);
        }
        let wanted = self.wanted_blocks(forwards);
        found.retain(|content, blocks| wanted.get(content).is_some_and(|n| blocks.len() > *n));
        found.into_values().collect()
    }

    /// The blocks with a known checksum that an extent may adopt.
    pub(super) fn free_blocks<'a>(
        &'a self,
        checksums: &'a RecordedChecksums,
    ) -> impl Iterator<Item = (BlockFacts, BlockOwner)> + 'a {
        checksums.iter().filter_map(|(place, checksum)| {
            let (size, owner) = *self.listed.get(place)?;
            let facts = BlockFacts {
                disk_id: place.0,
                block: place.1,
                size,
                checksum: *checksum,
            };
            (owner != BlockOwner::File).then_some((facts, owner))
        })
    }

    /// Returns false for a block of a state that this one does not descend from. That includes all
    /// blocks of the backup while the shard waits for its restore.
    pub(super) fn has_issued(&self, block: BlockId) -> bool {
        self.issued.contains(&(block.0 >> 8))
    }
}
