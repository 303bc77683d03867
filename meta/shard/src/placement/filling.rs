//! Fills random small clusters of unequal hosts to the brim, and compares that with the forecast.

use eggs_proto::redundancy::{Losses, RedundancyPolicy};
use eggs_proto::{FailureDomainId, NodeId, ProcessRole, Scheme, Time};

use super::tests::{demand, only};
use super::*;

const GIB: u64 = 1 << 30;

/// Hosts with empty disks of so many GiB.
fn cluster_of(hosts: &[Vec<u64>]) -> ClusterMap {
    let all = (0u32..).zip(hosts);
    let all = all.flat_map(|(host, disks)| disks.iter().map(move |size| (host, size * GIB)));
    let disk = |(id, (host, bytes))| DiskInfo {
        disk_id: DiskId(id),
        node: NodeId::new(ProcessRole::Blocks, host),
        domain: FailureDomainId(host),
        class: StorageClass::Hdd,
        state: DiskState::Active,
        capacity_bytes: bytes,
        available_bytes: bytes,
        used_bytes: 0,
        blocks: 0,
        last_seen: Time(0),
    };
    ClusterMap {
        disks: (1..).zip(all).map(disk).collect(),
        ..ClusterMap::default()
    }
}

fn large_form(map: &ClusterMap) -> ExtentForm {
    let forms = RedundancyPolicy::default().forms(&Topology::from_map(map));
    forms.last().unwrap().hdd.form()
}

fn place(map: &ClusterMap, form: ExtentForm, seed: u8) -> Result<Vec<Option<DiskId>>, Refusal> {
    let mut random = PlacementRandom::new(&[seed; 32]);
    let topology = Topology::from_map(map);
    Ok(place_extent(map, &demand(&topology), only(form), &mut random)?.1)
}

fn tolerance(map: &ClusterMap, form: ExtentForm, disks: &[Option<DiskId>]) -> Option<Losses> {
    let infos = disks.iter().flatten().filter_map(|it| map.disk(*it));
    StoredBlocks::on_disks(form.scheme.data, infos).tolerance()
}

/// Writes until placement refuses. Returns the bytes of content, and the disks of each extent.
fn fill(
    map: &mut ClusterMap,
    form: ExtentForm,
    block_bytes: u64,
    random: &mut PlacementRandom,
) -> (u64, Vec<Vec<Option<DiskId>>>) {
    let mut extents = Vec::new();
    loop {
        let topology = Topology::from_map(map);
        let demand = PlacementRequest {
            block_bytes,
            ..demand(&topology)
        };
        let Ok((_, disks)) = place_extent(map, &demand, only(form), random) else {
            let content = extents.len() as u64 * block_bytes * u64::from(form.scheme.data);
            return (content, extents);
        };
        assert!(tolerance(map, form, &disks) >= Some(form.promise()));
        for disk_id in &disks {
            let info = &mut map.disks[disk_id.expect("no disk is away").0 as usize - 1];
            info.available_bytes -= block_bytes;
            info.used_bytes += block_bytes;
        }
        extents.push(disks);
    }
}

#[test]
fn the_forecast_is_within_five_percent_of_what_fits() {
    let mut random = PlacementRandom::new(&[1; 32]);
    for round in 0..40 {
        let mut below = |end: u64| random.below(end.into()) as u64;
        let hosts = Vec::from_iter((0..1 + below(9) + round % 2 * below(9)).map(|_| {
            let size = 1000 << below(4);
            Vec::from_iter((0..1 + below(6)).map(|_| size + below(2) * below(size)))
        }));
        let mut map = cluster_of(&hosts);
        let form = match round % 4 {
            0 if hosts.len() >= 3 => ExtentForm::apart(Scheme { data: 1, parity: 2 }),
            _ => large_form(&map),
        };
        let forecast = Topology::from_map(&map).usable_space(StorageClass::Hdd, form);
        let forecast = forecast.writable_bytes;
        let block_bytes = forecast / u64::from(form.scheme.data) / 500;
        let (written, _) = fill(&mut map, form, block_bytes, &mut random);
        let ratio = written as f64 / forecast as f64;
        assert!(
            (0.95..=1.0).contains(&ratio),
            "{ratio} of {form} on {hosts:?}"
        );
    }
}

#[test]
fn a_full_cluster_can_repair_any_disk() {
    for (hosts, disks) in [(3, 5), (3, 12), (5, 4), (15, 1)] {
        let (mut map, block_bytes) = (cluster_of(&vec![vec![1000; disks]; hosts]), 2 * GIB);
        let (form, mut random) = (large_form(&map), PlacementRandom::new(&[2; 32]));
        let (_, mut extents) = fill(&mut map, form, block_bytes, &mut random);
        let lost = Some(map.disks[0].disk_id);
        map.disks[0].state = DiskState::Decommissioned;
        extents.retain(|disks| disks.contains(&lost));
        let topology = Topology::from_map(&map);
        let repaired = extents.iter().filter(|disks| {
            let mut occupancy = Occupancy::empty(form.spread);
            let staying = disks.iter().filter(|it| **it != lost).flatten();
            staying.for_each(|it| occupancy.add(map.disk(*it).unwrap()));
            let demand = PlacementRequest {
                block_bytes,
                ..demand(&topology)
            };
            let new = place_some(&map, &demand, &occupancy, 1, &mut random).pop();
            new.inspect(|new| map.disks[new.0 as usize - 1].available_bytes -= block_bytes)
                .is_some()
        });
        // The free disks of the last extents may be the full ones.
        let (repaired, all) = (repaired.count(), extents.len());
        assert!(
            repaired * 100 >= all * 85,
            "{repaired} of {all} on {hosts} x {disks}"
        );
    }
}

#[test]
fn a_full_host_refuses_writes_and_a_silent_one_does_not() {
    let copies = ExtentForm::apart(Scheme { data: 1, parity: 2 });
    let mut map = cluster_of(&[vec![20], vec![20], vec![2]]);
    map.disks[2].state = DiskState::Stale;
    assert_eq!(place(&map, copies, 0).unwrap()[2], None);
    (map.disks[2].state, map.disks[2].available_bytes) = (DiskState::Active, 60 << 20);
    assert!(matches!(
        place(&map, copies, 0),
        Err(Refusal::NoSpace { .. })
    ));
}

#[test]
fn a_degraded_extent_survives_a_further_host() {
    for hosts in 3..=5 {
        let mut map = cluster_of(&vec![vec![1000; 4]; hosts]);
        let planned = RedundancyPolicy::default().forms(&Topology::from_map(&map))[2].hdd;
        map.disks[0].state = DiskState::Stale;
        let disks = place(&map, planned.form(), 0).unwrap();
        assert!(tolerance(&map, planned.form(), &disks) >= Some(Losses::ONE_DOMAIN));
        map.disks[..4]
            .iter_mut()
            .for_each(|it| it.state = DiskState::Stale);
        assert_eq!(
            place(&map, planned.form(), 0),
            Err(Refusal::UnsafePlacement)
        );
        let interim = ExtentForm {
            scheme: planned.interim.unwrap(),
            spread: Spread::Interim,
        };
        let disks = place(&map, interim, 0).unwrap();
        assert_eq!(tolerance(&map, interim, &disks), Some(Losses::ONE_DOMAIN));
    }
}

#[test]
fn the_data_of_a_small_extent_lies_on_one_disk() {
    let map = cluster_of(&vec![vec![1000; 2]; 14]);
    let form = RedundancyPolicy::default().forms(&Topology::from_map(&map))[1]
        .hdd
        .form();
    for seed in 0..20 {
        let mut disks = place(&map, form, seed).unwrap();
        assert_eq!(tolerance(&map, form, &disks).unwrap().domains, 4);
        assert_eq!(disks[..4], [disks[0]; 4]);
        disks.dedup();
        assert_eq!(disks.len(), 8);
    }
}

#[test]
fn an_interim_extent_stays_in_its_class_while_the_other_seems_complete() {
    let mut map = cluster_of(&vec![vec![1000; 5]; 5]);
    for host in map.disks.chunks_mut(5) {
        host[4].class = StorageClass::Flash;
    }
    let planned = RedundancyPolicy::default().forms(&Topology::from_map(&map))[2].hdd;
    for info in &mut map.disks[..4] {
        info.state = DiskState::Stale;
    }
    let interim = ExtentForm {
        scheme: planned.interim.unwrap(),
        spread: Spread::Interim,
    };
    let disks = place(&map, interim, 0).unwrap().into_iter().flatten();
    let classes = Vec::from_iter(disks.map(|it| map.disk(it).unwrap().class));
    assert_eq!(classes, [StorageClass::Hdd; 4]);
}

#[test]
fn repair_may_take_the_room_that_writers_leave() {
    let mut map = cluster_of(&vec![vec![1000; 6]; 3]);
    let (form, mut random) = (large_form(&map), PlacementRandom::new(&[3; 32]));
    fill(&mut map, form, 2 * GIB, &mut random);
    let topology = Topology::from_map(&map);
    let demand = PlacementRequest {
        block_bytes: 2 * GIB,
        ..demand(&topology)
    };
    let reserve_for = None;
    let placed = place_extent(&map, &demand, WantedForm { form, reserve_for }, &mut random);
    assert!(placed.unwrap().1.iter().all(Option::is_some));
}
