//! Chooses disks from a large map without sorting it.
//!
//! The method is [rejection sampling](https://en.wikipedia.org/wiki/Rejection_sampling) (J. von
//! Neumann, 1951). It picks a random disk and accepts it with a probability proportional to its
//! weight. It drops disks that do not fit, and those in a failure domain that is already taken.
//!
//! The result has the same distribution as drawing domains by free space, then a disk within
//! each. It takes a few tries per block. The largest free space comes with the map
//! ([`eggs_proto::MostFree`]).
//!
//! **Invariant:** the number of tries is limited. If they do not suffice, the caller sorts the map.

use std::collections::BTreeSet;

use eggs_proto::{ClusterMap, DiskId, FailureDomainId};

use super::PlacementRequest;
use crate::random::PlacementRandom;

/// Smaller maps are sorted instead. That is cheap, and finds a place even if space is short.
const DISKS_MIN: usize = 512;
/// The largest number of tries per block. If disks have on average a tenth of the space of the
/// largest, a block needs ten tries.
const TRIES_PER_BLOCK: usize = 64;

/// Chooses `count` disks of the requested class in different failure domains. Returns `None` if
/// the tries do not suffice.
pub(super) fn sample_disks(
    map: &ClusterMap,
    demand: &PlacementRequest<'_>,
    count: usize,
    random: &mut PlacementRandom,
) -> Option<Vec<DiskId>> {
    if map.disks.len() < DISKS_MIN {
        return None;
    }
    let mut drawn = DrawnDisks::default();
    for sticky in demand.sticky {
        if drawn.disks.len() < count
            && let Some(info) = map.disk(*sticky)
            && demand.can_use(info, demand.class)
        {
            drawn.add(info.disk_id, info.domain);
        }
    }
    let most = demand.most_free.of_class(demand.class).max(1);
    for _ in 0..count * TRIES_PER_BLOCK {
        if drawn.disks.len() >= count {
            break;
        }
        let at = random.below(map.disks.len() as u128);
        let info = map.disks.get(usize::try_from(at).ok()?)?;
        // The cheap test comes first. Its random number is drawn for each candidate.
        let lucky = random.below(u128::from(most)) < demand.weight_of(info);
        if lucky && demand.can_use(info, demand.class) {
            drawn.add(info.disk_id, info.domain);
        }
    }
    (drawn.disks.len() >= count).then_some(drawn.disks)
}

/// The disks chosen so far.
#[derive(Default)]
struct DrawnDisks {
    disks: Vec<DiskId>,
    domains: BTreeSet<FailureDomainId>,
}

impl DrawnDisks {
    fn add(&mut self, disk_id: DiskId, domain: FailureDomainId) {
        if self.domains.insert(domain) {
            self.disks.push(disk_id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use eggs_proto::{DiskState, MostFree, StorageClass};

    use super::*;
    use crate::placement::weight::DiskWeights;
    use crate::testing::map_of;

    static FULL_WEIGHTS: DiskWeights = DiskWeights::ALL_FULL;

    fn demand<'a>(
        map: &ClusterMap,
        occupied: &'a BTreeSet<FailureDomainId>,
    ) -> PlacementRequest<'a> {
        PlacementRequest {
            class: StorageClass::Hdd,
            block_bytes: 1 << 20,
            sticky: &[],
            exclude: &[],
            occupied,
            usable: &|_| true,
            most_free: MostFree::from_map(map),
            weights: &FULL_WEIGHTS,
        }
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
        let empty = BTreeSet::new();
        let mut random = PlacementRandom::new(&[3; 32]);
        let mut counts: BTreeMap<bool, [u32; 2]> = BTreeMap::new();
        for _ in 0..4000 {
            let one = sample_disks(&map, &demand(&map, &empty), 6, &mut random).unwrap();
            let candidates =
                super::super::eligible_domains(&map, &demand(&map, &empty), StorageClass::Hdd);
            let other = super::super::draw_disks(candidates, &demand(&map, &empty), 6, &mut random);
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
        let occupied: BTreeSet<_> = (0..100).map(FailureDomainId).collect();
        let sticky: Vec<_> = map
            .disks
            .iter()
            .rev()
            .take(40)
            .map(|info| info.disk_id)
            .collect();
        let demand = PlacementRequest {
            sticky: &sticky,
            exclude: &[sticky[1], sticky[3]],
            usable: &|disk_id| !disk_id.0.is_multiple_of(7),
            ..demand(&map, &occupied)
        };
        let mut random = PlacementRandom::new(&[4; 32]);
        for count in [1, 14, 60] {
            let chosen = sample_disks(&map, &demand, count, &mut random).unwrap();
            assert_eq!(chosen.len(), count);
            let infos = chosen.iter().map(|disk_id| map.disk(*disk_id).unwrap());
            assert!(
                infos
                    .clone()
                    .all(|info| demand.can_use(info, StorageClass::Hdd))
            );
            let domains: BTreeSet<_> = infos.map(|info| info.domain).collect();
            assert_eq!(domains.len(), count);
        }
    }

    #[test]
    fn sampling_gives_up_on_small_or_constrained_maps() {
        let empty = BTreeSet::new();
        let mut random = PlacementRandom::new(&[5; 32]);
        assert_eq!(
            sample_disks(&map_of(16), &demand(&map_of(16), &empty), 6, &mut random),
            None
        );
        let mut map = large();
        for info in &mut map.disks {
            if info.domain.0 >= 5 {
                info.state = DiskState::Stale;
            }
        }
        assert_eq!(
            sample_disks(&map, &demand(&map, &empty), 6, &mut random),
            None
        );
        let none = ClusterMap::default();
        assert_eq!(
            sample_disks(&none, &demand(&none, &empty), 1, &mut random),
            None
        );
    }
}
