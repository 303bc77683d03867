//! Reads from the registry's state.

use std::net::SocketAddr;

use eggs_machine::{Fault, StoreRead};
use eggs_proto::clock::ClockSkew;
use eggs_proto::meta::GroupMembers;
use eggs_proto::recovery::LostProcess;
use eggs_proto::registry::{DiskCondition, DiskLatencies, SchemeInUse, SpaceReport};
use eggs_proto::trouble::{Trouble, Witness};
use eggs_proto::upgrade::{ProcessVersion, ProgramVersion, UpgradeStatus};
use eggs_proto::{
    Checksum, ClusterMap, DiskId, DiskKey, Epoch, GroupId, GroupInfo, InodeId, IssuedIdentity,
    NodeId, ProcessRole, Quota, Time,
};

use crate::ops::known_identity;
use crate::record::{
    ClientIdentityRecord, ClusterRecord, GroupRecord, IncarnationRecord, IncarnationState,
    KeyRecord, LevelRecord, MembersRecord, MetricsRecord, NodeRecord, ProgramRecord, QuotaRecord,
    SchemeRecord, SpaceRecord, SuccessorRecord,
};
use crate::tables::{
    self, CLIENT_IDENTITIES, GROUPS, INCARNATIONS, KEYS, LEVEL, MEMBERS, METRICS, NODES, PROGRAMS,
    QUOTAS, SCHEMES, SPACE, SUCCESSORS,
};
use crate::{ClassNeeds, DiskStanding, GROUPS_MAX, SCHEME_AGAIN_MS, disks, schemes};

/// Liveness of a process, which the map does not contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeCondition {
    /// Milliseconds of observed time since its last heartbeat.
    pub silent_ms: u64,
    /// Whether that silence exceeds the limit.
    pub down: bool,
}

/// The cluster map, and the facts behind it that only the registry knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterView {
    pub map: ClusterMap,
    /// Liveness of each of the map's processes, in the same order.
    pub nodes: Vec<NodeCondition>,
    /// Condition of each of the map's disks, in the same order.
    pub disks: Vec<DiskStanding>,
    /// Processes with little space for metadata.
    pub short: Vec<(NodeId, SpaceReport)>,
    /// Processes that lost their data directories, each with its successor.
    pub lost: Vec<(NodeId, NodeId)>,
    /// Processes that a recovery has left out and that are not replaced yet.
    pub left_out: Vec<LostProcess>,
    /// Failure domains that the erasure schemes in use need.
    pub demands: ClassNeeds,
    /// Processes with a wrong clock. They are not part of the state: the server adds them.
    pub skewed: Vec<(NodeId, ClockSkew)>,
    /// What processes and clients report. The server adds these, too.
    pub troubles: Vec<(Witness, Trouble)>,
    /// Processes that serve metrics, each with the address.
    pub metrics: Vec<(NodeId, String)>,
    /// Damaged files, the scrub, and refused writes.
    pub data: crate::DataView,
    /// Replicas that need attention, and groups between two leaders.
    pub replicas: crate::ReplicaFacts,
    /// Processes and disks that claim a name which another location has.
    pub contenders: Vec<crate::NameContender>,
    /// Disks whose extents the collectors have to review.
    pub reviews: Vec<eggs_proto::location::DiskReview>,
    /// When the last complete backup of the metadata was taken.
    pub last_backup: Option<Time>,
    /// Milliseconds since then. Without a backup, for how long the cluster has run.
    pub backup_age_ms: u64,
    /// Schedules of snapshots, and continuous mirrors.
    pub jobs: Vec<crate::JobLag>,
}

impl ClusterView {
    pub fn read(store: &dyn StoreRead) -> Result<Self, Fault> {
        let cluster = ClusterRecord::read(store)?;
        let mut view = Self::default();
        view.map.epoch = cluster.epoch;
        view.map.fill_epoch = cluster.fill_epoch;
        view.map.time = cluster.time;
        for (node, record) in tables::list::<NodeId, NodeRecord>(store, NODES)? {
            view.map.nodes.push(record.to_info(node, &cluster));
            view.nodes.push(NodeCondition {
                silent_ms: cluster.silent_ms(record.seen_ms),
                down: cluster.is_stale(record.seen_ms),
            });
        }
        for (disk_id, record) in disks::list(store)? {
            view.map.disks.push(record.to_info(disk_id, &cluster));
            view.disks.push(record.condition);
        }
        view.map.groups = read_groups(store)?;
        view.contenders = crate::ops::read_contenders(store, &cluster)?;
        view.reviews = crate::read_reviews(store)?;
        view.replicas = crate::ReplicaFacts::read(store, cluster.observed_ms)?;
        view.map.quotas = read_quotas(store)?;
        let level: Option<LevelRecord> = tables::get(store, LEVEL, ())?;
        view.map.level = level.unwrap_or_default().level;
        view.last_backup = crate::read_settings(store)?.last_backup;
        let backup_age_ms = view.last_backup.map(|last| view.map.time.ms_since(last));
        view.backup_age_ms = backup_age_ms.unwrap_or(cluster.observed_ms);
        view.jobs = (crate::read_jobs(store)?.iter().map(Into::into)).collect();
        view.demands = schemes::read_demands(store)?;
        view.left_out = crate::lost_processes(store)?;
        let short = tables::list::<NodeId, SpaceRecord>(store, SPACE)?;
        view.short = short
            .into_iter()
            .map(|(node, r)| (node, r.report))
            .collect();
        let metrics = tables::list::<NodeId, MetricsRecord>(store, METRICS)?;
        view.metrics = metrics
            .into_iter()
            .map(|(node, r)| (node, r.address))
            .collect();
        for (node, successor) in tables::list::<NodeId, SuccessorRecord>(store, SUCCESSORS)? {
            let claim: Option<IncarnationRecord> = tables::get(store, INCARNATIONS, node)?;
            if claim.is_some_and(|claim| claim.state == IncarnationState::Claimed) {
                view.lost.push((node, successor.node));
            }
        }
        view.data = crate::DataView::read(store, &view.map)?;
        Ok(view)
    }

    /// Latencies, errors and reasons of the disks after this one, in order.
    pub fn disks_after(&self, after: Option<DiskId>) -> impl Iterator<Item = DiskCondition> {
        let known = (self.map.disks).partition_point(|info| Some(info.disk_id) <= after);
        let all = self.map.disks.iter().zip(&self.disks);
        all.skip(known).map(|(info, condition)| DiskCondition {
            latencies: DiskLatencies {
                disk_id: info.disk_id,
                reads: condition.latency.reads,
                writes: condition.latency.writes,
            },
            io_errors: condition.io_errors,
            reason: condition.reason(),
        })
    }

    /// The liveness of a process; `None` if it never registered.
    pub fn node_condition(&self, node: NodeId) -> Option<NodeCondition> {
        let at = self
            .map
            .nodes
            .binary_search_by_key(&node, |info| info.node)
            .ok()?;
        self.nodes.get(at).copied()
    }

    /// Returns true if the process sent a heartbeat recently.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.node_condition(node)
            .is_some_and(|condition| !condition.down)
    }
}

pub(crate) fn read_quotas(store: &dyn StoreRead) -> Result<Vec<Quota>, Fault> {
    let quotas = tables::list::<InodeId, QuotaRecord>(store, QUOTAS)?.into_iter();
    let quota = |(dir, QuotaRecord { limits })| Quota { dir, limits };
    Ok(quotas.map(quota).collect())
}

fn read_groups(store: &dyn StoreRead) -> Result<Vec<GroupInfo>, Fault> {
    let unknown = GroupInfo {
        replicas: Vec::new(),
        leader: None,
    };
    let mut groups = vec![unknown; GROUPS_MAX];
    for (group, record) in tables::list::<eggs_proto::GroupId, GroupRecord>(store, GROUPS)? {
        if let Some(place) = groups.get_mut(usize::from(group.0)) {
            *place = GroupInfo {
                replicas: record.replicas,
                leader: record.leader,
            };
        }
    }
    Ok(groups)
}

/// Free space for metadata of a process; `None` if it has enough.
pub fn space_of(store: &dyn StoreRead, node: NodeId) -> Result<Option<SpaceReport>, Fault> {
    let known: Option<SpaceRecord> = tables::get(store, SPACE, node)?;
    Ok(known.map(|record| record.report))
}

/// Returns true if these schemes should be noted: one is new, or its last use was noted more than
/// [`SCHEME_AGAIN_MS`] ago.
pub fn schemes_need_note(store: &dyn StoreRead, in_use: &[SchemeInUse]) -> Result<bool, Fault> {
    let cluster = ClusterRecord::read_counters(store)?;
    for used in in_use {
        let known: Option<SchemeRecord> = tables::get(store, SCHEMES, *used)?;
        let known = known.map(|record| record.last_used.plus_ms(SCHEME_AGAIN_MS));
        if known.is_none_or(|until| cluster.time > until) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The level of the cluster, and the programs of all registered processes.
pub fn upgrade_status(store: &dyn StoreRead) -> Result<UpgradeStatus, Fault> {
    let cluster = ClusterRecord::read(store)?;
    let level: LevelRecord = tables::get(store, LEVEL, ())?.unwrap_or_default();
    let mut processes = Vec::new();
    for (node, record) in tables::list::<NodeId, NodeRecord>(store, NODES)? {
        let known: Option<ProgramRecord> = tables::get(store, PROGRAMS, node)?;
        processes.push(ProcessVersion {
            node,
            program: known.map_or_else(ProgramVersion::unknown, |known| known.program),
            down: cluster.is_stale(record.seen_ms),
        });
    }
    Ok(UpgradeStatus {
        level: level.level,
        processes,
    })
}

/// Epoch and date, without reading the whole state.
pub fn map_version(store: &dyn StoreRead) -> Result<(Epoch, Time), Fault> {
    let cluster = ClusterRecord::read_counters(store)?;
    Ok((cluster.epoch, cluster.time))
}

/// The epoch of the map, and the version of the fill levels of disks.
pub fn map_epochs(store: &dyn StoreRead) -> Result<(Epoch, Epoch), Fault> {
    let cluster = ClusterRecord::read_counters(store)?;
    Ok((cluster.epoch, cluster.fill_epoch))
}

/// For how long leaders have accepted heartbeats. No jump of the date moves this time.
pub fn observed_time(store: &dyn StoreRead) -> Result<Time, Fault> {
    let cluster = ClusterRecord::read_counters(store)?;
    Ok(Time(cluster.observed_ms))
}

/// The keys of those disks that are registered, for servers only.
pub fn disk_keys(
    store: &dyn StoreRead,
    disks: impl IntoIterator<Item = DiskId>,
) -> Result<Vec<(DiskId, DiskKey)>, Fault> {
    let mut keys = Vec::new();
    for disk_id in disks {
        let known: Option<KeyRecord> = tables::get(store, KEYS, disk_id)?;
        keys.extend(known.map(|KeyRecord(key)| (disk_id, key)));
    }
    Ok(keys)
}

/// All client identities, in any order. Each has the expiry of its last credential to expire.
pub fn client_identities(store: &dyn StoreRead) -> Result<Vec<IssuedIdentity>, Fault> {
    let all = tables::list::<Checksum, ClientIdentityRecord>(store, CLIENT_IDENTITIES)?;
    let issued = |record: ClientIdentityRecord| {
        let mut issued = record.issued;
        issued.identity.expires = record.expires_max;
        issued
    };
    Ok(all.into_iter().map(|(_, record)| issued(record)).collect())
}

/// One client identity; `None` if the registry has not issued any of this name.
pub fn client_identity(store: &dyn StoreRead, name: &str) -> Result<Option<IssuedIdentity>, Fault> {
    Ok(known_identity(store, name)?.map(|known| known.issued))
}

/// The processes that serve requests and have been silent for so long, with their addresses. A
/// block server whose disks are all decommissioned may stay away.
pub fn silent_nodes(store: &dyn StoreRead, ms: u64) -> Result<Vec<(NodeId, SocketAddr)>, Fault> {
    let mut silent = nodes_by_silence(store, ms..)?;
    if silent
        .iter()
        .any(|(node, _)| node.role() == ProcessRole::Blocks)
    {
        let disks = disks::list(store)?.into_values();
        let in_service = disks.filter(|it| !it.condition.is_decommissioned());
        let in_service = std::collections::BTreeSet::from_iter(in_service.map(|it| it.node));
        silent.retain(|(node, _)| node.role() != ProcessRole::Blocks || in_service.contains(node));
    }
    Ok(silent)
}

/// Those that have sent a heartbeat within that time.
pub fn serving_nodes(store: &dyn StoreRead, ms: u64) -> Result<Vec<(NodeId, SocketAddr)>, Fault> {
    nodes_by_silence(store, ..ms)
}

fn nodes_by_silence(
    store: &dyn StoreRead,
    silence_ms: impl std::ops::RangeBounds<u64>,
) -> Result<Vec<(NodeId, SocketAddr)>, Fault> {
    let cluster = ClusterRecord::read(store)?;
    let mut nodes = tables::list::<NodeId, NodeRecord>(store, NODES)?;
    nodes.retain(|(node, record)| {
        node.role() != ProcessRole::Gc && silence_ms.contains(&cluster.silent_ms(record.seen_ms))
    });
    let addresses = nodes
        .into_iter()
        .map(|(node, record)| Some((node, record.address.parse().ok()?)));
    Ok(addresses.flatten().collect())
}

pub fn address_of(store: &dyn StoreRead, node: NodeId) -> Result<Option<String>, Fault> {
    let known: Option<NodeRecord> = tables::get(store, NODES, node)?;
    Ok(known.map(|record| record.address))
}

/// Returns true if a data directory ever claimed the process's name.
pub fn is_bound(store: &dyn StoreRead, node: NodeId) -> Result<bool, Fault> {
    let known: Option<IncarnationRecord> = tables::get(store, INCARNATIONS, node)?;
    Ok(known.is_some())
}

/// The voters of a group and their version; `None` if no replica reported them.
pub fn read_members(store: &dyn StoreRead, group: GroupId) -> Result<Option<GroupMembers>, Fault> {
    let known: Option<MembersRecord> = tables::get(store, MEMBERS, group)?;
    Ok(known.map(|MembersRecord { version, voters }| GroupMembers {
        group,
        version,
        voters,
    }))
}
