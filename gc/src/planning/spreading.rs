//! Decides which blocks have to move after a disk has changed its failure domain.

use eggs_proto::redundancy::{Occupancy, Spread};
use eggs_proto::{ClusterMap, DiskId, Extent, ExtentBody};

use super::repair::positions_on;

/// The positions of an extent's blocks on `moved`, if its failure domain has too many now.
pub fn crowded_blocks(map: &ClusterMap, extent: &Extent, moved: DiskId) -> Vec<u8> {
    let (ExtentBody::Blocks { layout, blocks, .. }, Some(own)) = (&extent.body, map.disk(moved))
    else {
        return Vec::new();
    };
    let mut occupancy = Occupancy::empty(Spread::of_blocks(map, layout.scheme, blocks, &[moved]));
    let others = blocks.iter().filter(|block| block.location() != moved);
    (others.filter_map(|block| map.disk(block.location()))).for_each(|info| occupancy.add(info));
    match occupancy.admits(own) {
        true => Vec::new(),
        false => positions_on(extent, moved),
    }
}
