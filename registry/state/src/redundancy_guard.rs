//! Limits how many disks the registry takes out of use, so that files stay readable and writable.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::{DiskId, FailureDomainId, StorageClass};

use crate::record::DiskRecord;
use crate::schemes::{ClassNeeds, domains_spared};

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
/// scheme. A slow write is better than none.
pub(crate) fn limit_disks_out_of_use(
    disks: &mut BTreeMap<DiskId, DiskRecord>,
    demands: &ClassNeeds,
) -> BTreeSet<DiskId> {
    let mut set_aside = BTreeSet::new();
    for (id, record) in disks.iter_mut() {
        if std::mem::take(&mut record.condition.latency.set_aside) {
            set_aside.insert(*id);
        }
    }
    let mut changed = fence_failing_disks(disks, demands);
    let now_aside = set_slow_disks_aside(disks, &set_aside, demands);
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
        if left <= 1 && !spare {
            continue;
        }
        writable.insert(place, left.saturating_sub(1));
        record.condition.latency.set_aside = true;
        now_aside.insert(id);
    }
    now_aside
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
    use eggs_proto::registry::SchemeInUse;
    use eggs_proto::{NodeId, ProcessRole, Scheme, Time};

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
        limit_disks_out_of_use(disks, &schemes::needs_of(&BTreeSet::new()))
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
            limit_disks_out_of_use(&mut disks, &demands);
            assert_eq!(fenced(&disks).len(), expected, "{parity}");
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
