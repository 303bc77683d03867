//! Chooses the disks for the blocks of an extent.
//!
//! The spread of the extent limits its blocks in each failure domain. Disks with neighboring
//! extents of the file come first, so that a small file stays on few disks. The rest is a weighted
//! random sample ([`draw`]). The weight is the free space of a disk, lowered if it is slow or
//! failing ([`weight`]). A final shuffle spreads the parity blocks over all disks.
//!
//! The requested storage class is used if it has a place for each block. Next comes the other
//! class. If neither has enough, the extent is degraded: its last blocks stay unplaced. The
//! requested class again comes first.
//!
//! **Invariant:** an extent is degraded only because disks are away. If its blocks lack space, no
//! repair could complete it, so it is refused.
//!
//! **Invariant:** the result depends only on the arguments. The caller provides the random numbers.

use eggs_proto::redundancy::{ExtentForm, Occupancy, Spread, StoredBlocks, Topology};
use eggs_proto::{
    ClusterMap, DiskId, DiskInfo, DiskState, PLACEMENT_SLACK_BYTES, Refusal, StorageClass,
};

use crate::random::PlacementRandom;
use weight::DiskWeights;

/// The requirements for the disks of an extent.
#[derive(Clone, Copy)]
pub(crate) struct PlacementRequest<'a> {
    pub(crate) class: StorageClass,
    /// Size of a block, in bytes.
    pub(crate) block_bytes: u64,
    /// Preferred disks.
    pub(crate) sticky: &'a [DiskId],
    pub(crate) exclude: &'a [DiskId],
    /// Returns true if the leader has the key of a disk, and so can sign capabilities for it.
    pub(crate) usable: &'a dyn Fn(DiskId) -> bool,
    pub(crate) topology: &'a Topology,
    pub(crate) weights: &'a DiskWeights,
}

/// The form of a new extent, and the room that it must leave.
#[derive(Clone, Copy)]
pub(crate) struct WantedForm {
    pub(crate) form: ExtentForm,
    /// The form by which the room for repair is measured. `None` if the extent may take that room.
    pub(crate) reserve_for: Option<ExtentForm>,
}

/// Chooses disks for all blocks of a new extent. Blocks without a place get `None` and come last.
pub(crate) fn place_extent(
    map: &ClusterMap,
    demand: &PlacementRequest<'_>,
    wanted: WantedForm,
    random: &mut PlacementRandom,
) -> Result<(StorageClass, Vec<Option<DiskId>>), Refusal> {
    let mut on_class = |class| {
        let disks = place_on_class(map, &PlacementRequest { class, ..*demand }, wanted, random)?;
        Ok((class, disks))
    };
    // An interim extent is meant to lack the failure domain that is away. The other class only
    // seems to have that one, until its disks are known to be silent, too.
    let is_complete = |disks: &[DiskId]| {
        disks.len() == wanted.form.disks() || wanted.form.spread == Spread::Interim
    };
    let (class, mut disks) = match on_class(demand.class) {
        Ok(asked) if is_complete(&asked.1) => asked,
        asked => match (asked, on_class(demand.class.other())) {
            (Ok(_), Ok(other)) if is_complete(&other.1) => other,
            (Err(_), Ok(other)) => other,
            (Err(_), Err(Refusal::UnsafePlacement)) => return Err(Refusal::UnsafePlacement),
            (asked, Ok(_) | Err(_)) => asked?,
        },
    };
    disks = to_blocks(wanted.form, disks);
    let placed = disks.into_iter().map(Some).chain(std::iter::repeat(None));
    Ok((class, placed.take(wanted.form.scheme.blocks()).collect()))
}

/// The different disks of an extent, in random order.
fn place_on_class(
    map: &ClusterMap,
    demand: &PlacementRequest<'_>,
    WantedForm { form, reserve_for }: WantedForm,
    random: &mut PlacementRandom,
) -> Result<Vec<DiskId>, Refusal> {
    let class = demand.topology.of_class(demand.class);
    if reserve_for.is_some_and(|largest| !class.has_room(form, largest, demand.block_bytes)) {
        return Err(too_few_domains(0, form.disks()));
    }
    let empty = Occupancy::empty(form.spread);
    let mut disks = place_some(map, demand, &empty, form.disks(), random);
    random.shuffle(&mut disks);
    if disks.len() == form.disks() {
        return Ok(disks);
    }
    let places = |bytes| {
        let counts = |info: &&DiskInfo| {
            let may_return = info.state.takes_writes() || info.state == DiskState::Stale;
            info.class == demand.class
                && may_return
                && info.capacity_bytes > 0
                && info.available_bytes >= bytes
        };
        (empty.clone()).count_places(map.disks.iter().filter(counts), form.disks())
    };
    let with_room = places(demand.block_bytes.saturating_add(PLACEMENT_SLACK_BYTES));
    if with_room < places(0) {
        return Err(too_few_domains(with_room, form.disks()));
    }
    let blocks = to_blocks(form, disks.clone());
    let infos = blocks.iter().filter_map(|disk_id| map.disk(*disk_id));
    let stored = StoredBlocks::on_disks(form.scheme.data, infos);
    if stored.survives(form.promise_min()) {
        Ok(disks)
    } else if form.spread.disks_per_domain() > 1 && class.domains() > 1 {
        Err(Refusal::UnsafePlacement)
    } else {
        Err(too_few_domains(disks.len(), form.scheme.blocks_min()))
    }
}

/// Turns the disks of an extent into the disks of its first blocks.
fn to_blocks(form: ExtentForm, mut disks: Vec<DiskId>) -> Vec<DiskId> {
    if let (Spread::DataTogether, Some(first)) = (form.spread, disks.first().copied()) {
        disks.splice(..1, std::iter::repeat_n(first, form.scheme.data.into()));
    }
    disks
}

/// Chooses up to `count` further disks for an extent.
pub(crate) fn place_some(
    map: &ClusterMap,
    demand: &PlacementRequest<'_>,
    occupancy: &Occupancy,
    count: usize,
    random: &mut PlacementRandom,
) -> Vec<DiskId> {
    let mut occupancy = occupancy.clone();
    let sticky = demand.sticky.iter().filter_map(|it| map.disk(*it));
    let sticky = sticky.filter(|info| demand.can_use(info) && occupancy.take(info));
    let mut chosen = Vec::from_iter(sticky.take(count).map(|info| info.disk_id));
    let left = count - chosen.len();
    if left > 0 {
        let sampled = sample::sample_disks(map, demand, &occupancy, left, random);
        chosen.extend(
            sampled.unwrap_or_else(|| draw::draw_disks(map, demand, &occupancy, left, random)),
        );
    }
    chosen
}

impl PlacementRequest<'_> {
    /// Returns true if a disk can take a block, whatever other blocks the extent has.
    fn can_use(&self, info: &DiskInfo) -> bool {
        info.class == self.class
            && info.has_room_for(self.block_bytes)
            && !self.exclude.contains(&info.disk_id)
            && (self.usable)(info.disk_id)
    }

    /// The weight of a disk in the random choice. It is at least 1, and at most its free bytes.
    fn weight_of(&self, info: &DiskInfo) -> u64 {
        let weights = self.weights.for_disk(info.disk_id);
        u64::try_from(weights.weight(info.available_bytes)).map_or(u64::MAX, |it| it.max(1))
    }
}

mod draw;
#[cfg(test)]
mod filling;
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
    use std::collections::{BTreeMap, BTreeSet};

    use eggs_proto::Scheme;

    use super::*;
    use crate::testing::map_of;

    const SCHEME: Scheme = Scheme { data: 4, parity: 2 };
    static FULL_WEIGHTS: DiskWeights = DiskWeights::ALL_FULL;

    pub(super) fn demand(topology: &Topology) -> PlacementRequest<'_> {
        PlacementRequest {
            class: StorageClass::Hdd,
            block_bytes: 1 << 20,
            sticky: &[],
            exclude: &[],
            usable: &|_| true,
            topology,
            weights: &FULL_WEIGHTS,
        }
    }

    pub(super) const fn only(form: ExtentForm) -> WantedForm {
        let reserve_for = Some(form);
        WantedForm { form, reserve_for }
    }

    const APART: WantedForm = only(ExtentForm::apart(SCHEME));

    fn seeded(seed: u8) -> PlacementRandom {
        PlacementRandom::new(&[seed; 32])
    }

    type Placed = Result<(StorageClass, Vec<Option<DiskId>>), Refusal>;

    fn place(map: &ClusterMap, seed: u8) -> Placed {
        place_extent(
            map,
            &demand(&Topology::from_map(map)),
            APART,
            &mut seeded(seed),
        )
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
        let topology = Topology::from_map(&map);
        for seed in 0..50 {
            let demand = PlacementRequest {
                exclude: &[DiskId(3)],
                usable: &|disk_id| disk_id != DiskId(4),
                ..demand(&topology)
            };
            let (_, disks) = place_extent(&map, &demand, APART, &mut seeded(seed)).unwrap();
            for disk_id in disks.into_iter().flatten() {
                assert!((5..=12).contains(&disk_id.0), "{disk_id:?}");
            }
        }
    }

    #[test]
    fn placement_leaves_the_slack_free() {
        let mut map = map_of(16);
        set_state(&mut map, 6, DiskState::NoWrite);
        let topology = Topology::from_map(&map);
        let empty = Occupancy::empty(Spread::APART);
        let least = demand(&topology).block_bytes + PLACEMENT_SLACK_BYTES;
        for (available, expected) in [(least, 6), (least - 1, 5)] {
            map.disks[0].available_bytes = available;
            let placed = place_some(&map, &demand(&topology), &empty, 6, &mut seeded(1));
            assert_eq!(placed.len(), expected);
        }
    }

    #[test]
    fn placement_prefers_disks_of_earlier_extents() {
        let map = map_of(7);
        let sticky = [2, 5].map(DiskId);
        let topology = Topology::from_map(&map);
        let demand = PlacementRequest {
            sticky: &sticky,
            ..demand(&topology)
        };
        let mut places = BTreeSet::new();
        for seed in 0..100 {
            let placed = place_extent(&map, &demand, APART, &mut seeded(seed)).unwrap();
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
        let topology = Topology::from_map(&map);
        let demand = PlacementRequest {
            weights: &weights,
            ..demand(&topology)
        };
        let mut counts: BTreeMap<DiskId, u32> = BTreeMap::new();
        for seed in 0..=255 {
            let placed = place_extent(&map, &demand, APART, &mut seeded(seed));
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
        let (topology, mut occupancy) = (Topology::from_map(&map), Occupancy::empty(Spread::APART));
        map.disks[..6].iter().for_each(|info| occupancy.add(info));
        let mut chosen = place_some(&map, &demand(&topology), &occupancy, 3, &mut seeded(1));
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
        let topology = Topology::from_map(&map);
        let mut all = BTreeSet::new();
        for seed in 0..50 {
            let placed = place_extent(
                &map,
                &demand(&topology),
                only(ExtentForm::apart(scheme)),
                &mut seeded(seed),
            );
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
