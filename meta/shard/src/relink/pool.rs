//! The blocks that extents may adopt, and the choice among equal ones.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::forward::ExtentFingerprint;
use eggs_proto::redundancy::{ExtentForm, Spread};
use eggs_proto::{BlockFacts, BlockId, DiskId};

use super::KnownDisks;
use super::survey::{BlockContent, BlockOwner};

/// Most disks that are considered for one block. Files of zeros have equal blocks on all disks.
const CHOICES_MAX: usize = 64;

/// A block that has the right content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FoundBlock {
    pub(super) owner: BlockOwner,
    pub(super) block: BlockId,
    pub(super) disk_id: DiskId,
}

/// Blocks by their content and their disk.
#[derive(Clone, Debug, Default)]
pub(super) struct BlockPool(BTreeMap<BlockContent, BTreeMap<DiskId, BTreeSet<FoundBlock>>>);

impl BlockPool {
    pub(super) fn add_block(&mut self, facts: BlockFacts, owner: BlockOwner) {
        let BlockFacts { disk_id, block, .. } = facts;
        let disks = self.0.entry((facts.size, facts.checksum)).or_default();
        let found = FoundBlock {
            owner,
            block,
            disk_id,
        };
        disks.entry(disk_id).or_default().insert(found);
    }

    /// Chooses as many blocks of an extent as possible, on distinct disks, and in distinct failure
    /// domains if that costs none. It prefers the `present` ones, which may be an empty list.
    pub(super) fn locate_blocks(
        &self,
        extent: &ExtentFingerprint,
        present: &[Option<FoundBlock>],
        disks: &KnownDisks,
    ) -> Vec<Option<FoundBlock>> {
        let choices = extent.checksums.iter().enumerate().map(|(at, checksum)| {
            let equal = self.0.get(&(extent.layout.block_bytes(), *checksum));
            let equal = equal.into_iter().flat_map(BTreeMap::values);
            let equal = equal.filter_map(BTreeSet::first).take(CHOICES_MAX);
            let mut equal: Vec<FoundBlock> = equal.copied().collect();
            equal.sort();
            let own = present.get(at).copied().flatten();
            own.into_iter().chain(equal).collect()
        });
        let choices: Vec<Vec<FoundBlock>> = choices.collect();
        let domain = |disk_id| disks.get(&disk_id).map_or(0, |disk| disk.domain.0.into());
        let apart = assign_positions(&choices, &domain);
        let any = assign_positions(&choices, &|disk_id| disk_id.0);
        let together = self.locate_together(extent, &choices);
        // Of equally complete ones, the last is the safest.
        let all = together.into_iter().chain([any, apart]);
        all.max_by_key(|found| count_found(found))
            .unwrap_or_default()
    }

    /// Chooses blocks for an extent that has all its data on one disk, if it can be such an extent.
    fn locate_together(
        &self,
        extent: &ExtentFingerprint,
        choices: &[Vec<FoundBlock>],
    ) -> Option<Vec<Option<FoundBlock>>> {
        let (scheme, spread) = (extent.layout.scheme, Spread::DataTogether);
        let (data, parity) = choices.split_at_checked(scheme.data.into())?;
        let on_disk = |disk_id: DiskId| {
            let mut found: Vec<Option<FoundBlock>> = Vec::new();
            for (own, checksum) in data.iter().zip(&extent.checksums) {
                let equal = self.0.get(&(extent.layout.block_bytes(), *checksum));
                let equal = equal.and_then(|disks| disks.get(&disk_id)).into_iter();
                let is_free = |new: &&FoundBlock| {
                    new.disk_id == disk_id
                        && !found.iter().flatten().any(|it| it.block == new.block)
                };
                found.push(own.iter().chain(equal.flatten()).find(is_free).copied());
            }
            (disk_id, found)
        };
        let homes = data.iter().flatten().map(|it| on_disk(it.disk_id));
        let (home, mut found) = homes.rev().max_by_key(|(_, found)| count_found(found))?;
        let mut parity = parity.to_vec();
        parity
            .iter_mut()
            .for_each(|it| it.retain(|block| block.disk_id != home));
        found.extend(assign_positions(&parity, &|disk_id| disk_id.0));
        ExtentForm { scheme, spread }.is_valid().then_some(found)
    }

    /// Removes blocks that an extent has adopted.
    pub(super) fn claim_blocks(
        &mut self,
        extent: &ExtentFingerprint,
        blocks: &[Option<FoundBlock>],
    ) {
        for (checksum, found) in extent.checksums.iter().zip(blocks) {
            if let Some(found) = found
                && let Some(disks) = self.0.get_mut(&(extent.layout.block_bytes(), *checksum))
                && let Some(blocks) = disks.get_mut(&found.disk_id)
            {
                blocks.remove(found);
            }
        }
    }
}

pub(super) fn count_found(blocks: &[Option<FoundBlock>]) -> usize {
    blocks.iter().flatten().count()
}

/// Gives as many positions as possible one of their choices, each in another place: a [maximum
/// matching](https://en.wikipedia.org/wiki/Maximum_cardinality_matching), by augmenting paths.
fn assign_positions(
    choices: &[Vec<FoundBlock>],
    place: &dyn Fn(DiskId) -> u64,
) -> Vec<Option<FoundBlock>> {
    let mut matching = BlockMatching {
        choices,
        place,
        taken: BTreeMap::new(),
    };
    // Blocks that the extent has already come first, so that they stay.
    let mut order: Vec<usize> = (0..choices.len()).collect();
    order.sort_by_key(|at| {
        choices[*at]
            .first()
            .is_none_or(|first| first.owner != BlockOwner::File)
    });
    for at in order {
        matching.augment(at, &mut BTreeSet::new());
    }
    let mut chosen = vec![None; choices.len()];
    for (at, block) in matching.taken.into_values() {
        chosen[at] = Some(block);
    }
    chosen
}

struct BlockMatching<'a> {
    choices: &'a [Vec<FoundBlock>],
    place: &'a dyn Fn(DiskId) -> u64,
    /// The position and the block in each place.
    taken: BTreeMap<u64, (usize, FoundBlock)>,
}

impl BlockMatching<'_> {
    /// Finds a free place for a position, or frees one by moving another position.
    fn augment(&mut self, at: usize, tried: &mut BTreeSet<u64>) -> bool {
        let mut choices = self.choices[at].clone();
        choices.sort_by_key(|block| self.taken.contains_key(&(self.place)(block.disk_id)));
        for block in choices {
            let place = (self.place)(block.disk_id);
            let rival = self.taken.get(&place).map(|(rival, _)| *rival);
            if tried.insert(place) && rival.is_none_or(|rival| self.augment(rival, tried)) {
                self.taken.insert(place, (at, block));
                return true;
            }
        }
        false
    }
}
