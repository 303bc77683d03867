//! Which disks new extents should avoid.
//!
//! **Invariant:** a slow disk is never excluded at the cost of redundancy.

use std::sync::Arc;

use eggs_proto::redundancy::Occupancy;
use eggs_proto::{Checksum, ClusterMap, DiskId, DiskInfo, EXCLUDE_MAX, ExtentPlan};

use crate::disks::DiskClient;
use crate::disks::{AvoidedDisks, NO_BLOCK, probe_disk};

/// Returns the disks to avoid, and starts probes that are due.
pub(super) fn avoided_disks(disks: &Arc<DiskClient>) -> AvoidedDisks {
    let avoided = disks.health.avoided();
    for disk_id in &avoided.probes_due {
        probe_disk(disks, *disk_id, NO_BLOCK, Checksum(0));
    }
    avoided
}

/// Returns the disks to exclude for a new extent with blocks of this size: all failed ones, and
/// slow ones as long as each block has a place.
pub(super) fn choose_exclusions(
    map: &ClusterMap,
    plan: ExtentPlan,
    block_bytes: u64,
    avoided: &AvoidedDisks,
) -> Vec<DiskId> {
    let mut exclude = avoided.failed.clone();
    let fits = |info: &DiskInfo| info.class == plan.class() && info.has_room_for(block_bytes);
    for slow in &avoided.slow {
        if exclude.len() < EXCLUDE_MAX && map.disk(*slow).is_some_and(fits) {
            exclude.push(*slow);
            let is_usable = |info: &DiskInfo| fits(info) && !exclude.contains(&info.disk_id);
            if count_places(map, plan, is_usable) < plan.form().disks() {
                exclude.pop();
            }
        }
    }
    exclude.sort_unstable();
    exclude.dedup();
    exclude
}

/// Returns the interim plan if so many disks are away that the extent would not survive the loss of
/// a further failure domain. Full disks are no reason for it.
pub(super) fn plan_around_outage(
    map: &ClusterMap,
    plan: ExtentPlan,
    failed: &[DiskId],
) -> Option<ExtentPlan> {
    let interim = plan.to_interim()?;
    let is_up = |info: &DiskInfo| {
        info.class == plan.class() && info.state.takes_writes() && !failed.contains(&info.disk_id)
    };
    (count_places(map, plan, is_up) < plan.form().blocks_safe()).then_some(interim)
}

fn count_places(
    map: &ClusterMap,
    plan: ExtentPlan,
    is_usable: impl Fn(&DiskInfo) -> bool,
) -> usize {
    let (form, disks) = (plan.form(), map.disks.iter());
    Occupancy::empty(form.spread).count_places(disks.filter(|it| is_usable(it)), form.disks())
}

#[cfg(test)]
mod tests {
    use eggs_proto::{DiskState, FailureDomainId, NodeId, ProcessRole, Scheme, StorageClass, Time};

    use super::*;

    /// Returns a map with two disks per domain: 10 and 11 in domain 1, 20 and 21 in domain 2,
    /// and so on.
    fn map(domains: u32) -> ClusterMap {
        let make_disk = |domain: u32, disk: u32| DiskInfo {
            disk_id: DiskId(u64::from(domain * 10 + disk)),
            node: NodeId::new(ProcessRole::Blocks, domain),
            domain: FailureDomainId(domain),
            class: StorageClass::Hdd,
            state: DiskState::Active,
            capacity_bytes: 1 << 40,
            available_bytes: 1 << 40,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(0),
        };
        let disks = (1..=domains).flat_map(|domain| [make_disk(domain, 0), make_disk(domain, 1)]);
        ClusterMap {
            disks: disks.collect(),
            ..ClusterMap::default()
        }
    }

    fn excluded(map: &ClusterMap, failed: &[u64], slow: &[u64]) -> Vec<u64> {
        let ids = |ids: &[u64]| ids.iter().map(|id| DiskId(*id)).collect();
        let avoided = AvoidedDisks {
            failed: ids(failed),
            slow: ids(slow),
            probes_due: Vec::new(),
        };
        let plan = ExtentPlan {
            scheme: Scheme { data: 1, parity: 2 },
            placement: StorageClass::Hdd.into(),
            interim: None,
            stripe_bytes: 1 << 20,
        };
        let excluded = choose_exclusions(map, plan, 1 << 20, &avoided);
        excluded.into_iter().map(|disk_id| disk_id.0).collect()
    }

    #[test]
    fn slow_disks_are_excluded_while_enough_domains_remain() {
        let four = map(4);
        assert_eq!(excluded(&four, &[], &[]), [0; 0]);
        assert_eq!(excluded(&four, &[], &[20, 21]), [20, 21]);
        // One disk of the second domain must stay in use.
        assert_eq!(excluded(&four, &[], &[10, 11, 20, 21]), [10, 11, 20]);
        assert_eq!(excluded(&map(3), &[], &[10, 11, 20, 21]), [10, 20]);
    }

    #[test]
    fn failed_disks_are_always_excluded() {
        assert_eq!(excluded(&map(3), &[10, 11, 20, 21], &[]), [10, 11, 20, 21]);
        assert_eq!(excluded(&map(4), &[10, 11], &[20, 21]), [10, 11, 20]);
        assert_eq!(excluded(&map(4), &[10], &[11, 20, 21]), [10, 11, 20]);
    }

    #[test]
    fn domains_that_are_full_closed_or_of_another_class_do_not_count() {
        let slow = [10, 11];
        for spoil in [
            (|info| info.available_bytes = 1 << 20) as fn(&mut DiskInfo),
            |info| info.state = DiskState::NoWrite,
            |info| info.class = StorageClass::Flash,
        ] {
            let mut map = map(4);
            assert_eq!(excluded(&map, &[], &slow), [10, 11]);
            let of_two = map.disks.iter_mut().filter(|info| info.domain.0 == 2);
            of_two.for_each(spoil);
            assert_eq!(excluded(&map, &[], &slow), [10]);
        }
    }

    #[test]
    fn the_list_is_bounded() {
        let many = map(1000);
        let slow: Vec<u64> = many.disks.iter().map(|info| info.disk_id.0).collect();
        assert_eq!(excluded(&many, &[], &slow).len(), EXCLUDE_MAX);
    }
}
