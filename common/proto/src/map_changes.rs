//! The difference between two versions of the cluster map (ADR 88).

use serde::{Deserialize, Serialize};

use crate::{
    ClusterMap, DiskInfo, DiskState, Epoch, FeatureLevel, GroupId, GroupInfo, NodeId, NodeInfo,
    Quota, Time,
};

/// The current values of all entries that have changed since the epochs of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MapChanges {
    pub epoch: Epoch,
    /// The current version of the fill levels, if the request has asked for them.
    pub fill_epoch: Option<Epoch>,
    /// The date of the cluster.
    pub time: Time,
    pub nodes: Vec<NodeInfo>,
    pub retired: Vec<NodeId>,
    /// New and changed disks. A disk never leaves the map.
    pub disks: Vec<DiskInfo>,
    /// Groups with other replicas or another leader.
    pub groups: Vec<(GroupId, GroupInfo)>,
    pub quotas: Option<Vec<Quota>>,
    pub level: FeatureLevel,
}

impl ClusterMap {
    /// Returns true if the changes tell something new, and nothing older than this map.
    pub fn is_older_than(&self, changes: &MapChanges) -> bool {
        let fill_epoch = changes.fill_epoch.unwrap_or(self.fill_epoch);
        self.epoch <= changes.epoch
            && self.fill_epoch <= fill_epoch
            && (self.epoch, self.fill_epoch) != (changes.epoch, fill_epoch)
    }

    /// Applies the changes since the epochs of this map, or since earlier ones.
    ///
    /// Heartbeats are no changes. So an entry that is not mentioned stays as silent as it was,
    /// except that the silence of a stale disk goes on.
    pub fn apply_changes(&mut self, changes: MapChanges) {
        let before = std::mem::replace(&mut self.time, changes.time);
        let moved = |seen: Time| Time(changes.time.0.saturating_sub(before.ms_since(seen)));
        for info in &mut self.nodes {
            info.last_seen = moved(info.last_seen);
        }
        for info in &mut self.disks {
            if info.state != DiskState::Stale {
                info.last_seen = moved(info.last_seen);
            }
        }
        self.nodes.retain(|it| !changes.retired.contains(&it.node));
        merge_sorted(&mut self.nodes, changes.nodes, |info| info.node);
        merge_sorted(&mut self.disks, changes.disks, |info| info.disk_id);
        for (group, info) in changes.groups {
            if let Some(known) = self.groups.get_mut(usize::from(group.0)) {
                *known = info;
            }
        }
        if let Some(quotas) = changes.quotas {
            self.quotas = quotas;
        }
        (self.epoch, self.level) = (changes.epoch, changes.level);
        self.fill_epoch = changes.fill_epoch.unwrap_or(self.fill_epoch);
    }
}

/// Replaces or adds entries of a sorted list.
fn merge_sorted<T, K: Ord>(sorted: &mut Vec<T>, changed: Vec<T>, key: impl Fn(&T) -> K) {
    let mut added = Vec::new();
    for entry in changed {
        match sorted.binary_search_by_key(&key(&entry), &key) {
            Ok(at) => sorted[at] = entry,
            Err(_) => added.push(entry),
        }
    }
    if !added.is_empty() {
        sorted.append(&mut added);
        sorted.sort_by_key(key);
    }
}
