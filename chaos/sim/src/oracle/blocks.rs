//! Compares the blocks that shards know with the blocks on disks.

use std::collections::{BTreeMap, BTreeSet};

use eggs_model::BlockOwners;
use eggs_proto::shard::{
    ExtentPage, GarbagePage, InodePage, ListExtents, ShardQuery, ShardReply, VisitFiles,
    VisitGarbage,
};
use eggs_proto::{
    BlockFacts, BlockId, BlockState, DiskId, ExtentBlock, ExtentBody, ExtentLayout, InodeId,
    ShardId,
};

use crate::world::World;

/// Blocks, according to the shards.
#[derive(Default)]
pub(super) struct Blocks {
    /// Blocks with a proof.
    pub(super) stored: BTreeMap<BlockId, BlockFacts>,
    /// All blocks that a shard mentions: stored, permitted, or garbage.
    known: BTreeSet<BlockId>,
    /// Garbage blocks on reachable disks.
    pub(super) garbage: u64,
    /// The files of each block.
    pub(super) owners: BlockOwners,
}

impl World {
    /// Checks both directions: shards know each block on a disk, and each proved block is on its
    /// disk, unless the disk lost it.
    pub(super) fn check_blocks(&mut self) {
        let blocks = self.gather_blocks();
        for disk in self.disks.values() {
            for (block, facts) in &disk.blocks {
                if !blocks.known.contains(block) {
                    let disk_id = disk.disk_id;
                    self.wrong.get_or_insert_with(|| {
                        format!("block {block} on {disk_id} is leaked: {facts:?}")
                    });
                }
            }
        }
        for (block, facts) in &blocks.stored {
            let disk = self.disks.get(&facts.disk_id);
            let found = disk.and_then(|disk| disk.blocks.get(block));
            let lost = disk.is_some_and(|disk| disk.lost.contains(block));
            if found != Some(facts) && !lost {
                self.wrong.get_or_insert_with(|| {
                    format!("block {block} is lost: {facts:?}, found {found:?}")
                });
            }
        }
    }

    pub(super) fn gather_blocks(&mut self) -> Blocks {
        let mut blocks = Blocks::default();
        let shards: Vec<ShardId> = self.shards().map(|(shard, _)| shard).collect();
        for shard in shards {
            self.gather_garbage(shard, &mut blocks);
            let mut after = None;
            loop {
                let limit = 1000;
                let query = ShardQuery::VisitFiles(VisitFiles { after, limit });
                let Ok(ShardReply::Inodes(InodePage { inodes, more })) = self.look(shard, &query)
                else {
                    break;
                };
                after = inodes.last().copied();
                for file in inodes {
                    self.gather_file(shard, file, &mut blocks);
                }
                if !more {
                    break;
                }
            }
        }
        blocks
    }

    fn gather_garbage(&mut self, shard: ShardId, blocks: &mut Blocks) {
        let query = ShardQuery::VisitGarbage(VisitGarbage {
            after: None,
            limit: eggs_proto::LIST_ENTRIES_MAX,
        });
        if let Ok(ShardReply::Garbage(GarbagePage { blocks: found, .. })) = self.look(shard, &query)
        {
            for block in found {
                blocks.known.insert(block.facts.block);
                if self.is_dead(block.facts.disk_id) {
                    self.coverage.hit("garbage on a dead disk");
                } else {
                    blocks.garbage += 1;
                }
            }
        }
    }

    fn is_dead(&self, disk_id: DiskId) -> bool {
        self.disks.get(&disk_id).is_some_and(|disk| disk.dead)
    }

    fn gather_file(&mut self, shard: ShardId, file: InodeId, blocks: &mut Blocks) {
        let query = ShardQuery::from(ListExtents::current(file, 0, 1000));
        let Ok(ShardReply::Extents(ExtentPage { extents, .. })) = self.look(shard, &query) else {
            return;
        };
        blocks.owners.add_file(file, &extents);
        for extent in extents {
            let ExtentBody::Blocks {
                layout,
                blocks: placed,
                ..
            } = extent.body
            else {
                continue;
            };
            for block in &placed {
                blocks.known.insert(block.block);
                if block.state == BlockState::Stored {
                    let facts = BlockFacts {
                        disk_id: block.disk_id,
                        block: block.block,
                        size: layout.block_bytes(),
                        checksum: block.checksum,
                    };
                    blocks.stored.insert(block.block, facts);
                }
            }
            if !self.oracle.deadlines.contains_key(&file) {
                self.check_readable(file, &layout, &placed);
            }
        }
    }

    /// Checks that a visible file survives the loss of one more disk. Only data blocks may share a
    /// disk, and only if their writer has asked for that, which it does with three parity blocks.
    fn check_readable(&mut self, file: InodeId, layout: &ExtentLayout, placed: &[ExtentBlock]) {
        let scheme = layout.scheme;
        let stored = placed
            .iter()
            .filter(|block| block.state == BlockState::Stored);
        let stored: Vec<(DiskId, BlockId)> =
            stored.map(|block| (block.disk_id, block.block)).collect();
        let disks: BTreeSet<DiskId> = stored.iter().map(|(disk_id, _)| *disk_id).collect();
        let holds = |disk_id: &DiskId, block: &BlockId| {
            let disk = self.disks.get(disk_id);
            disk.is_some_and(|disk| disk.blocks.contains_key(block))
        };
        let left = stored
            .iter()
            .filter(|(disk_id, block)| holds(disk_id, block))
            .count();
        let sharing_max = if scheme.parity == 3 { 1 } else { 0 };
        let is_data_apart = placed[0].place().is_none() || placed[0].place() != placed[1].place();
        let sharing = stored.len() - disks.len();
        if disks.len() < scheme.blocks_min()
            || sharing > sharing_max
            || (sharing > 0 && is_data_apart)
        {
            self.violate(|| format!("{file} is published with the blocks {stored:?} of {scheme}"));
        }
        if sharing > 0 {
            self.coverage.hit("a file has its data on one disk");
        }
        let domains = disks
            .iter()
            .filter_map(|it| Some(self.disks.get(it)?.domain));
        let domains = BTreeSet::from_iter(domains).len();
        if domains < disks.len() {
            self.coverage
                .hit("a file has two blocks in a failure domain");
        }
        let faulty = self.disks.values().filter(|disk| disk.was_hit).count();
        let needed = usize::from(scheme.data);
        if left < needed && disks.len() - needed >= faulty {
            self.violate(|| format!("{file} cannot be read: of {stored:?} there are {left} left"));
        }
        if left < stored.len() && left >= needed {
            self.coverage.hit("a file lost blocks and can be read");
        }
    }
}
