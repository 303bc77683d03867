//! The logs of the cluster map: which entries each recent epoch has changed (ADR 88).
//!
//! They hold no values. An answer takes those from the current state, so each entry appears once.
//!
//! **Invariant:** a map with the changes since its epoch equals the current map in all that clients
//! act upon.

use std::collections::BTreeSet;

use eggs_machine::{Fault, Store, StoreRead, Stored, Table};
use eggs_proto::{DiskId, Epoch, GroupId, GroupInfo, MapChanges, NodeId};
use serde::{Deserialize, Serialize};

use crate::record::{ClusterRecord, GroupRecord, LevelRecord, NodeRecord};
use crate::tables::{self, FILL_LOG, GROUPS, LEVEL, MAP_LOG, NODES};
use crate::{disks, view};

/// A log keeps so many epochs. A peer that is further behind gets the whole map.
const EPOCHS_KEPT: u64 = 1024;
/// With more changed entries, the whole map is cheaper: a replica encodes it once for all peers.
const ENTRIES_MAX: usize = 1024;

/// A part of the cluster map that an epoch can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum MapEntry {
    Node(NodeId),
    Disk(DiskId),
    Group(GroupId),
    Quotas,
    /// The level, or something that servers fetch at each epoch, such as settings and revocations.
    Rules,
}

/// The entries that one epoch has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MapEntries(pub BTreeSet<MapEntry>);

impl Stored for MapEntries {
    const WHAT: &'static str = "registry_map_log";
}

/// Advances an epoch if entries have changed, and logs them.
pub(crate) fn append_changes(
    store: &mut dyn Store,
    log: Table,
    epoch: &mut Epoch,
    changed: &MapEntries,
) {
    if changed.0.is_empty() {
        return;
    }
    *epoch = Epoch(epoch.0.saturating_add(1));
    // A gap in the log makes peers fetch the whole map.
    if changed.0.len() <= ENTRIES_MAX {
        tables::put(store, log, *epoch, changed);
    }
    tables::remove(store, log, Epoch(epoch.0.saturating_sub(EPOCHS_KEPT)));
}

/// Empties both logs, because their epochs jump.
pub(crate) fn clear(store: &mut dyn Store) -> Result<(), Fault> {
    for log in [MAP_LOG, FILL_LOG] {
        for (epoch, _) in tables::list::<Epoch, MapEntries>(store, log)? {
            tables::remove(store, log, epoch);
        }
    }
    Ok(())
}

/// Returns what has changed since an epoch, and since a version of the fill levels if one is given.
/// Returns `None` if the caller needs the whole map. The cost follows the number of changes.
pub fn map_changes(
    store: &dyn StoreRead,
    known: Epoch,
    known_fills: Option<Epoch>,
) -> Result<Option<MapChanges>, Fault> {
    let cluster = ClusterRecord::read_counters(store)?;
    let fills = known_fills.map(|known| (FILL_LOG, known, cluster.fill_epoch));
    let mut changed = BTreeSet::new();
    for (log, known, current) in [(MAP_LOG, known, cluster.epoch)].into_iter().chain(fills) {
        if current
            .0
            .checked_sub(known.0)
            .is_none_or(|behind| behind > EPOCHS_KEPT)
        {
            return Ok(None);
        }
        for epoch in (known.0..current.0).map(|before| Epoch(before + 1)) {
            let Some(MapEntries(entries)) = tables::get(store, log, epoch)? else {
                return Ok(None);
            };
            changed.extend(entries);
            if changed.len() > ENTRIES_MAX {
                return Ok(None);
            }
        }
    }
    Ok(Some(MapChanges {
        fill_epoch: known_fills.map(|_| cluster.fill_epoch),
        ..read_entries(store, changed)?
    }))
}

/// Returns the current entries of these processes and disks.
pub fn named_entries(
    store: &dyn StoreRead,
    nodes: &[NodeId],
    disks: &[DiskId],
) -> Result<MapChanges, Fault> {
    let nodes = nodes.iter().copied().map(MapEntry::Node);
    let disks = disks.iter().copied().map(MapEntry::Disk);
    read_entries(store, nodes.chain(disks).collect())
}

fn read_entries(store: &dyn StoreRead, entries: BTreeSet<MapEntry>) -> Result<MapChanges, Fault> {
    let cluster = ClusterRecord::read(store)?;
    let level: Option<LevelRecord> = tables::get(store, LEVEL, ())?;
    let mut changes = MapChanges {
        epoch: cluster.epoch,
        time: cluster.time,
        level: level.unwrap_or_default().level,
        ..MapChanges::default()
    };
    for entry in entries {
        add_entry(store, &cluster, entry, &mut changes)?;
    }
    Ok(changes)
}

fn add_entry(
    store: &dyn StoreRead,
    cluster: &ClusterRecord,
    entry: MapEntry,
    changes: &mut MapChanges,
) -> Result<(), Fault> {
    match entry {
        MapEntry::Node(node) => match tables::get::<_, NodeRecord>(store, NODES, node)? {
            Some(record) => changes.nodes.push(record.to_info(node, cluster)),
            None => changes.retired.push(node),
        },
        MapEntry::Disk(disk_id) => {
            let record = disks::get(store, disk_id)?;
            (changes.disks).extend(record.map(|it| it.to_info(disk_id, cluster)));
        }
        MapEntry::Group(group) => {
            let record: Option<GroupRecord> = tables::get(store, GROUPS, group)?;
            let GroupRecord { replicas, leader } = record.unwrap_or_default();
            changes.groups.push((group, GroupInfo { replicas, leader }));
        }
        MapEntry::Quotas => changes.quotas = Some(view::read_quotas(store)?),
        MapEntry::Rules => {}
    }
    Ok(())
}
