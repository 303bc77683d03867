//! Decides which disks give blocks away, so that all disks of a class are about equally full.
//!
//! New blocks prefer empty disks anyway. Balancing matters after new disks join a full cluster: a
//! write needs room in many failure domains, and the new ones alone may be too few.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::{ClusterMap, DiskId, DiskInfo, DiskState, Extent, StorageClass};

use super::repair::{count_placeable, positions_on};

/// A disk gives blocks away if it is fuller than the average by this fraction of its size.
const TOLERANCE: f64 = 0.05;

/// The moves for one storage class.
#[derive(Debug, Default)]
pub struct BalancePlan {
    /// Disks that are too full, with their bytes above the average.
    pub excess: BTreeMap<DiskId, u64>,
    /// Disks that take no blocks because they are fuller than the average. The fullest comes first.
    pub avoid: Vec<DiskId>,
    /// All other disks.
    receiving: BTreeSet<DiskId>,
}

impl BalancePlan {
    /// Compares the active disks of a class. Space that other programs use does not count.
    pub fn for_class(map: &ClusterMap, class: StorageClass) -> Self {
        let is_active = |disk: &&DiskInfo| disk.class == class && disk.state == DiskState::Active;
        let mut disks: Vec<_> = map.disks.iter().filter(is_active).collect();
        let size = |disk: &DiskInfo| disk.used_bytes as f64 + disk.available_bytes as f64;
        let used: f64 = disks.iter().map(|disk| disk.used_bytes as f64).sum();
        let average = used / disks.iter().map(|disk| size(disk)).sum::<f64>().max(1.0);
        let excess = |disk: &DiskInfo| disk.used_bytes as f64 - average * size(disk);
        disks.sort_by_key(|disk| Reverse(excess(disk) as i64));
        let mut plan = Self::default();
        for disk in disks {
            if excess(disk) < 0.0 {
                plan.receiving.insert(disk.disk_id);
            } else {
                plan.avoid.push(disk.disk_id);
            }
            if excess(disk) > TOLERANCE * size(disk) {
                plan.excess.insert(disk.disk_id, excess(disk) as u64);
            }
        }
        plan
    }

    /// The positions of an extent's blocks on `source`, if an emptier disk may take them.
    pub fn movable_blocks(&self, map: &ClusterMap, extent: &Extent, source: DiskId) -> Vec<u8> {
        let indexes = positions_on(extent, source);
        let receives = |info: &DiskInfo| self.receiving.contains(&info.disk_id);
        match !indexes.is_empty() && count_placeable(map, extent, &indexes, receives) > 0 {
            true => indexes,
            false => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{
        BlockId, BlockState, Checksum, ExtentBlock, ExtentBody, ExtentLayout, FailureDomainId,
        NodeId, ProcessRole, Scheme, Time,
    };

    use super::*;

    /// Disk `n` is in failure domain `n`, from 1 on. Each has its used bytes and its size.
    fn map(disks: &[(u64, u64)]) -> ClusterMap {
        let disk = |(number, &(used_bytes, size)): (u32, &(u64, u64))| DiskInfo {
            disk_id: DiskId(number.into()),
            node: NodeId::new(ProcessRole::Blocks, number),
            domain: FailureDomainId(number),
            class: StorageClass::Hdd,
            state: DiskState::Active,
            capacity_bytes: size,
            available_bytes: size - used_bytes,
            used_bytes,
            blocks: 1,
            last_seen: Time(0),
        };
        ClusterMap {
            disks: (1..).zip(disks).map(disk).collect(),
            ..ClusterMap::default()
        }
    }

    #[test]
    fn only_disks_well_above_the_average_give_blocks_away() {
        let map = map(&[(520, 1000), (900, 1000), (580, 2000)]);
        let plan = BalancePlan::for_class(&map, StorageClass::Hdd);
        assert_eq!(plan.excess, [(DiskId(2), 400)].into());
        assert_eq!(plan.avoid, [2, 1].map(DiskId));
        assert!(
            BalancePlan::for_class(&map, StorageClass::Flash)
                .excess
                .is_empty()
        );

        let block = |disk_id| ExtentBlock {
            block: BlockId(disk_id),
            disk_id: DiskId(disk_id),
            checksum: Checksum(0),
            state: BlockState::Stored,
        };
        let movable = |on: [u64; 2]| {
            let body = ExtentBody::Blocks {
                class: StorageClass::Hdd,
                layout: ExtentLayout::for_size(1, Scheme { data: 1, parity: 1 }, 1),
                blocks: on.map(block).into(),
            };
            let extent = Extent::whole(0, 1, body);
            plan.movable_blocks(&map, &extent, DiskId(2)).pop()
        };
        assert_eq!(movable([1, 2]), Some(1));
        assert_eq!(movable([2, 3]), None, "the only emptier domain has a block");
        assert_eq!(movable([1, 3]), None);
    }
}
