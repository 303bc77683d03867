//! Decides the next step that takes an extent to hard disks.

use eggs_proto::shard::ChangeCounts;
use eggs_proto::{ClusterMap, Extent, ExtentBody, FileTime, StorageClass, Time};

use super::repair::{batch_for, count_placeable, on_flash, takes_block};

/// Old files leave one part in so many of a hard disk to writers and repair.
pub(super) const HEADROOM_PARTS: u64 = 20;

/// What a walk that has left no old file on flash depends on. While none of it changes, and no
/// further file is due, the shard needs no walk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SettledShard {
    changed: FileTime,
    /// The numbers of changed age policies and of moved directories, in the whole cluster.
    inheritance: (u64, u64),
    /// The number of flash disks, because a disk may get another class.
    flash_disks: usize,
}

impl SettledShard {
    pub const fn new(changed: FileTime, cluster: ChangeCounts, flash_disks: usize) -> Self {
        Self {
            changed,
            inheritance: (cluster.age_policies, cluster.moves),
            flash_disks,
        }
    }

    /// Returns true if the shard needs a walk. `last` has the date of the next due file.
    pub fn needs_walk(&self, last: Option<(Self, Option<Time>)>, now: Time) -> bool {
        let has_policies = self.inheritance.0 > 0;
        let is_settled =
            |(known, due): (Self, Option<Time>)| known == *self && due.is_none_or(|due| now < due);
        has_policies && !last.is_some_and(is_settled)
    }
}

/// What an extent of an old file needs next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AgeingStep {
    /// No block is on flash.
    Done,
    /// Hard disks cannot take its blocks now.
    NoRoom,
    /// The shard has to give it the class HDD.
    Assign,
    /// The blocks at these positions have to move.
    Move(Vec<u8>),
}

impl AgeingStep {
    /// Decides by the extent and the map alone. The shard checks the room again.
    pub fn for_extent(map: &ClusterMap, extent: &Extent) -> Self {
        let ExtentBody::Blocks {
            class,
            layout,
            blocks,
        } = &extent.body
        else {
            return Self::Done;
        };
        if *class == StorageClass::Flash {
            let all = Vec::from_iter((0..).take(blocks.len()));
            let places = count_placeable(map, extent, &all, |disk| {
                let bytes = layout.block_bytes() + disk.capacity_bytes / HEADROOM_PARTS;
                takes_block(disk, StorageClass::Hdd, bytes)
            });
            return if places == blocks.len() {
                Self::Assign
            } else {
                Self::NoRoom
            };
        }
        let left = on_flash(map, extent);
        if left.is_empty() {
            return Self::Done;
        }
        let batch = batch_for(map, extent, &left, StorageClass::Hdd);
        if batch.is_empty() {
            Self::NoRoom
        } else {
            Self::Move(batch)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_is_walked_only_under_a_policy_and_after_a_change_or_a_due_date() {
        let shard = |changed, age_policies| {
            let counts = ChangeCounts {
                age_policies,
                ..ChangeCounts::default()
            };
            SettledShard::new(FileTime(changed), counts, 3)
        };
        let last = Some((shard(7, 1), Some(Time(100))));
        assert!(!shard(7, 0).needs_walk(None, Time(0)));
        assert!(shard(7, 1).needs_walk(None, Time(0)));
        assert!(!shard(7, 1).needs_walk(last, Time(99)));
        assert!(shard(7, 1).needs_walk(last, Time(100)));
        assert!(shard(8, 1).needs_walk(last, Time(0)));
        assert!(shard(7, 2).needs_walk(last, Time(0)));
    }
}
