//! Chooses disks from a large map without sorting it.
//!
//! The method is [rejection sampling](https://en.wikipedia.org/wiki/Rejection_sampling) (J. von
//! Neumann, 1951). It picks a random disk and accepts it with a probability proportional to its
//! weight. It drops disks that do not fit, and those in a failure domain that is already taken.
//!
//! While each failure domain has a small part of the space, the result has nearly the same
//! distribution as that of [`draw`](super::draw). It takes a few tries per block.
//!
//! **Invariant:** the number of tries is limited. If they do not suffice, the caller sorts the map.

use eggs_proto::redundancy::Occupancy;
use eggs_proto::{ClusterMap, DiskId};

use super::PlacementRequest;
use crate::random::PlacementRandom;

/// Smaller maps are sorted instead. That is cheap, and finds a place even if space is short.
const DISKS_MIN: usize = 512;
/// The largest number of tries per block. If disks have on average a tenth of the space of the
/// largest, a block needs ten tries.
const TRIES_PER_BLOCK: usize = 64;

/// Chooses `count` disks that the occupancy admits together. Returns `None` if the tries do not
/// suffice, or if a failure domain is so large that it has to be in most extents.
pub(super) fn sample_disks(
    map: &ClusterMap,
    demand: &PlacementRequest<'_>,
    occupancy: &Occupancy,
    count: usize,
    random: &mut PlacementRandom,
) -> Option<Vec<DiskId>> {
    let class = demand.topology.of_class(demand.class);
    if map.disks.len() < DISKS_MIN || 4 * class.even_domains() < 5 * count {
        return None;
    }
    let (mut occupancy, mut drawn) = (occupancy.clone(), Vec::with_capacity(count));
    for _ in 0..count * TRIES_PER_BLOCK {
        let at = random.below(map.disks.len() as u128);
        let info = map.disks.get(usize::try_from(at).ok()?)?;
        // The cheap test comes first. Its random number is drawn for each candidate.
        let lucky = random.below(class.most_free().max(1).into()) < demand.weight_of(info).into();
        if lucky && demand.can_use(info) && occupancy.take(info) {
            drawn.push(info.disk_id);
            if drawn.len() == count {
                return Some(drawn);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use eggs_proto::redundancy::{Spread, Topology};
    use eggs_proto::{DiskState, FailureDomainId, StorageClass};

    use super::super::draw::draw_disks;
    use super::super::tests::demand;
    use super::*;
    use crate::testing::map_of;

    fn sample(map: &ClusterMap, count: usize) -> Option<Vec<DiskId>> {
        let (topology, empty) = (Topology::from_map(map), Occupancy::empty(Spread::APART));
        let mut random = PlacementRandom::new(&[5; 32]);
        sample_disks(map, &demand(&topology), &empty, count, &mut random)
    }

    /// A large map in which disks are numbered as they come.
    fn large() -> ClusterMap {
        let mut map = map_of(400);
        for (number, info) in (1u64..).zip(&mut map.disks) {
            info.disk_id = DiskId(number);
        }
        map
    }

    #[test]
    fn sampling_and_full_scan_draw_alike() {
        let mut map = large();
        for info in &mut map.disks {
            // Four of eight domains have a tenth of the free space. Two disks of each class are in
            // one domain.
            info.domain = FailureDomainId(info.domain.0 / 2);
            if info.domain.0.is_multiple_of(2) {
                info.available_bytes /= 10;
            }
        }
        let (topology, empty) = (Topology::from_map(&map), Occupancy::empty(Spread::APART));
        let mut random = PlacementRandom::new(&[3; 32]);
        let mut counts: BTreeMap<bool, [u32; 2]> = BTreeMap::new();
        for _ in 0..4000 {
            let one = sample_disks(&map, &demand(&topology), &empty, 6, &mut random).unwrap();
            let other = draw_disks(&map, &demand(&topology), &empty, 6, &mut random);
            for (way, disks) in [one, other].into_iter().enumerate() {
                assert_eq!(disks.len(), 6);
                for disk_id in disks {
                    let info = map.disk(disk_id).unwrap();
                    assert_eq!(info.class, StorageClass::Hdd);
                    counts.entry(info.domain.0.is_multiple_of(2)).or_default()[way] += 1;
                }
            }
        }
        for [one, other] in counts.into_values() {
            let relative = f64::from(one) / f64::from(other);
            assert!((0.9..1.1).contains(&relative), "{one} and {other}");
        }
    }

    #[test]
    fn unfit_disks_are_never_drawn() {
        let mut map = large();
        for info in &mut map.disks {
            if info.domain.0.is_multiple_of(3) {
                info.state = DiskState::NoWrite;
            }
        }
        let (topology, mut occupancy) = (Topology::from_map(&map), Occupancy::empty(Spread::APART));
        let occupied = map.disks.iter().filter(|info| info.domain.0 < 100);
        occupied.for_each(|info| occupancy.add(info));
        let exclude = Vec::from_iter(map.disks.iter().rev().take(40).map(|info| info.disk_id));
        let demand = PlacementRequest {
            exclude: &exclude,
            usable: &|disk_id| !disk_id.0.is_multiple_of(7),
            ..demand(&topology)
        };
        let mut random = PlacementRandom::new(&[4; 32]);
        for count in [1, 14, 60] {
            let chosen = sample_disks(&map, &demand, &occupancy, count, &mut random).unwrap();
            assert_eq!(chosen.len(), count);
            let infos = chosen.iter().map(|disk_id| map.disk(*disk_id).unwrap());
            assert!(
                infos
                    .clone()
                    .all(|info| demand.can_use(info) && info.domain.0 >= 100)
            );
            let domains: BTreeSet<_> = infos.map(|info| info.domain).collect();
            assert_eq!(domains.len(), count);
        }
    }

    #[test]
    fn sampling_gives_up_on_small_or_constrained_maps() {
        assert_eq!(sample(&map_of(16), 6), None);
        let mut map = large();
        assert!(sample(&map, 6).is_some());
        for info in &mut map.disks {
            if info.domain.0 >= 5 {
                info.state = DiskState::Stale;
            }
        }
        assert_eq!(sample(&map, 6), None);
        assert_eq!(sample(&ClusterMap::default(), 1), None);
    }
}
