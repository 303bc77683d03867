//! Chooses the disks for the blocks of an extent.
//!
//! Each block goes to another failure domain. Disks with neighboring extents of the file come
//! first, so that a small file stays on few disks.
//! The rest is a weighted random sample without replacement.
//! The weight is the free space of a disk, lowered if it is slow or failing ([`weight`]).
//!
//! A final shuffle spreads the parity blocks over all disks.
//!
//! The requested storage class is used if it has enough failure domains for all blocks. Next comes
//! the other class. If neither has enough, the extent is degraded: its parity blocks without a
//! domain stay unplaced. The requested class again comes first.
//!
//! On large maps, the module `sample` draws disks without sorting all of them.
//!
//! **Invariant:** the result depends only on the arguments. The caller provides the random numbers.

use std::collections::BTreeSet;

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::{
    ClusterMap, DiskId, DiskInfo, FailureDomainId, MostFree, Refusal, Scheme, StorageClass,
};

use crate::random::PlacementRandom;
use weight::DiskWeights;

/// The requirements for the disks of an extent.
pub(crate) struct PlacementRequest<'a> {
    pub(crate) class: StorageClass,
    /// Size of a block, in bytes.
    pub(crate) block_bytes: u64,
    /// Preferred disks.
    pub(crate) sticky: &'a [DiskId],
    pub(crate) exclude: &'a [DiskId],
    /// Failure domains that already hold blocks of the extent.
    pub(crate) occupied: &'a BTreeSet<FailureDomainId>,
    /// Returns true if the leader has the key of a disk, and so can sign capabilities for it.
    pub(crate) usable: &'a dyn Fn(DiskId) -> bool,
    /// The largest free space of any disk.
    pub(crate) most_free: MostFree,
    pub(crate) weights: &'a DiskWeights,
}

/// Chooses disks for all blocks of a new extent. Blocks without a failure domain get `None` and
/// come last.
pub(crate) fn place_extent(
    map: &ClusterMap,
    demand: &PlacementRequest<'_>,
    scheme: Scheme,
    random: &mut PlacementRandom,
) -> Result<(StorageClass, Vec<Option<DiskId>>), Refusal> {
    let (wanted, needed) = (scheme.blocks(), scheme.blocks_min());
    if let Some(mut chosen) = sample::sample_disks(map, demand, wanted, random) {
        random.shuffle(&mut chosen);
        return Ok((demand.class, chosen.into_iter().map(Some).collect()));
    }
    let asked = eligible_domains(map, demand, demand.class);
    let other = eligible_domains(map, demand, other_class(demand.class));
    let (class, candidates) = if asked.len() >= wanted || other.len() < needed {
        (demand.class, asked)
    } else if other.len() >= wanted || asked.len() < needed {
        (other_class(demand.class), other)
    } else {
        (demand.class, asked)
    };
    if candidates.len() < needed {
        return Err(too_few_domains(candidates.len(), needed));
    }
    let mut chosen = draw_disks(candidates, demand, wanted, random);
    random.shuffle(&mut chosen);
    let missing = wanted - chosen.len();
    let placed = chosen.into_iter().map(Some);
    Ok((
        class,
        placed.chain(std::iter::repeat_n(None, missing)).collect(),
    ))
}

/// Chooses disks for some blocks of an extent. Blocks without a failure domain get `None` and
/// come last.
pub(crate) fn place_some(
    map: &ClusterMap,
    demand: &PlacementRequest<'_>,
    count: usize,
    random: &mut PlacementRandom,
) -> Vec<Option<DiskId>> {
    let chosen = sample::sample_disks(map, demand, count, random).unwrap_or_else(|| {
        draw_disks(
            eligible_domains(map, demand, demand.class),
            demand,
            count,
            random,
        )
    });
    let missing = count - chosen.len();
    let placed = chosen.into_iter().map(Some);
    placed.chain(std::iter::repeat_n(None, missing)).collect()
}

impl PlacementRequest<'_> {
    /// Returns true if a disk of this class can take a block.
    fn can_use(&self, info: &DiskInfo, class: StorageClass) -> bool {
        info.class == class
            && info.has_room_for(self.block_bytes)
            && !self.exclude.contains(&info.disk_id)
            && !self.occupied.contains(&info.domain)
            && (self.usable)(info.disk_id)
    }

    /// The weight of a disk in the random choice.
    fn weight_of(&self, info: &DiskInfo) -> u128 {
        self.weights
            .for_disk(info.disk_id)
            .weight(info.available_bytes)
    }
}

fn other_class(class: StorageClass) -> StorageClass {
    match class {
        StorageClass::Hdd => StorageClass::Flash,
        StorageClass::Flash => StorageClass::Hdd,
    }
}

/// The disks of one failure domain that can take a block.
struct DomainDisks<'a> {
    disks: Vec<&'a DiskInfo>,
}

impl DomainDisks<'_> {
    fn weight(&self, demand: &PlacementRequest<'_>) -> u128 {
        let weights = self.disks.iter().map(|info| demand.weight_of(info));
        weights.sum()
    }
}

fn eligible_domains<'a>(
    map: &'a ClusterMap,
    demand: &PlacementRequest<'_>,
    class: StorageClass,
) -> Vec<DomainDisks<'a>> {
    let mut fitting: Vec<&DiskInfo> = map
        .disks
        .iter()
        .filter(|info| demand.can_use(info, class))
        .collect();
    fitting.sort_by_key(|info| (info.domain, info.disk_id));
    fitting
        .chunk_by(|a, b| a.domain == b.domain)
        .map(|disks| DomainDisks {
            disks: disks.to_vec(),
        })
        .collect()
}

/// Draws up to `count` disks of different failure domains.
fn draw_disks(
    mut candidates: Vec<DomainDisks<'_>>,
    demand: &PlacementRequest<'_>,
    count: usize,
    random: &mut PlacementRandom,
) -> Vec<DiskId> {
    let mut chosen = Vec::with_capacity(count);
    for sticky in demand.sticky {
        let holds = |domain: &DomainDisks<'_>| domain.disks.iter().any(|s| s.disk_id == *sticky);
        if chosen.len() < count
            && let Some(at) = candidates.iter().position(holds)
        {
            candidates.swap_remove(at);
            chosen.push(*sticky);
        }
    }
    let mut weights: Vec<u128> = candidates
        .iter()
        .map(|domain| domain.weight(demand))
        .collect();
    while chosen.len() < count
        && let Some(at) = random.pick_weighted(&weights)
    {
        let domain = if planted(Bug::DiskTakenTwice) {
            DomainDisks {
                disks: candidates[at].disks.clone(),
            }
        } else {
            weights.swap_remove(at);
            candidates.swap_remove(at)
        };
        let within: Vec<u128> = domain
            .disks
            .iter()
            .map(|info| demand.weight_of(info))
            .collect();
        let disk_id = random
            .pick_weighted(&within)
            .and_then(|at| domain.disks.get(at));
        chosen.extend(disk_id.map(|info| info.disk_id));
    }
    chosen
}

pub(crate) mod relocation;
mod sample;
#[cfg(test)]
mod simulation;
pub(crate) mod weight;

/// The refusal if there are too few failure domains.
pub(crate) fn too_few_domains(healthy: usize, needed: usize) -> Refusal {
    let small = |number: usize| u16::try_from(number).unwrap_or(u16::MAX);
    Refusal::NoSpace {
        healthy: small(healthy),
        needed: small(needed),
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::PLACEMENT_SLACK_BYTES;
    use std::collections::BTreeMap;

    use eggs_proto::DiskState;

    use super::*;
    use crate::testing::map_of;

    const SCHEME: Scheme = Scheme { data: 4, parity: 2 };
    static FULL_WEIGHTS: DiskWeights = DiskWeights::ALL_FULL;

    fn demand<'a>(occupied: &'a BTreeSet<FailureDomainId>) -> PlacementRequest<'a> {
        PlacementRequest {
            class: StorageClass::Hdd,
            block_bytes: 1 << 20,
            sticky: &[],
            exclude: &[],
            occupied,
            usable: &|_| true,
            most_free: MostFree::default(), // small maps do not need it
            weights: &FULL_WEIGHTS,
        }
    }

    fn seeded(seed: u8) -> PlacementRandom {
        PlacementRandom::new(&[seed; 32])
    }

    type Placed = Result<(StorageClass, Vec<Option<DiskId>>), Refusal>;

    fn place(map: &ClusterMap, seed: u8) -> Placed {
        place_extent(map, &demand(&BTreeSet::new()), SCHEME, &mut seeded(seed))
    }

    /// Sets the state of the HDD disk of each domain from `first` on.
    fn set_state(map: &mut ClusterMap, first: u32, state: DiskState) {
        for info in &mut map.disks {
            if info.class == StorageClass::Hdd && info.domain.0 >= first {
                info.state = state;
            }
        }
    }

    #[test]
    fn domains_are_distinct_and_seeds_differ() {
        let map = map_of(16);
        let mut all = BTreeSet::new();
        for seed in 0..50 {
            let (class, disks) = place(&map, seed).unwrap();
            assert_eq!(class, StorageClass::Hdd);
            let infos = disks.iter().map(|s| map.disk(s.unwrap()).unwrap());
            let domains: BTreeSet<_> = infos.map(|info| info.domain).collect();
            assert_eq!(domains.len(), 6);
            all.insert(disks);
        }
        assert_eq!(all.len(), 50);
    }

    #[test]
    fn only_disks_that_take_writes_and_have_space_and_a_key_are_chosen() {
        let mut map = map_of(16);
        set_state(&mut map, 12, DiskState::NoWrite);
        for info in &mut map.disks {
            if info.domain.0 < 2 {
                info.available_bytes = PLACEMENT_SLACK_BYTES;
            }
        }
        let empty = BTreeSet::new();
        for seed in 0..50 {
            let demand = PlacementRequest {
                exclude: &[DiskId(3)],
                usable: &|disk_id| disk_id != DiskId(4),
                ..demand(&empty)
            };
            let (_, disks) = place_extent(&map, &demand, SCHEME, &mut seeded(seed)).unwrap();
            for disk_id in disks.into_iter().flatten() {
                assert!((5..=12).contains(&disk_id.0), "{disk_id:?}");
            }
        }
    }

    #[test]
    fn placement_leaves_the_slack_free() {
        let mut map = map_of(16);
        set_state(&mut map, 6, DiskState::NoWrite);
        let empty = BTreeSet::new();
        let least = demand(&empty).block_bytes + PLACEMENT_SLACK_BYTES;
        for (available, expected) in [(least, 6), (least - 1, 5)] {
            map.disks[0].available_bytes = available;
            let placed = place_some(&map, &demand(&empty), 6, &mut seeded(1));
            assert_eq!(placed.into_iter().flatten().count(), expected);
        }
    }

    #[test]
    fn placement_prefers_disks_of_earlier_extents() {
        let map = map_of(7);
        let sticky = [2, 5].map(DiskId);
        let empty = BTreeSet::new();
        let demand = PlacementRequest {
            sticky: &sticky,
            ..demand(&empty)
        };
        let mut places = BTreeSet::new();
        for seed in 0..100 {
            let placed = place_extent(&map, &demand, SCHEME, &mut seeded(seed)).unwrap();
            let disks: Vec<_> = placed.1.into_iter().flatten().collect();
            let domain = |disk_id: &DiskId| map.disk(*disk_id).unwrap().domain;
            let domains: BTreeSet<_> = disks.iter().map(domain).collect();
            assert_eq!((disks.len(), domains.len()), (6, 6));
            let place = |sticky| disks.iter().position(|disk_id| *disk_id == sticky);
            places.extend(sticky.map(|sticky| place(sticky).unwrap()));
        }
        assert_eq!(places.len(), 6, "none is always data, or always parity");
    }

    #[test]
    fn load_follows_free_space() {
        let mut map = map_of(16);
        for info in &mut map.disks {
            if info.domain.0 == 0 {
                info.available_bytes /= 10;
            }
        }
        let mut counts: BTreeMap<DiskId, u32> = BTreeMap::new();
        for seed in 0..=255 {
            for disk_id in place(&map, seed).unwrap().1.into_iter().flatten() {
                *counts.entry(disk_id).or_default() += 1;
            }
        }
        let small = counts.remove(&DiskId(1)).unwrap_or(0);
        let others = counts.values().copied().min().unwrap();
        assert!(small * 4 < others, "{small} and {others}");
        assert_eq!(counts.len(), 15);
    }

    #[test]
    fn ailing_disks_get_fewer_blocks_in_small_maps_and_within_domains() {
        let mut map = map_of(16);
        let second = |info: &&mut DiskInfo| info.domain.0 == 1;
        map.disks
            .iter_mut()
            .filter(second)
            .for_each(|info| info.class = StorageClass::Hdd);
        let twins = map.disks.iter().filter(|info| info.domain.0 == 1);
        let twins: Vec<DiskId> = twins.map(|info| info.disk_id).collect();
        let weights = DiskWeights::least(&[DiskId(1), twins[0]]);
        let empty = BTreeSet::new();
        let demand = PlacementRequest {
            weights: &weights,
            ..demand(&empty)
        };
        let mut counts: BTreeMap<DiskId, u32> = BTreeMap::new();
        for seed in 0..=255 {
            let placed = place_extent(&map, &demand, SCHEME, &mut seeded(seed));
            for disk_id in placed.unwrap().1.into_iter().flatten() {
                *counts.entry(disk_id).or_default() += 1;
            }
        }
        let ailing = [DiskId(1), twins[0]].map(|it| counts.remove(&it).unwrap_or(0));
        let others = counts.values().copied().min().unwrap();
        assert!(
            ailing.iter().all(|count| count * 4 < others),
            "{ailing:?} and {others}"
        );
    }

    #[test]
    fn the_other_class_helps_out_before_redundancy_is_given_up() {
        let mut map = map_of(16);
        set_state(&mut map, 5, DiskState::Stale);
        assert_eq!(place(&map, 1).unwrap().0, StorageClass::Flash);
        map.disks.retain(|info| info.domain.0 < 5);
        let (class, disks) = place(&map, 1).unwrap();
        assert_eq!(class, StorageClass::Hdd);
        assert_eq!(disks.iter().flatten().count(), 5);
        assert_eq!(disks.last(), Some(&None));
        set_state(&mut map, 4, DiskState::Stale);
        assert_eq!(place(&map, 1).unwrap().0, StorageClass::Flash);
        map.disks.retain(|info| info.domain.0 < 4);
        let refused = Refusal::NoSpace {
            healthy: 4,
            needed: 5,
        };
        assert_eq!(place(&map, 1), Err(refused));
        assert!(place(&ClusterMap::default(), 1).is_err());
    }

    #[test]
    fn replacements_keep_out_of_occupied_domains() {
        let map = map_of(8);
        let occupied: BTreeSet<_> = (0..6).map(FailureDomainId).collect();
        let disks = place_some(&map, &demand(&occupied), 3, &mut seeded(1));
        assert_eq!(disks[2], None);
        let mut chosen: Vec<_> = disks.into_iter().flatten().collect();
        chosen.sort();
        assert_eq!(chosen, [DiskId(7), DiskId(8)]);
    }

    #[test]
    fn two_disks_of_a_domain_weight_its_turn() {
        let mut map = map_of(3);
        for info in &mut map.disks {
            info.class = StorageClass::Hdd;
        }
        let scheme = Scheme { data: 1, parity: 2 };
        let empty = BTreeSet::new();
        let mut all = BTreeSet::new();
        for seed in 0..50 {
            let placed = place_extent(&map, &demand(&empty), scheme, &mut seeded(seed));
            let disks = placed.unwrap().1;
            let domains: BTreeSet<_> = disks
                .iter()
                .map(|disk_id| map.disk(disk_id.unwrap()).unwrap().domain)
                .collect();
            assert_eq!(domains.len(), 3);
            all.extend(disks);
        }
        assert_eq!(all.len(), 6);
    }
}
