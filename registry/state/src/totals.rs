//! Sums over the disks of the cluster map.

use std::collections::BTreeMap;

use eggs_proto::{ClusterMap, DiskState, FailureDomainId, PAGE_BYTES, StorageClass};

/// Sums over the disks of one class.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct ClassTotals {
    /// Capacity of the disks in bytes, without decommissioned ones.
    pub capacity_bytes: u64,
    /// Capacity of the disks that take writes, in bytes.
    pub writable_capacity_bytes: u64,
    /// Bytes that can still be written.
    pub available_bytes: u64,
    /// Bytes of blocks.
    pub used_bytes: u64,
    pub blocks: u64,
    /// Number of disks, without decommissioned ones.
    pub disks: usize,
    /// Failure domains with a disk that takes writes.
    pub domains_writable: usize,
    /// Failure domains with a disk that takes writes and has room for the smallest block.
    pub domains_with_space: usize,
}

/// Sums over all disks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterTotals {
    /// By class; only classes that have a disk.
    pub classes: BTreeMap<StorageClass, ClassTotals>,
    /// Number of disks by state.
    pub states: BTreeMap<DiskState, usize>,
}

impl ClusterTotals {
    /// Sums up a cluster map.
    pub fn from_map(map: &ClusterMap) -> Self {
        let mut totals = Self::default();
        // (class, domain) → whether a disk there has space
        let mut writable: BTreeMap<(StorageClass, FailureDomainId), bool> = BTreeMap::new();
        for info in &map.disks {
            *totals.states.entry(info.state).or_default() += 1;
            if info.state == DiskState::Decommissioned {
                continue;
            }
            let class = totals.classes.entry(info.class).or_default();
            class.disks += 1;
            class.capacity_bytes = class.capacity_bytes.saturating_add(info.capacity_bytes);
            class.used_bytes = class.used_bytes.saturating_add(info.used_bytes);
            class.blocks = class.blocks.saturating_add(info.blocks);
            // A disk of 0 bytes has not reported yet.
            if info.state.takes_writes() && info.capacity_bytes > 0 {
                class.writable_capacity_bytes = class
                    .writable_capacity_bytes
                    .saturating_add(info.capacity_bytes);
                class.available_bytes = class.available_bytes.saturating_add(info.available_bytes);
                *writable.entry((info.class, info.domain)).or_default() |=
                    info.has_room_for(PAGE_BYTES as u64);
            }
        }
        for ((class, _), has_space) in writable {
            let class = totals.classes.entry(class).or_default();
            class.domains_writable += 1;
            class.domains_with_space += usize::from(has_space);
        }
        totals
    }

    pub fn capacity_bytes(&self) -> u64 {
        self.sum_classes(|class| class.capacity_bytes)
    }

    /// Bytes that can still be written.
    pub fn available_bytes(&self) -> u64 {
        self.sum_classes(|class| class.available_bytes)
    }

    pub fn used_bytes(&self) -> u64 {
        self.sum_classes(|class| class.used_bytes)
    }

    pub fn blocks(&self) -> u64 {
        self.sum_classes(|class| class.blocks)
    }

    fn sum_classes(&self, of: impl Fn(&ClassTotals) -> u64) -> u64 {
        self.classes.values().map(of).fold(0, u64::saturating_add)
    }
}
