//! Parts of the status JSON.

use std::collections::BTreeMap;

use eggs_admin::disks::DiskReport;
use eggs_proto::registry::Latency;
use eggs_proto::{DiskInfo, FailureDomainId, GroupId, NodeId, NodeInfo, ProcessRole};
use eggs_registry_state::{ClusterView, DiskStanding, FillLevel, GroupCondition};
use serde::Serialize;

#[derive(Debug, Serialize)]
pub(super) struct ReplicaJson {
    node: String,
    up: bool,
}

#[derive(Debug, Serialize)]
pub(super) struct GroupJson {
    group: String,
    /// See `group_state_name`.
    state: &'static str,
    leader: Option<String>,
    replicas: Vec<ReplicaJson>,
}

impl GroupJson {
    pub(super) fn all(view: &ClusterView) -> Vec<Self> {
        let replica = |node: &NodeId| ReplicaJson {
            node: node.to_string(),
            up: view.is_up(*node),
        };
        (0u16..)
            .zip(&view.map.groups)
            .map(|(number, info)| Self {
                group: GroupId(number).to_string(),
                state: group_state_name(GroupCondition::classify(view, info)),
                leader: info.leader.map(|leader| leader.to_string()),
                replicas: info.replicas.iter().map(replica).collect(),
            })
            .collect()
    }
}

#[derive(Debug, Serialize)]
pub(super) struct DomainJson {
    domain: String,
    disks: Vec<DiskStatusJson>,
}

impl DomainJson {
    pub(super) fn all(view: &ClusterView, age_ms: u64) -> Vec<Self> {
        let mut domains: BTreeMap<FailureDomainId, Vec<DiskStatusJson>> = BTreeMap::new();
        let mut disks = Vec::from_iter(view.map.disks.iter().zip(&view.disks));
        disks.sort_by_key(|(info, _)| info.class);
        for (info, condition) in disks {
            let silent_ms = view.map.time.ms_since(info.last_seen);
            let disk_id = DiskStatusJson::new(info, condition, silent_ms.saturating_add(age_ms));
            domains.entry(info.domain).or_default().push(disk_id);
        }
        let domain = |(domain, disks): (FailureDomainId, _)| Self {
            domain: domain.to_string(),
            disks,
        };
        domains.into_iter().map(domain).collect()
    }
}

#[derive(Debug, Serialize)]
pub(super) struct DiskStatusJson {
    #[serde(flatten)]
    disk: DiskReport,
    set_by_hand: bool,
    /// Takes no writes because of I/O errors.
    fenced: bool,
    /// Takes no writes because it is many times slower than its peers.
    slow: bool,
    /// Latencies of the last minute in which the disk reported.
    reads: Latency,
    writes: Latency,
    io_errors: u64,
    fill: FillLevel,
    seen_ago_ms: u64,
}

impl DiskStatusJson {
    pub(super) fn new(info: &DiskInfo, condition: &DiskStanding, seen_ago_ms: u64) -> Self {
        Self {
            disk: DiskReport::new(info),
            set_by_hand: condition.manual.is_some(),
            fenced: condition.fenced,
            slow: condition.latency.set_aside,
            reads: condition.latency.reads,
            writes: condition.latency.writes,
            io_errors: condition.io_errors,
            fill: FillLevel::from_space(info.capacity_bytes, info.available_bytes),
            seen_ago_ms,
        }
    }
}

#[derive(Debug, Serialize)]
pub(super) struct NodeJson {
    node: String,
    program: &'static str,
    address: String,
    up: bool,
    pub(super) started_ms: u64,
    last_seen_ms: u64,
    seen_ago_ms: u64,
}

impl NodeJson {
    pub(super) fn new(view: &ClusterView, info: &NodeInfo, age_ms: u64) -> Self {
        let silent_ms = view.map.time.ms_since(info.last_seen);
        Self {
            node: info.node.to_string(),
            program: program_name(info.node.role()),
            address: info.address.clone(),
            up: view.is_up(info.node),
            started_ms: info.started.0,
            last_seen_ms: info.last_seen.0,
            seen_ago_ms: silent_ms.saturating_add(age_ms),
        }
    }
}

pub(super) const fn program_name(role: ProcessRole) -> &'static str {
    match role {
        ProcessRole::Registry => "eggsshuckle",
        ProcessRole::Shard => "eggsshard",
        ProcessRole::Cdc => "eggscdc",
        ProcessRole::Blocks => "eggsblocks",
        ProcessRole::Gc => "eggsgc",
        ProcessRole::Client => "client",
    }
}

pub(crate) const fn group_state_name(condition: GroupCondition) -> &'static str {
    match condition {
        GroupCondition::Healthy => "ok",
        GroupCondition::AtRisk => "at_risk",
        GroupCondition::NoLeader => "no_leader",
        GroupCondition::NoQuorum => "no_quorum",
        GroupCondition::Missing => "missing",
    }
}
