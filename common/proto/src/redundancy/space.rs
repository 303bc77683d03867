//! Forecasts how much can still be written with full redundancy.
//!
//! Think of all future extents as one, whose blocks have `x` bytes. A disk can take `x` bytes of
//! it, and a failure domain `x` for each block that it may hold. The *fill level* is the largest
//! `x` at which all blocks have a place. The content is `D` times that.

use serde::{Deserialize, Serialize};

use super::topology::DiskSpace;
use super::{ClassDisks, ExtentForm, Topology};
use crate::{FailureDomainId, StorageClass};

/// Room for repair is kept only if it takes at most one part in so many of the space. On very few
/// disks, replacing a lost one costs less.
const RESERVE_PARTS_MIN: u128 = 3;
/// Up to so many failure domains, the reserve considers the largest disk of each.
const DOMAINS_TRIED_MAX: usize = 32;
/// A failure domain limits the space if more than one part in so many of the class is out of reach.
const STRANDED_PARTS: u128 = 20;

/// The fill level in the unit of `domains`, which has the space of each disk of each failure
/// domain. An extent needs `blocks` disks, at most `room(i)` of them in domain `i`.
pub fn fill_level(domains: &[Vec<u64>], room: impl Fn(usize) -> usize, blocks: usize) -> u64 {
    let fits = |level: u64| {
        let of_domain = |(at, disks): (usize, &Vec<u64>)| {
            let usable: u128 = disks.iter().map(|it| u128::from(level.min(*it))).sum();
            usable.min(u128::from(level) * room(at) as u128)
        };
        domains.iter().enumerate().map(of_domain).sum::<u128>()
            >= u128::from(level) * blocks as u128
    };
    let all: u128 = domains.iter().flatten().copied().map(u128::from).sum();
    let mut high = u64::try_from(all / blocks.max(1) as u128).unwrap_or(u64::MAX);
    let mut low = if fits(high) { high } else { 0 };
    while low < high {
        let middle = high - (high - low) / 2;
        match fits(middle) {
            true => low = middle,
            false => high = middle - 1,
        }
    }
    low
}

/// The space of one storage class, for extents of one form.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClassSpace {
    /// The fill level of the free space, in bytes.
    free: u64,
    /// The fill level if the disks had no blocks.
    empty: u64,
    /// The part of `empty` that the repair of one disk needs.
    reserve: u64,
    /// The failure domain that fills up first, if others keep much space then.
    pub limit: Option<FailureDomainId>,
}

impl ClassDisks {
    /// The space for a form. If the class has too few disks for it, this is the space for extents
    /// on as many disks as possible. Silent disks count, because writes go on without them.
    pub fn space_for(&self, form: ExtentForm) -> ClassSpace {
        self.space.get_or_compute(&form, || self.measure(form))
    }

    /// Returns true if a writer may add blocks of this size. The reserve is measured by `largest`,
    /// the form of the largest extents of the writer's policy.
    pub fn has_room(&self, form: ExtentForm, largest: ExtentForm, block_bytes: u64) -> bool {
        let (own, largest) = (self.space_for(form), self.space_for(largest));
        let reserve = u128::from(own.empty) * u128::from(largest.reserve);
        let reserve = reserve / u128::from(largest.empty.max(1));
        u128::from(own.free) >= reserve + u128::from(block_bytes)
    }

    fn measure(&self, form: ExtentForm) -> ClassSpace {
        let per_domain = usize::from(form.spread.disks_per_domain());
        let collect = |bytes: fn(&DiskSpace) -> Option<u64>| {
            let domains = self.domains.iter();
            Vec::from_iter(domains.map(|(_, it)| Vec::from_iter(it.iter().filter_map(bytes))))
        };
        // The space that other programs use on a disk is not part of its size.
        let sizes = collect(|disk| Some(disk.free_bytes?.saturating_add(disk.used_bytes)));
        let frees = collect(|disk| disk.free_bytes);
        let places = frees.iter().map(|disks| disks.len().min(per_domain));
        let blocks = form.disks().min(places.sum());
        let free = fill_level(&frees, |_| per_domain, blocks);
        let empty = fill_level(&sizes, |_| per_domain, blocks);
        let sum = |disks: &Vec<u64>| disks.iter().copied().map(u128::from).sum::<u128>();
        let stranded = frees.iter().map(sum).sum::<u128>() - u128::from(free) * blocks as u128;
        let is_limited = stranded * STRANDED_PARTS > sizes.iter().map(sum).sum();
        let counted = self
            .domains
            .iter()
            .zip(&frees)
            .filter(|it| !it.1.is_empty());
        let fullest = counted.min_by_key(|(_, disks)| sum(disks));
        ClassSpace {
            free,
            empty,
            reserve: repair_reserve(sizes, empty, per_domain, blocks),
            limit: fullest.filter(|_| is_limited).map(|(domain, _)| domain.0),
        }
    }
}

/// By how much the fill level `empty` sinks when one disk is lost.
fn repair_reserve(mut sizes: Vec<Vec<u64>>, empty: u64, per_domain: usize, blocks: usize) -> u64 {
    sizes.iter_mut().for_each(|disks| disks.sort_unstable());
    sizes.sort_by_key(|disks| std::cmp::Reverse(disks.last().copied()));
    let tried = if sizes.len() > DOMAINS_TRIED_MAX {
        1
    } else {
        sizes.len()
    };
    let needs = (0..tried).filter_map(|at| {
        let largest = sizes[at].pop()?;
        let left = fill_level(&sizes, |_| per_domain, blocks);
        sizes[at].push(largest);
        Some(empty - left)
    });
    let is_affordable = |need: &u64| u128::from(*need) * RESERVE_PARTS_MIN <= empty.into();
    needs.filter(is_affordable).max().unwrap_or(0)
}

/// The space of a cluster in bytes of content, for the large files of one policy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsableSpace {
    /// What can still be written with full redundancy.
    pub writable_bytes: u64,
    /// The content that the stored blocks would hold in the same form.
    pub stored_bytes: u64,
    /// What writers leave free, so that the largest disk can be repaired.
    pub reserved_bytes: u64,
    /// The failure domain that limits `writable_bytes` although others have space.
    pub limit: Option<FailureDomainId>,
}

impl Topology {
    /// The space for extents of one form. Placement takes the other class when the requested one is
    /// full, so that counts, too, if it can hold the form.
    pub fn usable_space(&self, class: StorageClass, form: ExtentForm) -> UsableSpace {
        let mut all = UsableSpace::default();
        let content = |level: u64| level.saturating_mul(form.scheme.data.into());
        for (is_requested, disks) in [(true, class), (false, class.other())] {
            let disks = self.of_class(disks);
            let used = disks.domains.iter().flat_map(|(_, disks)| disks);
            let used = used.fold(0u64, |sum, disk| sum.saturating_add(disk.used_bytes));
            all.stored_bytes += content(used / form.scheme.blocks() as u64);
            let places = disks.places(form.spread.disks_per_domain());
            if disks.can_hold(form) || (is_requested && places >= form.scheme.blocks_min()) {
                let space = disks.space_for(form);
                let writable = content(space.free.saturating_sub(space.reserve));
                all.writable_bytes = all.writable_bytes.saturating_add(writable);
                all.reserved_bytes += content(space.reserve.min(space.free));
                all.limit = all.limit.or(space.limit);
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::super::Spread;
    use super::super::testing::{TERABYTE, equal_hosts, map_of};
    use super::*;
    use crate::{ClusterMap, DiskState, Scheme};

    /// Writable and reserved tenths of a terabyte, and the limiting host.
    fn forecast(map: &ClusterMap, [data, parity, per_domain]: [u8; 3]) -> (u64, u64, Option<u32>) {
        let form = ExtentForm {
            scheme: Scheme { data, parity },
            spread: Spread::PerDomain(per_domain),
        };
        let space = Topology::from_map(map).usable_space(StorageClass::Hdd, form);
        let tenths = |bytes: u64| (bytes * 10 + TERABYTE / 2) / TERABYTE;
        let limit = space.limit.map(|domain| domain.0);
        (
            tenths(space.writable_bytes),
            tenths(space.reserved_bytes),
            limit,
        )
    }

    #[test]
    fn the_smallest_of_three_hosts_limits_three_copies() {
        let mut map = map_of(&[&[20], &[20], &[2]]);
        assert_eq!(forecast(&map, [1, 2, 1]), (20, 0, Some(2)));
        map.disks[0].state = DiskState::Stale;
        assert_eq!(forecast(&map, [1, 2, 1]), (20, 0, Some(2)));
        (map.disks[2].available_bytes, map.disks[2].used_bytes) = (0, 2 * TERABYTE);
        assert_eq!(forecast(&map, [1, 2, 1]), (0, 0, Some(2)));
    }

    #[test]
    fn room_for_repair_is_kept_where_other_disks_can_take_the_blocks() {
        assert_eq!(forecast(&equal_hosts(3, 4), [7, 5, 4]), (70, 0, None));
        assert_eq!(forecast(&equal_hosts(3, 5), [7, 5, 4]), (70, 17, None));
        assert_eq!(forecast(&equal_hosts(15, 1), [10, 4, 1]), (100, 7, None));
        // It would take half of the space.
        assert_eq!(forecast(&equal_hosts(3, 2), [1, 2, 1]), (20, 0, None));
    }

    #[test]
    fn a_scheme_that_cannot_be_written_has_no_space() {
        assert_eq!(forecast(&equal_hosts(6, 4), [10, 4, 1]), (0, 0, None));
    }
}
