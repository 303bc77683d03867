//! The blocks that extents may adopt, and the choice among equal ones.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::forward::ExtentFingerprint;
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
        if count_found(&apart) == count_found(&any) {
            apart
        } else {
            any
        }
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
