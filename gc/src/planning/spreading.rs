//! Decides which block has to move after a disk has changed its failure domain.

use eggs_proto::{BlockServiceId, ClusterMap, Extent};

use super::blocks_of;

/// The position of an extent's block on `moved`, if another block shares its failure domain.
pub fn crowded_block(map: &ClusterMap, extent: &Extent, moved: BlockServiceId) -> Option<u8> {
    let domain = map.service(moved)?.domain;
    let services = blocks_of(extent).iter().map(|block| block.location());
    let is_neighbour = |service| {
        service != moved
            && map
                .service(service)
                .is_some_and(|info| info.domain == domain)
    };
    let index = services.clone().position(|service| service == moved)?;
    let index = u8::try_from(index).ok();
    index.filter(|_| services.clone().any(is_neighbour))
}
