//! Cluster maps for the tests of this module.

use crate::{
    ClusterMap, DiskId, DiskInfo, DiskState, FailureDomainId, NodeId, ProcessRole, StorageClass,
    Time,
};

pub(super) const TERABYTE: u64 = 1 << 40;

/// Hosts with empty hard disks of so many terabytes. Disks are numbered from 1, host by host.
pub(super) fn map_of(hosts: &[&[u64]]) -> ClusterMap {
    let all = (0u32..).zip(hosts);
    let all = all.flat_map(|(host, disks)| disks.iter().map(move |size| (host, size * TERABYTE)));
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

/// Equal hosts with disks of one terabyte.
pub(super) fn equal_hosts(hosts: usize, disks: usize) -> ClusterMap {
    map_of(&vec![&vec![1; disks][..]; hosts])
}
