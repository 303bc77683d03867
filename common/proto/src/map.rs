//! The cluster map: all processes, disks and groups, with their state.

use serde::{Deserialize, Serialize};

use crate::{DiskId, Epoch, FailureDomainId, FeatureLevel, NodeId, Quota, StorageClass, Time};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    pub node: NodeId,
    /// Listen address, `host:port`.
    pub address: String,
    /// When the registry last heard from it.
    pub last_seen: Time,
    /// Last registration, which happens at each start.
    pub started: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskState {
    /// Available for reads and writes.
    Active,
    /// Must not be read.
    NoRead,
    /// Accepts no new blocks.
    NoWrite,
    /// Silent for a while. Clients avoid it, and do not wait for it.
    Stale,
    /// Removed for good. Its blocks must be rebuilt.
    Decommissioned,
}

impl DiskState {
    /// Whether it accepts new blocks.
    pub const fn takes_writes(self) -> bool {
        match self {
            Self::Active | Self::NoRead => true,
            Self::NoWrite | Self::Stale | Self::Decommissioned => false,
        }
    }

    /// Whether clients should read from it first.
    pub const fn takes_reads(self) -> bool {
        match self {
            Self::Active | Self::NoWrite => true,
            Self::NoRead | Self::Stale | Self::Decommissioned => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskInfo {
    pub disk_id: DiskId,
    pub node: NodeId,
    pub domain: FailureDomainId,
    pub class: StorageClass,
    pub state: DiskState,
    /// Capacity in bytes.
    pub capacity_bytes: u64,
    /// Free space in bytes, without the reserve.
    pub available_bytes: u64,
    /// Size of all blocks in bytes.
    pub used_bytes: u64,
    pub blocks: u64,
    /// When the registry last heard of it.
    pub last_seen: Time,
}

impl DiskInfo {
    /// Returns true if a shard may place a block of this size on the disk.
    pub const fn has_room_for(&self, block_bytes: u64) -> bool {
        let space = block_bytes.saturating_add(crate::PLACEMENT_SLACK_BYTES);
        self.state.takes_writes() && self.available_bytes >= space
    }
}

/// Replicas of one Raft group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupInfo {
    pub replicas: Vec<NodeId>,
    /// The last known leader. It may have changed.
    pub leader: Option<NodeId>,
}

/// The whole map. Clients cache it, and keep it current with [`MapChanges`](crate::MapChanges).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMap {
    /// Version of everything but the fill levels of disks.
    pub epoch: Epoch,
    /// The date of the cluster when the map was taken.
    pub time: Time,
    /// Server processes, in order of their ids.
    pub nodes: Vec<NodeInfo>,
    /// Disks, in order of their ids.
    pub disks: Vec<DiskInfo>,
    /// The 256 shards in order, then the CDC and the registry, as [`crate::GroupId`] numbers them;
    /// a group has no replicas until one has registered.
    pub groups: Vec<GroupInfo>,
    /// All quotas, in order of their directories.
    pub quotas: Vec<Quota>,
    /// Which formats and messages the processes may use.
    pub level: FeatureLevel,
    /// Version of the fill levels. It grows when a disk has filled or emptied by a percent.
    pub fill_epoch: Epoch,
}

impl ClusterMap {
    /// The processes, without retired block servers: those that are silent and have only
    /// decommissioned disks.
    pub fn current_nodes(&self) -> impl Iterator<Item = &NodeInfo> + Clone {
        const SILENT_MS: u64 = 8000;
        let mut is_drained = std::collections::BTreeMap::new();
        for disk in &self.disks {
            *is_drained.entry(disk.node).or_insert(true) &= disk.state == DiskState::Decommissioned;
        }
        self.nodes.iter().filter(move |it| {
            is_drained.get(&it.node) != Some(&true) || self.time.ms_since(it.last_seen) < SILENT_MS
        })
    }

    /// Counts the failure domains that have a wanted disk, up to `most`. Decommissioned disks do
    /// not count.
    pub fn count_domains(&self, is_wanted: impl Fn(&DiskInfo) -> bool, most: usize) -> usize {
        let mut seen = std::collections::BTreeSet::new();
        let disks = self.disks.iter();
        let disks = disks.filter(|info| info.state != DiskState::Decommissioned && is_wanted(info));
        disks.filter(|it| seen.insert(it.domain)).take(most).count()
    }

    /// Names a failure domain for people, with its first block server: `fd2 (blocks2)`.
    pub fn name_domain(&self, domain: FailureDomainId) -> String {
        let disks = self.disks.iter().filter(|info| info.domain == domain);
        let node = disks.map(|info| info.node).min();
        node.map_or(domain.to_string(), |node| format!("{domain} ({node})"))
    }

    pub fn disk(&self, id: DiskId) -> Option<&DiskInfo> {
        let at = self
            .disks
            .binary_search_by_key(&id, |info| info.disk_id)
            .ok()?;
        self.disks.get(at)
    }

    pub fn node(&self, id: NodeId) -> Option<&NodeInfo> {
        let at = self
            .nodes
            .binary_search_by_key(&id, |info| info.node)
            .ok()?;
        self.nodes.get(at)
    }
}
