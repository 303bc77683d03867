//! Decides the next step that takes an extent to hard disks.

use eggs_proto::{ClusterMap, Extent, ExtentBody, StorageClass};

use super::repair::{batch_for, count_placeable, on_flash, takes_block};

/// Old files leave one part in so many of a hard disk to writers and repair.
pub(super) const HEADROOM_PARTS: u64 = 20;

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
