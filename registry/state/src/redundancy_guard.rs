//! Limits how many disks the registry takes out of use, so that files stay readable and writable.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::{Fault, StoreRead};
use eggs_proto::redundancy::{Losses, Spread};
use eggs_proto::{DiskId, ExtentPlan, FailureDomainId, StorageClass};

use crate::data::DataRecord;
use crate::record::DiskRecord;
use crate::schemes::{ClassNeeds, domains_spared, read_demands, read_root_policies};

type ClassDomain = (StorageClass, FailureDomainId);

/// Decides which disks with errors are fenced and which slow disks are set aside. Returns the disks
/// whose decision changed.
///
/// A disk with errors is fenced if its failure domain keeps another writable disk of the class. It
/// is also fenced if fewer than [`domains_spared`] domains lack a writable disk, for whatever
/// reason. A fence stays for as long as the disk reports errors.
///
/// Slow disks come last, and each call decides them anew: errors and silence take precedence. A
/// slow disk may be the last of its domain only if enough other domains remain for a write of any
/// scheme. If the root directory lets blocks share domains, enough disks must remain for its
/// files, too. A slow write is better than none.
pub(crate) fn limit_disks_out_of_use(
    disks: &mut BTreeMap<DiskId, DiskRecord>,
    store: &dyn StoreRead,
) -> Result<BTreeSet<DiskId>, Fault> {
    let mut plans = Vec::new();
    if disks.values().any(|it| it.condition.latency.found_slow) {
        let (root, _) = read_root_policies(store, &DataRecord::read(store)?)?;
        plans.extend(root.all_plans());
    }
    Ok(decide_use(disks, &read_demands(store)?, &plans))
}

fn decide_use(
    disks: &mut BTreeMap<DiskId, DiskRecord>,
    demands: &ClassNeeds,
    plans: &[ExtentPlan],
) -> BTreeSet<DiskId> {
    let mut set_aside = BTreeSet::new();
    for (id, record) in disks.iter_mut() {
        if std::mem::take(&mut record.condition.latency.set_aside) {
            set_aside.insert(*id);
        }
    }
    let mut changed = fence_failing_disks(disks, demands);
    let now_aside = set_slow_disks_aside(disks, &set_aside, demands, plans);
    changed.extend(set_aside.symmetric_difference(&now_aside));
    changed
}

fn fence_failing_disks(
    disks: &mut BTreeMap<DiskId, DiskRecord>,
    demands: &ClassNeeds,
) -> BTreeSet<DiskId> {
    let mut changed = BTreeSet::new();
    for (id, record) in disks.iter_mut() {
        if record.condition.fenced && !record.condition.fence_reported {
            record.condition.fenced = false;
            changed.insert(*id);
        }
    }
    let mut writable = writable_disks(disks);
    for (id, record) in disks.iter_mut() {
        let condition = &mut record.condition;
        if !condition.fence_reported || condition.fenced {
            continue;
        }
        let place = (record.class, record.domain);
        let left = writable.get(&place).copied().unwrap_or(0);
        let takes_the_last = left <= 1 && condition.effective_state().takes_writes();
        if takes_the_last
            && domains_without(&writable, record.class) >= domains_spared(demands, record.class)
        {
            continue;
        }
        if condition.effective_state().takes_writes() {
            writable.insert(place, left.saturating_sub(1));
        }
        condition.fenced = true;
        changed.insert(*id);
    }
    changed
}

/// Considers disks first that are set aside already. Returns the disks that are set aside now.
fn set_slow_disks_aside(
    disks: &mut BTreeMap<DiskId, DiskRecord>,
    before: &BTreeSet<DiskId>,
    demands: &ClassNeeds,
    plans: &[ExtentPlan],
) -> BTreeSet<DiskId> {
    let mut slow: Vec<DiskId> = disks
        .iter()
        .filter(|(_, record)| record.condition.latency.found_slow)
        .map(|(id, _)| *id)
        .collect();
    let mut now_aside = BTreeSet::new();
    if slow.is_empty() {
        return now_aside;
    }
    slow.sort_by_key(|id| !before.contains(id));
    let mut writable = writable_disks(disks);
    for id in slow {
        let Some(record) = disks.get_mut(&id) else {
            continue;
        };
        // The disk takes no writes anyway, or the operator has decided.
        if record.condition.manual.is_some() || !record.condition.effective_state().takes_writes() {
            continue;
        }
        let place = (record.class, record.domain);
        let left = writable.get(&place).copied().unwrap_or(0);
        let needed = demands
            .get(&record.class)
            .map_or(1, |demand| demand.hardest.blocks_min());
        let spare = domains_with(&writable, record.class) > needed
            && domains_without(&writable, record.class) < domains_spared(demands, record.class);
        let is_needed = |plan: &ExtentPlan| needs_each_disk(*plan, &writable, place);
        if (left <= 1 && !spare) || plans.iter().any(is_needed) {
            continue;
        }
        writable.insert(place, left.saturating_sub(1));
        record.condition.latency.set_aside = true;
        now_aside.insert(id);
    }
    now_aside
}

/// Returns true if the blocks of a plan share failure domains, and with one disk less in `place` a
/// degraded extent would not survive what it must.
fn needs_each_disk(
    plan: ExtentPlan,
    writable: &BTreeMap<ClassDomain, usize>,
    place: ClassDomain,
) -> bool {
    let form = plan.form();
    let Spread::PerDomain(most @ 2..) = form.spread else {
        return false;
    };
    let of_class = writable.iter().filter(|(at, _)| at.0 == plan.class());
    let places: usize = of_class.map(|(_, count)| *count.min(&most.into())).sum();
    let needed = match form.promise_min() {
        Losses::ONE_DOMAIN => form.blocks_safe(),
        _ => form.scheme.blocks_min(),
    };
    let has_spare = writable.get(&place).is_some_and(|it| *it > most.into());
    place.0 == plan.class() && !has_spare && places <= needed
}

/// The number of writable disks in each failure domain that has disks.
fn writable_disks(disks: &BTreeMap<DiskId, DiskRecord>) -> BTreeMap<ClassDomain, usize> {
    let mut writable = BTreeMap::new();
    for record in disks.values() {
        if record.condition.is_decommissioned() {
            continue;
        }
        let count: &mut usize = writable.entry((record.class, record.domain)).or_default();
        *count += usize::from(record.condition.effective_state().takes_writes());
    }
    writable
}

fn domains_with(writable: &BTreeMap<ClassDomain, usize>, class: StorageClass) -> usize {
    writable
        .iter()
        .filter(|((of, _), count)| *of == class && **count > 0)
        .count()
}

fn domains_without(writable: &BTreeMap<ClassDomain, usize>, class: StorageClass) -> usize {
    writable
        .iter()
        .filter(|((of, _), count)| *of == class && **count == 0)
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schemes;
    use eggs_proto::redundancy::Topology;
    use eggs_proto::registry::SchemeInUse;
    use eggs_proto::{ClusterMap, NodeId, PolicySet, ProcessRole, SHARED_DOMAINS, Scheme, Time};

    fn disk(domain: u32, reported: bool) -> DiskRecord {
        DiskRecord {
            node: NodeId::new(ProcessRole::Blocks, domain),
            domain: FailureDomainId(domain),
            class: StorageClass::Hdd,
            condition: crate::DiskStanding {
                fence_reported: reported,
                ..Default::default()
            },
            capacity_bytes: 1,
            available_bytes: 1,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(0),
            seen_ms: 0,
            published_bytes: 1,
            published_capacity_bytes: 1,
        }
    }

    fn honour(disks: &mut BTreeMap<DiskId, DiskRecord>) -> BTreeSet<DiskId> {
        decide_use(disks, &schemes::needs_of(&BTreeSet::new()), &[])
    }

    fn fenced(disks: &BTreeMap<DiskId, DiskRecord>) -> Vec<u64> {
        disks
            .iter()
            .filter(|(_, record)| record.condition.fenced)
            .map(|(id, _)| id.0)
            .collect()
    }

    #[test]
    fn guard_fences_at_most_four_domains() {
        let mut disks: BTreeMap<_, _> = (0..8).map(|n| (DiskId(n), disk(n as u32, true))).collect();
        honour(&mut disks);
        assert_eq!(fenced(&disks), [0, 1, 2, 3]);
        // One disk recovers, so another one can be fenced.
        disks.get_mut(&DiskId(1)).unwrap().condition.fence_reported = false;
        let changed = honour(&mut disks);
        assert_eq!(fenced(&disks), [0, 2, 3, 4]);
        assert_eq!(
            changed.into_iter().map(|id| id.0).collect::<Vec<_>>(),
            [1, 4]
        );
    }

    #[test]
    fn guard_limit_follows_the_parity_in_use() {
        for (parity, expected) in [(0, 1), (1, 1), (2, 2), (6, 6)] {
            let mut disks: BTreeMap<_, _> =
                (0..8).map(|n| (DiskId(n), disk(n as u32, true))).collect();
            let used = |parity| SchemeInUse {
                class: StorageClass::Hdd,
                scheme: Scheme { data: 4, parity },
            };
            let demands = schemes::needs_of(&[used(parity), used(8)].into());
            decide_use(&mut disks, &demands, &[]);
            assert_eq!(fenced(&disks).len(), expected, "{parity}");
        }
    }

    #[test]
    fn slow_disks_stay_in_use_if_shared_domains_need_them() {
        for (hosts, per_host, expected) in [(1, 4, 1), (2, 4, 4), (3, 4, 1), (3, 6, 7)] {
            let record = |number: u64| {
                let mut record = disk((number / per_host) as u32, false);
                record.condition.latency.found_slow = true;
                (DiskId(number + 1), record)
            };
            let mut disks = BTreeMap::from_iter((0..hosts * per_host).map(record));
            let infos = disks
                .iter()
                .map(|(id, it)| it.to_info(*id, &Default::default()));
            let topology = Topology::from_map(&ClusterMap {
                disks: infos.collect(),
                ..ClusterMap::default()
            });
            let root = PolicySet::resolve([], SHARED_DOMAINS.since, &topology);
            let demands = schemes::needs_of(&SchemeInUse::of_plans(root.all_plans(), &topology));
            let aside = decide_use(&mut disks, &demands, &[root.plan_largest()]);
            assert_eq!(aside.len(), expected, "{hosts} hosts with {per_host} disks");
        }
    }

    #[test]
    fn dead_domains_count_against_the_limit() {
        let mut disks: BTreeMap<_, _> = (0..8)
            .map(|n| (DiskId(n), disk(n as u32, n >= 4)))
            .collect();
        for n in 0..3 {
            let record = disks.get_mut(&DiskId(n)).unwrap();
            record.condition.stale = true;
        }
        honour(&mut disks);
        assert_eq!(fenced(&disks), [4]);
    }

    #[test]
    fn one_disk_of_several_is_no_domain() {
        let mut disks: BTreeMap<_, _> = (0..20)
            .map(|n| (DiskId(n), disk(n as u32 / 2, n % 2 == 0)))
            .collect();
        honour(&mut disks);
        assert_eq!(fenced(&disks).len(), 10, "each domain keeps its other disk");
    }
}
