//! Counts the failure domains that could take blocks of slow disks.
//!
//! **Invariant:** no more blocks move than there are spare domains, because a block without a new
//! place is lost.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use eggs_proto::shard::PlacedBlock;
use eggs_proto::{
    ClusterMap, DiskId, DiskInfo, FailureDomainId, PLACEMENT_SLACK_BYTES, StorageClass,
};

/// Whether a spare domain was available.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpareDomain {
    Taken,
    None,
}

/// Number of failure domains without a block of the extent that can take one.
#[derive(Debug)]
pub(super) struct SpareDomains(AtomicUsize);

impl SpareDomains {
    /// Counts the spare domains, at most one per block. Such a domain has a writable disk of the
    /// same class with enough space that is not in `avoid`.
    pub(super) fn count(map: &ClusterMap, placed: &[PlacedBlock], exclusions: &[DiskId]) -> Self {
        let infos = || placed.iter().filter_map(|p| map.disk(p.facts.disk_id));
        let mut used: BTreeSet<FailureDomainId> = infos().map(|info| info.domain).collect();
        let Some(class) = infos().map(|info| info.class).next() else {
            return Self(AtomicUsize::new(0));
        };
        let largest = placed.iter().map(|p| p.facts.size).max().unwrap_or(0);
        let space = largest.saturating_add(PLACEMENT_SLACK_BYTES);
        let count = map
            .disks
            .iter()
            .filter(|info| takes_block(info, class, space, exclusions) && used.insert(info.domain))
            .take(placed.len())
            .count();
        Self(AtomicUsize::new(count))
    }

    /// Returns true if the failure domain of a block has another disk for it. Moving it there takes
    /// no spare domain.
    pub(super) fn has_sibling(
        map: &ClusterMap,
        place: &PlacedBlock,
        exclusions: &[DiskId],
    ) -> bool {
        let space = place.facts.size.saturating_add(PLACEMENT_SLACK_BYTES);
        map.disk(place.facts.disk_id).is_some_and(|own| {
            let mut others = map.disks.iter().filter(|it| it.disk_id != own.disk_id);
            others
                .any(|it| it.domain == own.domain && takes_block(it, own.class, space, exclusions))
        })
    }

    /// Takes one spare domain, if any remains.
    pub(super) fn take_spare(&self) -> SpareDomain {
        let one_less = |left: usize| left.checked_sub(1);
        match self
            .0
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_less)
        {
            Ok(_) => SpareDomain::Taken,
            Err(_) => SpareDomain::None,
        }
    }
}

fn takes_block(disk: &DiskInfo, class: StorageClass, space: u64, exclusions: &[DiskId]) -> bool {
    disk.class == class
        && disk.state.takes_writes()
        && disk.available_bytes >= space
        && !exclusions.contains(&disk.disk_id)
}

#[cfg(test)]
mod tests {
    use eggs_proto::{BlockFacts, BlockId, Checksum, DiskState, MacTag, NodeId, ProcessRole, Time};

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
            let spares = SpareDomains::count(&map, &placed(placed_on), exclusions);
            std::iter::from_fn(|| (spares.take_spare() == SpareDomain::Taken).then_some(())).count()
        };
        assert_eq!(count(&[10, 20], &[]), 2);
        assert_eq!(count(&[10, 20], &[DiskId(50)]), 1);
        assert_eq!(count(&[10, 20], &[DiskId(30), DiskId(50)]), 1);
        assert_eq!(count(&[10, 20, 30, 50], &[]), 0);
        assert_eq!(count(&[10], &[]), 1, "no more than there are blocks");
        assert_eq!(count(&[], &[]), 0);
    }
}
