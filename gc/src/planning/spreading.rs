//! Decides which block has to move after a disk has changed its failure domain.

use eggs_proto::{ClusterMap, DiskId, Extent};

use super::blocks_of;

/// The position of an extent's block on `moved`, if another block shares its failure domain.
pub fn crowded_block(map: &ClusterMap, extent: &Extent, moved: DiskId) -> Option<u8> {
    let domain = map.disk(moved)?.domain;
    let disks = blocks_of(extent).iter().map(|block| block.location());
    let is_neighbour =
        |disk_id| disk_id != moved && map.disk(disk_id).is_some_and(|info| info.domain == domain);
    let index = disks.clone().position(|disk_id| disk_id == moved)?;
    let index = u8::try_from(index).ok();
    index.filter(|_| disks.clone().any(is_neighbour))
}
