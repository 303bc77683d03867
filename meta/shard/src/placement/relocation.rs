//! Chooses disks for new copies of some blocks of an extent.

use std::collections::BTreeSet;

use eggs_proto::{BlockState, DiskId, ExtentBlock, FailureDomainId, StorageClass};

use super::{PlacementRequest, place_some};
use crate::prepare::PrepareContext;
use crate::random::PlacementRandom;

pub(crate) fn blocks_at<'a>(
    blocks: &'a [ExtentBlock],
    indexes: &'a [u8],
) -> impl Iterator<Item = &'a ExtentBlock> {
    let at = |index: &u8| blocks.get(usize::from(*index));
    indexes.iter().filter_map(at)
}

/// Blocks of an extent that move to other disks.
pub(crate) struct BlockRelocation<'a> {
    pub(crate) class: StorageClass,
    pub(crate) block_bytes: u64,
    pub(crate) blocks: &'a [ExtentBlock],
    pub(crate) indexes: &'a [u8],
    pub(crate) exclude: Vec<DiskId>,
}

impl BlockRelocation<'_> {
    /// Chooses disks if all the blocks move together. They avoid the failure domains of blocks
    /// that stay.
    pub(crate) fn choose_together(
        &self,
        context: &PrepareContext<'_>,
        sticky: &[DiskId],
    ) -> Vec<Option<DiskId>> {
        let mut random = PlacementRandom::new(&context.entropy);
        self.draw_disks(context, self.class, sticky, self.indexes, &[], &mut random)
    }

    /// Chooses disks if each block may move or stay, because writing its successor may fail.
    /// They avoid the failure domains of all other blocks, old and new.
    ///
    /// A block that still waits for its move to the class of its extent may stay in its own class.
    pub(crate) fn choose_apart(
        &self,
        context: &PrepareContext<'_>,
        sticky: &[DiskId],
    ) -> Vec<Option<DiskId>> {
        let mut random = PlacementRandom::new(&context.entropy);
        let mut chosen: Vec<Option<DiskId>> = Vec::new();
        for index in self.indexes {
            let taken: Vec<DiskId> = chosen.iter().flatten().copied().collect();
            let leaving = std::slice::from_ref(index);
            let old = blocks_at(self.blocks, leaving)
                .find_map(|block| context.map.disk(block.location()));
            let fallback = old
                .map(|disk| disk.class)
                .filter(|class| *class != self.class);
            let mut draw = |class| {
                self.draw_disks(context, class, sticky, leaving, &taken, &mut random)
                    .pop()
                    .flatten()
            };
            chosen.push(draw(self.class).or_else(|| fallback.and_then(draw)));
        }
        chosen
    }

    /// Draws disks for `count` blocks. They avoid blocks that do not leave, and the disks in
    /// `taken`.
    fn draw_disks(
        &self,
        context: &PrepareContext<'_>,
        class: StorageClass,
        sticky: &[DiskId],
        leaving: &[u8],
        taken: &[DiskId],
        random: &mut PlacementRandom,
    ) -> Vec<Option<DiskId>> {
        let stays = |index: u8, block: &ExtentBlock| {
            block.state != BlockState::Missing && !leaving.contains(&index)
        };
        let numbered = (0u8..).zip(self.blocks);
        let staying = numbered.filter(|(index, block)| stays(*index, block));
        let others = staying.map(|(_, block)| block.disk_id);
        let others: Vec<DiskId> = others.chain(taken.iter().copied()).collect();
        let domain = |disk_id: &DiskId| Some(context.map.disk(*disk_id)?.domain);
        let occupied: BTreeSet<FailureDomainId> = others.iter().filter_map(domain).collect();
        let exclude = [&self.exclude[..], &others].concat();
        let demand = PlacementRequest {
            class,
            block_bytes: self.block_bytes,
            sticky,
            exclude: &exclude,
            occupied: &occupied,
            usable: &|disk_id| (context.keys)(disk_id).is_some(),
            most_free: context.most_free,
            weights: context.weights,
        };
        place_some(context.map, &demand, leaving.len(), random)
    }
}
