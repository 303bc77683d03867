//! Chooses disks for new copies of some blocks of an extent.

use eggs_proto::redundancy::{Occupancy, Spread};
use eggs_proto::{DiskId, DiskInfo, ExtentBlock, ExtentLayout, StorageClass};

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

/// What becomes of a block if the write of its successor fails.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OldBlock {
    /// It is gone all the same.
    Leaves,
    /// It stays, so no other block may take its place. If it still waits for its move to the class
    /// of its extent, its successor may stay in its own class.
    MayStay,
}

/// Blocks of an extent that move to other disks.
pub(crate) struct BlockRelocation<'a> {
    pub(crate) class: StorageClass,
    pub(crate) layout: ExtentLayout,
    pub(crate) blocks: &'a [ExtentBlock],
    pub(crate) indexes: &'a [u8],
    pub(crate) exclude: Vec<DiskId>,
    pub(crate) old: OldBlock,
}

impl BlockRelocation<'_> {
    /// Chooses a disk for each of the indexes, if there is one. The extent keeps its spread.
    pub(crate) fn choose_disks(
        &self,
        context: &PrepareContext<'_>,
        sticky: &[DiskId],
    ) -> Vec<Option<DiskId>> {
        let (map, scheme) = (context.map, self.layout.scheme);
        let mut random = PlacementRandom::new(&context.entropy);
        let is_together = Spread::of_blocks(map, scheme, self.blocks, &[]) == Spread::DataTogether;
        let is_at_home = |index: &u8| is_together && *index < scheme.data;
        let mut chosen: Vec<Option<&DiskInfo>> = Vec::new();
        for index in self.indexes {
            let mut leaving = self.indexes.to_vec();
            if self.old == OldBlock::MayStay {
                leaving.retain(|other| other == index || (is_at_home(index) && is_at_home(other)));
            }
            let mut occupancy = Occupancy::of_staying(map, scheme, self.blocks, &leaving);
            let mut homes = Vec::from_iter(self.staying_disks(scheme.data));
            let mut exclude = self.exclude.clone();
            for (other, new) in self.indexes.iter().zip(&chosen) {
                let Some(new) = new else { continue };
                let old = self.disk_of(context, *other);
                // A block that moves within its failure domain takes one place there, not two.
                if leaving.contains(other) || old.is_none_or(|old| old.domain != new.domain) {
                    occupancy.add(new);
                }
                match is_at_home(index) && is_at_home(other) {
                    true => homes.insert(0, new.disk_id),
                    false => exclude.push(new.disk_id),
                }
            }
            let mut draw = |class| {
                let demand = PlacementRequest {
                    class,
                    block_bytes: self.layout.block_bytes(),
                    sticky,
                    exclude: &exclude,
                    usable: &|disk_id| (context.keys)(disk_id).is_some(),
                    topology: context.topology,
                    weights: context.weights,
                };
                let homes = homes.iter().filter(|_| is_at_home(index));
                let mut homes = homes.filter_map(|disk_id| map.disk(*disk_id));
                homes.find(|info| demand.can_use(info)).or_else(|| {
                    map.disk(place_some(map, &demand, &occupancy, 1, &mut random).pop()?)
                })
            };
            let fallback = self.disk_of(context, *index).map(|disk| disk.class);
            let fallback = fallback.filter(|it| *it != self.class && self.old == OldBlock::MayStay);
            chosen.push(draw(self.class).or_else(|| fallback.and_then(draw)));
        }
        let ids = chosen.into_iter().map(|disk| Some(disk?.disk_id));
        ids.collect()
    }

    fn disk_of<'m>(&self, context: &PrepareContext<'m>, index: u8) -> Option<&'m DiskInfo> {
        let block = self.blocks.get(usize::from(index))?;
        context.map.disk(block.location())
    }

    /// The disks of those of the first blocks that do not move.
    fn staying_disks(&self, first: u8) -> impl Iterator<Item = DiskId> {
        let numbered = (0..first).zip(self.blocks);
        let staying = numbered.filter(|(index, _)| !self.indexes.contains(index));
        staying.map(|(_, block)| block.location())
    }
}

/// Returns true if the blocks at `indexes` may be on these disks, beside the other blocks.
pub(crate) fn permits_move(
    layout: &ExtentLayout,
    blocks: &[ExtentBlock],
    indexes: &[u8],
    disks: &[Option<DiskId>],
) -> bool {
    let after = (0u8..).zip(blocks).map(|(index, block)| {
        match indexes
            .iter()
            .zip(disks)
            .find(|(moved, _)| **moved == index)
        {
            Some((_, disk_id)) => *disk_id,
            None => block.place(),
        }
    });
    disks.len() == indexes.len() && Spread::permits_disks(layout.scheme, after)
}
