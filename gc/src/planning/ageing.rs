//! Decides the next step that takes an extent to hard disks.

use eggs_proto::{ClusterMap, Extent, ExtentBlock, ExtentBody, StorageClass};

use super::healing::{free_domains, next_batch};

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
    pub fn of(map: &ClusterMap, extent: &Extent) -> Self {
        let ExtentBody::Blocks {
            class,
            layout,
            blocks,
        } = &extent.body
        else {
            return Self::Done;
        };
        if *class == StorageClass::Flash {
            let domains = free_domains(map, StorageClass::Hdd, layout).take(blocks.len());
            return if domains.count() == blocks.len() {
                Self::Assign
            } else {
                Self::NoRoom
            };
        }
        let is_on_flash = |block: &ExtentBlock| {
            map.service(block.whereabouts())
                .is_some_and(|info| info.class == StorageClass::Flash)
        };
        let numbered = (0u8..).zip(blocks);
        let left: Vec<u8> = numbered
            .filter_map(|(index, block)| is_on_flash(block).then_some(index))
            .collect();
        if left.is_empty() {
            return Self::Done;
        }
        let batch = next_batch(map, extent, &left);
        if batch.is_empty() {
            Self::NoRoom
        } else {
            Self::Move(batch)
        }
    }
}
