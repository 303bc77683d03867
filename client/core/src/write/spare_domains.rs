//! Counts the places that could take blocks of slow disks.
//!
//! **Invariant:** no more blocks move than there are spare places, because a block without a new
//! place is lost.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use eggs_proto::redundancy::{ExtentForm, Occupancy, Spread};
use eggs_proto::shard::PlacedBlock;
use eggs_proto::{ClusterMap, DiskId, DiskInfo};

/// Whether a spare place was available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpareDomain {
    Taken,
    None,
}

/// The further places that the spread of an extent permits.
#[derive(Debug)]
pub(super) struct SpareDomains {
    left: AtomicUsize,
    /// The disks on which the shard has placed the extent.
    used: Vec<DiskId>,
    /// The number of blocks that share the first disk. They move together, and need one place.
    together: u8,
    together_spare: OnceLock<SpareDomain>,
}

impl SpareDomains {
    /// Counts the spare places, at most one per block. Each is a writable disk of the same class
    /// with enough space that is not in `exclusions`.
    pub(super) fn count(
        map: &ClusterMap,
        form: ExtentForm,
        placed: &[PlacedBlock],
        exclusions: &[DiskId],
    ) -> Self {
        let used = Vec::from_iter(placed.iter().map(|place| place.facts.disk_id));
        let mut occupancy = Occupancy::empty(form.spread);
        let infos = || used.iter().filter_map(|disk_id| map.disk(*disk_id));
        infos().for_each(|info| occupancy.add(info));
        let left = infos().zip(placed).next().map_or(0, |(own, place)| {
            let others = map.disks.iter();
            let others = others.filter(|it| can_replace(it, own, place, exclusions));
            occupancy.count_places(others, placed.len())
        });
        let is_together = form.spread == Spread::DataTogether;
        Self {
            left: AtomicUsize::new(left),
            used,
            together: if is_together { form.scheme.data } else { 0 },
            together_spare: OnceLock::new(),
        }
    }

    /// Returns true if the failure domain of a block has another disk for it. Moving it there takes
    /// no spare place.
    pub(super) fn has_sibling(
        &self,
        map: &ClusterMap,
        place: &PlacedBlock,
        exclusions: &[DiskId],
    ) -> bool {
        let own = map.disk(place.facts.disk_id);
        own.filter(|_| place.index >= self.together)
            .is_some_and(|own| {
                let mut others = map.disks.iter().filter(|it| it.domain == own.domain);
                others.any(|it| {
                    !self.used.contains(&it.disk_id) && can_replace(it, own, place, exclusions)
                })
            })
    }

    /// Takes a spare place for the block at a position, if any remains.
    pub(super) fn take_spare(&self, index: u8) -> SpareDomain {
        let one_less = |left: usize| left.checked_sub(1);
        let take = || match (self.left).try_update(Ordering::Relaxed, Ordering::Relaxed, one_less) {
            Ok(_) => SpareDomain::Taken,
            Err(_) => SpareDomain::None,
        };
        match index < self.together {
            true => *self.together_spare.get_or_init(take),
            false => take(),
        }
    }
}

fn can_replace(
    disk: &DiskInfo,
    own: &DiskInfo,
    place: &PlacedBlock,
    exclusions: &[DiskId],
) -> bool {
    disk.class == own.class
        && disk.has_room_for(place.facts.size)
        && !exclusions.contains(&disk.disk_id)
}

#[cfg(test)]
mod tests {
    use eggs_proto::{
        BlockFacts, BlockId, Checksum, DiskState, FailureDomainId, MacTag, NodeId, ProcessRole,
        Scheme, StorageClass, Time,
    };

    use super::*;

    fn make_disk(id: u64, domain: u32, available_bytes: u64) -> DiskInfo {
        DiskInfo {
            disk_id: DiskId(id),
            node: NodeId::new(ProcessRole::Blocks, domain),
            domain: FailureDomainId(domain),
            class: StorageClass::Hdd,
            state: DiskState::Active,
            capacity_bytes: 1 << 40,
            available_bytes,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(0),
        }
    }

    fn placed(disks: &[u64]) -> Vec<PlacedBlock> {
        let place = |(index, disk_id): (usize, &u64)| PlacedBlock {
            index: index as u8,
            facts: BlockFacts {
                disk_id: DiskId(*disk_id),
                block: BlockId(index as u64 + 1),
                size: 1 << 20,
                checksum: Checksum(0),
            },
            expiry: Time(0),
            capability: MacTag([0; 16]),
        };
        disks.iter().enumerate().map(place).collect()
    }

    #[test]
    fn each_free_domain_takes_one_block() {
        const ROOM: u64 = 1 << 40;
        let disks = [
            make_disk(10, 1, ROOM),
            make_disk(11, 1, ROOM), // of a domain that has a block
            make_disk(20, 2, ROOM),
            make_disk(30, 3, ROOM),
            make_disk(31, 3, ROOM), // counted already
            make_disk(40, 4, 1),    // full
            make_disk(50, 5, ROOM),
        ];
        let map = ClusterMap {
            disks: disks.to_vec(),
            ..ClusterMap::default()
        };
        let count = |placed_on: &[u64], exclusions: &[DiskId]| {
            let form = ExtentForm::apart(Scheme { data: 1, parity: 3 });
            let spares = SpareDomains::count(&map, form, &placed(placed_on), exclusions);
            std::iter::from_fn(|| (spares.take_spare(0) == SpareDomain::Taken).then_some(()))
                .count()
        };
        assert_eq!(count(&[10, 20], &[]), 2);
        assert_eq!(count(&[10, 20], &[DiskId(50)]), 1);
        assert_eq!(count(&[10, 20], &[DiskId(30), DiskId(50)]), 1);
        assert_eq!(count(&[10, 20, 30, 50], &[]), 0);
        assert_eq!(count(&[10], &[]), 1, "no more than there are blocks");
        assert_eq!(count(&[], &[]), 0);
    }
}
