//! Checks that the repairer restores every lost block that can be rebuilt and fits on a disk.

use std::collections::BTreeSet;

use eggs_proto::shard::{ExtentPage, InodePage, ListExtents, ShardQuery, ShardReply, VisitFiles};
use eggs_proto::{
    ClusterMap, DiskInfo, DiskState, Extent, ExtentBlock, ExtentBody, GroupId, InodeId, ShardId,
};
use eggs_registry_state::ClusterView;

use crate::world::World;

/// The repairer abandons silent disks only if at most one disk in so many is silent.
const SILENT_SHARE_MAX: usize = 3;

impl World {
    /// Checks that no published file lacks a block that could be restored.
    pub(super) fn check_repaired(&mut self) {
        let view = ClusterView::read(&self.group(GroupId::REGISTRY).state);
        let map = match view {
            Ok(view) => view.map,
            Err(fault) => return self.violate(|| format!("the registry is damaged: {fault}")),
        };
        for (file, extent) in self.published_extents() {
            if self.is_readable(&extent) && can_be_repaired(&map, &extent) {
                let offset = extent.offset;
                self.violate(|| format!("{file} at {offset} lacks blocks for ever: {extent:?}"));
            }
        }
    }

    fn published_extents(&mut self) -> Vec<(InodeId, Extent)> {
        let shards: Vec<ShardId> = self.shards().map(|(shard, _)| shard).collect();
        let mut found = Vec::new();
        for shard in shards {
            let (after, limit) = (None, eggs_proto::LIST_ENTRIES_MAX);
            let query = ShardQuery::VisitFiles(VisitFiles { after, limit });
            let Ok(ShardReply::Inodes(InodePage { inodes, .. })) = self.look(shard, &query) else {
                continue;
            };
            for file in inodes {
                let query = ShardQuery::from(ListExtents::current(file, 0, 1000));
                if self.oracle.deadlines.contains_key(&file) {
                    continue; // transient
                }
                if let Ok(ShardReply::Extents(ExtentPage { extents, .. })) =
                    self.look(shard, &query)
                {
                    found.extend(extents.into_iter().map(|extent| (file, extent)));
                }
            }
        }
        found
    }
}

/// Returns true if blocks are lost and a disk could take one of them.
fn can_be_repaired(map: &ClusterMap, extent: &Extent) -> bool {
    let ExtentBody::Blocks {
        class,
        layout,
        blocks,
    } = &extent.body
    else {
        return false;
    };
    let all = map.disks.iter();
    let silent = all.clone().filter(|of| of.state == DiskState::Stale);
    let used = all
        .clone()
        .filter(|of| of.state != DiskState::Decommissioned);
    let gives_up = silent.count() * SILENT_SHARE_MAX <= used.count();
    let is_lost = |block: &&ExtentBlock| {
        let info = map.disk(block.location());
        info.is_none_or(|info| match info.state {
            DiskState::Decommissioned => true,
            DiskState::Stale => gives_up,
            DiskState::Active | DiskState::NoRead | DiskState::NoWrite => false,
        })
    };
    let (lost, kept): (Vec<&ExtentBlock>, Vec<&ExtentBlock>) = blocks.iter().partition(is_lost);
    let taken: BTreeSet<_> = kept
        .iter()
        .filter_map(|block| Some(map.disk(block.disk_id)?.domain))
        .collect();
    let takes = |info: &DiskInfo| {
        info.class == *class
            && info.state.takes_writes()
            && info.available_bytes >= layout.block_bytes()
            && !taken.contains(&info.domain)
    };
    !lost.is_empty() && map.disks.iter().any(takes)
}
