//! Pages of a cluster map that does not fit into one frame, and single entries (ADR 88).

use serde::{Deserialize, Serialize};

use crate::registry::TypedRequest;
use crate::{BODY_BYTES_MAX, ClusterMap, DiskId, MapChanges, NodeId, QUOTAS_MAX};

/// Most processes in a page. The kernel client refuses a full page (`kmod/codec/messages.h`).
pub const PAGE_NODES_MAX: usize = 20_000;
/// Most disks in a page. The kernel client refuses a full page.
pub const PAGE_DISKS_MAX: usize = 100_000;
/// Most processes, and most disks, that a request may name.
pub const NAMED_ENTRIES_MAX: usize = 4096;

// In postcard, a disk takes less than 90 bytes, a process 100 and a quota 40.
const _: () = assert!(
    PAGE_DISKS_MAX * 90 + PAGE_NODES_MAX * 100 + QUOTAS_MAX * 40 < BODY_BYTES_MAX as usize,
    "a page has to fit into one frame"
);

/// Which entries of the map a peer wants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MapPart {
    /// The page after the last entries that the peer has.
    After {
        node: Option<NodeId>,
        disk_id: Option<DiskId>,
    },
    /// These entries, with their current silence. Each list has at most [`NAMED_ENTRIES_MAX`].
    Named {
        nodes: Vec<NodeId>,
        disks: Vec<DiskId>,
    },
}

impl TypedRequest for MapPart {
    type Reply = MapChanges;
}

impl ClusterMap {
    /// The map without the processes and disks that exceed a page.
    pub fn first_page(&self) -> Self {
        let page = self.page_after(None, None);
        Self {
            nodes: page.nodes,
            disks: page.disks,
            groups: self.groups.clone(),
            quotas: self.quotas.clone(),
            ..*self
        }
    }

    /// The processes and disks that follow these, as many as fit into a page.
    pub fn page_after(&self, node: Option<NodeId>, disk_id: Option<DiskId>) -> MapChanges {
        let nodes = &self.nodes[self.nodes.partition_point(|it| Some(it.node) <= node)..];
        let known = (self.disks).partition_point(|it| Some(it.disk_id) <= disk_id);
        let disks = self.disks[known..].iter().take(PAGE_DISKS_MAX);
        MapChanges {
            epoch: self.epoch,
            time: self.time,
            nodes: nodes.iter().take(PAGE_NODES_MAX).cloned().collect(),
            disks: disks.cloned().collect(),
            level: self.level,
            ..MapChanges::default()
        }
    }

    /// The request for the next page, if the last one was full. It had so many processes and disks.
    pub fn next_page(&self, nodes: usize, disks: usize) -> Option<MapPart> {
        (nodes >= PAGE_NODES_MAX || disks >= PAGE_DISKS_MAX).then(|| MapPart::After {
            node: self.nodes.last().map(|info| info.node),
            disk_id: self.disks.last().map(|info| info.disk_id),
        })
    }

    /// Adds entries of the same or a later epoch. The map keeps its own epoch, so the next refresh
    /// brings all that has changed in between.
    pub fn add_part(&mut self, part: MapChanges) {
        self.apply_changes(MapChanges {
            epoch: self.epoch,
            fill_epoch: None,
            level: self.level,
            ..part
        });
    }
}
