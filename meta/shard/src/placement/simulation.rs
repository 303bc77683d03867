//! Simulates a fleet of ten thousand disks of different size and age. Placement must keep them in
//! balance, and all hosts must take part in the recovery of a lost one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eggs_proto::registry::{DiskCondition, DiskLatencies, Latency};
use eggs_proto::{FailureDomainId, NodeId, ProcessRole, Scheme, Time};

use super::tests::{demand, only};
use super::weight::DiskWatch;

use super::*;

const HOSTS: u32 = 500;
const DISKS_PER_HOST: u32 = 20;
const TERABYTE: u64 = 1_000_000_000_000;
/// The size of a simulated block. It is very large, so that disks fill up within seconds.
const BLOCK: u64 = 100_000_000_000;
const EXTENTS: usize = 12_000;
const SCHEME: Scheme = Scheme {
    data: 10,
    parity: 4,
};

const FORM: WantedForm = only(ExtentForm::apart(SCHEME));

/// A mixed fleet. Old disks are small and nearly full, and new ones are large and empty. Each host
/// has both.
fn fleet() -> ClusterMap {
    let disks = (0..HOSTS * DISKS_PER_HOST).map(|number| {
        let (terabytes, used_percent) = match number % 4 {
            0 => (4, 85),
            1 => (8, 60),
            2 => (16, 30),
            _ => (20, 0),
        };
        let capacity_bytes = terabytes * TERABYTE;
        let used_bytes = capacity_bytes / 100 * used_percent;
        let host = number / DISKS_PER_HOST;
        DiskInfo {
            disk_id: DiskId(u64::from(number) + 1),
            node: NodeId::new(ProcessRole::Blocks, host),
            domain: FailureDomainId(host),
            class: StorageClass::Hdd,
            state: DiskState::Active,
            capacity_bytes,
            available_bytes: capacity_bytes - used_bytes,
            used_bytes,
            blocks: 0,
            last_seen: Time(0),
        }
    });
    ClusterMap {
        disks: disks.collect(),
        ..ClusterMap::default()
    }
}

/// Places many extents and updates the free space in the map.
fn fill(map: &mut ClusterMap, weights: &DiskWeights) -> Vec<Vec<DiskId>> {
    let mut random = PlacementRandom::new(&[7; 32]);
    let topology = Topology::from_map(map);
    let mut extents = Vec::with_capacity(EXTENTS);
    for _ in 0..EXTENTS {
        let demand = PlacementRequest {
            block_bytes: BLOCK,
            weights,
            ..demand(&topology)
        };
        let (_, placed) = place_extent(map, &demand, FORM, &mut random).unwrap();
        let placed: Vec<_> = placed.into_iter().flatten().collect();
        for disk_id in &placed {
            let info = &mut map.disks[disk_id.0 as usize - 1];
            info.available_bytes -= BLOCK;
            info.used_bytes += BLOCK;
        }
        extents.push(placed);
    }
    extents
}

fn host(disk_id: DiskId) -> u32 {
    (disk_id.0 as u32 - 1) / DISKS_PER_HOST
}

fn hosts_of(extent: &[DiskId]) -> BTreeSet<u32> {
    extent.iter().map(|disk_id| host(*disk_id)).collect()
}

#[test]
fn disks_of_all_sizes_and_ages_fill_evenly_and_a_lost_host_is_rebuilt_from_everywhere() {
    let before = fleet();
    let mut map = before.clone();
    let extents = fill(&mut map, &DiskWeights::ALL_FULL);
    for extent in &extents {
        assert_eq!(
            hosts_of(extent).len(),
            SCHEME.blocks(),
            "hosts are distinct"
        );
    }
    balanced(&before, &map);
    spread(&extents);
}

/// All kinds of disks must have lost the same fraction of their free space.
fn balanced(before: &ClusterMap, after: &ClusterMap) {
    let mut by_kind: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    for (old, new) in before.disks.iter().zip(&after.disks) {
        let taken = old.available_bytes - new.available_bytes;
        let kind = by_kind.entry(old.capacity_bytes).or_default();
        *kind = (kind.0 + taken, kind.1 + old.available_bytes);
        // The smallest disks have room for six blocks only.
        assert!(
            new.available_bytes > 0,
            "{} was filled to the brim",
            new.disk_id
        );
    }
    let used_fraction = |(taken, free): &(u64, u64)| *taken as f64 / *free as f64;
    let all = by_kind
        .values()
        .fold((0, 0), |sum, kind| (sum.0 + kind.0, sum.1 + kind.1));
    assert!(
        used_fraction(&all) > 0.15,
        "the simulation fills a good part: {by_kind:?}"
    );
    for kind in by_kind.values() {
        let relative = used_fraction(kind) / used_fraction(&all);
        assert!((0.85..1.15).contains(&relative), "{relative}: {by_kind:?}");
    }
}

fn spread(extents: &[Vec<DiskId>]) {
    let lost = 17;
    let hit: Vec<_> = extents
        .iter()
        .filter(|e| hosts_of(e).contains(&lost))
        .collect();
    assert!(hit.len() > 100, "{} extents had a block there", hit.len());
    let mut sources: BTreeMap<u32, usize> = BTreeMap::new();
    for extent in &hit {
        for host in hosts_of(extent) {
            *sources.entry(host).or_default() += usize::from(host != lost);
        }
    }
    let average = hit.len() * (SCHEME.blocks() - 1) / (HOSTS as usize - 1);
    let most = sources.values().copied().max().unwrap_or(0);
    assert!(
        sources.len() > HOSTS as usize * 9 / 10,
        "from {} hosts",
        sources.len()
    );
    assert!(
        most <= 4 * average + 4,
        "one host reads {most}, all on average {average}"
    );
    // Two hosts have few extents in common. Losing a second host during recovery affects few of
    // them.
    let both = hit
        .iter()
        .filter(|e| hosts_of(e).contains(&(lost + 1)))
        .count();
    assert!(both * 10 < hit.len(), "{both} of {}", hit.len());
}

#[test]
fn a_file_stays_on_few_disks_and_another_one_goes_elsewhere() {
    let map = fleet();
    let topology = Topology::from_map(&map);
    let mut random = PlacementRandom::new(&[9; 32]);
    let mut file = |extents: usize| {
        let mut used: Vec<DiskId> = Vec::new();
        for _ in 0..extents {
            let sticky = used.clone();
            let demand = PlacementRequest {
                sticky: &sticky,
                ..demand(&topology)
            };
            let (_, placed) = place_extent(&map, &demand, FORM, &mut random).unwrap();
            used.extend(placed.into_iter().flatten());
            used.sort_unstable();
            used.dedup();
        }
        used
    };
    let (one, other) = (file(20), file(20));
    assert_eq!((one.len(), other.len()), (14, 14));
    let shared = one.iter().filter(|disk_id| other.contains(disk_id)).count();
    assert!(shared <= 2, "{shared} disks in common");
}

/// Conditions with some faulty disks: each 50th host has slow disks, and each 37th disk has errors.
fn conditions(map: &ClusterMap, errors: u64) -> Vec<DiskCondition> {
    let took = |p95_us| Latency {
        count: 50,
        p95_us,
        ..Latency::default()
    };
    let status = |info: &DiskInfo| DiskCondition {
        latencies: DiskLatencies {
            disk_id: info.disk_id,
            reads: took(if is_slow(info.disk_id) {
                400_000
            } else {
                20_000
            }),
            writes: took(40_000),
        },
        io_errors: errors * u64::from(has_errors(info.disk_id)),
        reason: None,
    };
    map.disks.iter().map(status).collect()
}

fn is_slow(disk_id: DiskId) -> bool {
    host(disk_id).is_multiple_of(50)
}

fn has_errors(disk_id: DiskId) -> bool {
    disk_id.0.is_multiple_of(37)
}

#[test]
fn ailing_disks_get_less_and_the_others_stay_in_balance() {
    let before = fleet();
    let mut watch = DiskWatch::default();
    let mut weights = DiskWeights::default();
    for look in 0..10 {
        let disks = conditions(&before, look);
        weights = watch.update_weights(&before, &disks, Duration::from_secs(30) * look as u32);
    }
    let mut map = before.clone();
    let extents = fill(&mut map, &weights);
    for extent in &extents {
        assert_eq!(
            hosts_of(extent).len(),
            SCHEME.blocks(),
            "hosts are distinct"
        );
    }
    // The fraction of free space that was used: on slow disks, on disks with errors, and on all
    // others.
    let taken = |kind: &dyn Fn(DiskId) -> bool| {
        let both = before.disks.iter().zip(&map.disks);
        let of_kind = both.filter(|(old, _)| kind(old.disk_id));
        let sum = of_kind.fold((0, 0), |(taken, free), (old, new)| {
            (
                taken + old.available_bytes - new.available_bytes,
                free + old.available_bytes,
            )
        });
        sum.0 as f64 / sum.1 as f64
    };
    let well = taken(&|disk_id| !is_slow(disk_id) && !has_errors(disk_id));
    for (what, ailing, expected) in [
        ("slow", taken(&|s| is_slow(s) && !has_errors(s)), 0.1),
        ("errors", taken(&|s| has_errors(s) && !is_slow(s)), 0.125),
    ] {
        let relative = ailing / well;
        assert!(
            (expected * 0.7..expected * 1.5).contains(&relative),
            "{what}: {relative}"
        );
    }
}

/// Leaders with the same map must not all choose the disk with the most free space.
#[test]
fn shards_draw_differently() {
    let map = fleet();
    let topology = Topology::from_map(&map);
    let mut blocks: BTreeMap<DiskId, u32> = BTreeMap::new();
    for shard in 0..=255 {
        let mut random = PlacementRandom::new(&[shard; 32]);
        for _ in 0..20 {
            let demand = demand(&topology);
            let (_, placed) = place_extent(&map, &demand, FORM, &mut random).unwrap();
            for disk_id in placed.into_iter().flatten() {
                *blocks.entry(disk_id).or_default() += 1;
            }
        }
    }
    // The fleet gets 71,680 blocks for 10,000 disks. The emptiest disks have 2.6 times the average
    // free space.
    let most = blocks.values().max().copied().unwrap_or(0);
    assert!(most < 60, "{most} blocks on one disk");
    assert!(blocks.len() > 8_000, "on {} disks", blocks.len());
}
