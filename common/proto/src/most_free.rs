//! The largest free space of any disk. Placement needs it for every block, so it is computed once
//! per cluster map.

use crate::{ClusterMap, StorageClass};

/// Free bytes of the emptiest writable disk, by class. 0 without one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MostFree {
    hdd: u64,
    flash: u64,
}

impl MostFree {
    pub fn from_map(map: &ClusterMap) -> Self {
        let mut most = Self::default();
        for info in map.disks.iter().filter(|info| info.state.takes_writes()) {
            let of_class = match info.class {
                StorageClass::Hdd => &mut most.hdd,
                StorageClass::Flash => &mut most.flash,
            };
            *of_class = info.available_bytes.max(*of_class);
        }
        most
    }

    pub const fn of_class(self, class: StorageClass) -> u64 {
        match class {
            StorageClass::Hdd => self.hdd,
            StorageClass::Flash => self.flash,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DiskId, DiskInfo, DiskState, FailureDomainId, NodeId, ProcessRole, Time};

    #[test]
    fn only_disks_that_take_writes_count_and_each_class_for_itself() {
        let disk = |id, class, state, available_bytes| DiskInfo {
            disk_id: DiskId(id),
            node: NodeId::new(ProcessRole::Blocks, 0),
            domain: FailureDomainId(0),
            class,
            state,
            capacity_bytes: 1000,
            available_bytes,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(0),
        };
        let (hdd, flash) = (StorageClass::Hdd, StorageClass::Flash);
        let map = ClusterMap {
            disks: vec![
                disk(1, hdd, DiskState::Active, 5),
                disk(2, hdd, DiskState::Active, 7),
                disk(3, hdd, DiskState::NoWrite, 9),
                disk(4, flash, DiskState::Active, 3),
            ],
            ..ClusterMap::default()
        };
        let most = MostFree::from_map(&map);
        assert_eq!((most.of_class(hdd), most.of_class(flash)), (7, 3));
        assert_eq!(
            MostFree::from_map(&ClusterMap::default()),
            MostFree::default()
        );
    }
}
