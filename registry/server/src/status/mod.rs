//! The JSON of `/api/v1`. In `status`, `map` and `targets`, names and meanings are stable, and
//! fields may be added. The other paths serve the pages of the dashboard, and change with them.
//!
//! Bytes are numbers, times are milliseconds since 1970 (`_ms`) or milliseconds ago (`_ago_ms`),
//! ids are strings as everywhere else in EggsFS.

mod event_list;
mod fleet;
mod listing;
mod overview;
mod parts;
mod scrape_targets;

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::redundancy::RedundancySummary;
use eggs_proto::registry::{HealthFinding, HealthReport, Severity};
use eggs_proto::{DiskState, NodeId};
use eggs_registry_state::{ClassTotals, ClusterTotals, ClusterView, Remedy};
use serde::Serialize;

use crate::remedies::spell_findings;

pub(crate) use event_list::EventPage;
pub(crate) use fleet::{HostFleet, HostInventory};
pub(crate) use listing::{ListQuery, PAGE_ROWS};
pub(crate) use overview::OverviewJson;
pub(crate) use parts::group_state_name;
use parts::{DomainJson, GroupJson, NodeJson};
pub(crate) use scrape_targets::ScrapeTarget;

/// Age from which the state counts as out of touch.
const OLD: Duration = Duration::from_secs(10);
/// While the state is younger, a missing leader may only be handing over to the next.
const HANDOVER: Duration = Duration::from_secs(5);

pub(crate) struct AppliedState {
    pub cluster_name: String,
    pub node: NodeId,
    pub leader: Option<NodeId>,
    pub is_leader: bool,
    /// How long the state has not changed.
    pub age: Duration,
    pub shared: std::sync::Arc<crate::view_cache::SharedView>,
}

/// The replica that answers, and how current its state is.
#[derive(Debug, Serialize)]
struct ServedByJson {
    version: &'static str,
    cluster: String,
    served_by: String,
    /// `leader`, `follower` or `without a leader`
    role: &'static str,
    leader: Option<String>,
    epoch: u64,
    /// Log time of the state.
    time_ms: u64,
    /// How long the state has not changed; one or two seconds are normal.
    age_ms: u64,
}

/// `/api/v1/status`
#[derive(Debug, Serialize)]
pub(crate) struct StatusJson {
    #[serde(flatten)]
    served: ServedByJson,
    health: HealthJson,
    totals: TotalsJson,
    /// The shards in order, the CDC, the registry.
    groups: Vec<GroupJson>,
    domains: Vec<DomainJson>,
    nodes: Vec<NodeJson>,
}

/// `/health/cluster`, and part of the status.
#[derive(Debug, Serialize)]
pub(crate) struct HealthJson {
    pub severity: Severity,
    pub headline: String,
    pub findings: Vec<HealthFinding>,
    /// The failing paths with the most witnesses.
    pub paths: Vec<PathJson>,
}

/// Most paths in a status, and most witnesses of each.
const PATHS_MAX: usize = 20;

#[derive(Debug, Serialize)]
pub(crate) struct PathJson {
    to: Vec<String>,
    host: std::net::IpAddr,
    fault: eggs_proto::trouble::PathFault,
    from: Vec<std::net::IpAddr>,
    from_total: usize,
    /// Whether the fault lies at the host, and not on a single path to it.
    blames_host: bool,
}

impl From<eggs_registry_state::FailingPaths> for PathJson {
    fn from(paths: eggs_registry_state::FailingPaths) -> Self {
        Self {
            blames_host: paths.blames_host(),
            to: paths
                .to
                .iter()
                .take(PATHS_MAX)
                .map(ToString::to_string)
                .collect(),
            host: paths.host,
            fault: paths.fault,
            from_total: paths.from.len(),
            from: paths.from.into_iter().take(PATHS_MAX).collect(),
        }
    }
}

#[derive(Debug, Serialize)]
struct TotalsJson {
    capacity_bytes: u64,
    available_bytes: u64,
    used_bytes: u64,
    blocks: u64,
    /// Number of disks by state; every state is there.
    disks: BTreeMap<DiskState, usize>,
    classes: Vec<ClassJson>,
    /// Under the policies of the root directory.
    redundancy: RedundancySummary,
}

#[derive(Debug, Serialize)]
struct ClassJson {
    class: String,
    #[serde(flatten)]
    totals: ClassTotals,
}

impl AppliedState {
    /// The cluster's health, with findings about this replica itself.
    pub(crate) fn health(&self) -> HealthReport {
        let mut findings = eggs_registry_state::check_health(&self.shared.view).findings;
        // A leader commits every second, unless it has lost its majority.
        if self.leader.is_none() || (self.is_leader && self.age > OLD) {
            let replicas = self
                .shared
                .view
                .map
                .groups
                .get(usize::from(eggs_proto::GroupId::REGISTRY.0))
                .filter(|it| !it.replicas.is_empty());
            findings.push(HealthFinding {
                code: "REGISTRY_WITHOUT_LEADER".into(),
                severity: match self.age < HANDOVER {
                    true => Severity::Degraded,
                    false => Severity::Down,
                },
                what: "the registry has no leader".into(),
                affects: "changes of the cluster map wait; an election takes only seconds".into(),
                remedy: Remedy::RestoreQuorum(
                    replicas.map_or(vec![self.node], |it| it.replicas.clone()),
                ),
            });
        } else if self.age > OLD {
            findings.push(HealthFinding {
                code: "REGISTRY_OUT_OF_TOUCH".into(),
                severity: Severity::Degraded,
                what: format!(
                    "{} has received no update from the leader for {} s",
                    self.node,
                    self.age.as_secs()
                ),
                affects: "the status that this replica shows is outdated".into(),
                remedy: Remedy::ReadLog(self.node),
            });
        }
        spell_findings(findings, &self.shared.view.map)
    }

    pub(crate) fn health_json(&self) -> HealthJson {
        let health = self.health();
        let paths = eggs_registry_state::failing_paths(&self.shared.view);
        HealthJson {
            severity: health.severity,
            headline: headline(&health),
            findings: health.findings,
            paths: paths.into_iter().take(PATHS_MAX).map(Into::into).collect(),
        }
    }

    fn served_by(&self) -> ServedByJson {
        let map = &self.shared.view.map;
        ServedByJson {
            version: env!("CARGO_PKG_VERSION"),
            cluster: self.cluster_name.clone(),
            served_by: self.node.to_string(),
            role: match (self.is_leader, self.leader) {
                (true, _) => "leader",
                (false, Some(_)) => "follower",
                (false, None) => "without a leader",
            },
            leader: self.leader.map(|leader| leader.to_string()),
            epoch: map.epoch.0,
            time_ms: map.time.0,
            age_ms: self.age_ms(),
        }
    }

    /// The whole cluster in one document, for scripts.
    pub(crate) fn status_json(&self) -> StatusJson {
        let show_node = |info| NodeJson::new(&self.shared.view, info, self.age_ms());
        StatusJson {
            served: self.served_by(),
            health: self.health_json(),
            totals: TotalsJson::new(&self.shared.view),
            groups: GroupJson::all(&self.shared.view),
            domains: DomainJson::all(&self.shared.view, self.age_ms()),
            nodes: self
                .shared
                .view
                .map
                .current_nodes()
                .map(show_node)
                .collect(),
        }
    }

    fn age_ms(&self) -> u64 {
        u64::try_from(self.age.as_millis()).unwrap_or(u64::MAX)
    }
}

impl TotalsJson {
    fn new(view: &ClusterView) -> Self {
        let (totals, data) = (ClusterTotals::from_map(&view.map), &view.data);
        let states = [
            DiskState::Active,
            DiskState::NoRead,
            DiskState::NoWrite,
            DiskState::Stale,
            DiskState::Decommissioned,
        ];
        let classes = totals.classes.iter().map(|(class, totals)| ClassJson {
            class: class.to_string(),
            totals: totals.clone(),
        });
        let count = |state| totals.states.get(&state).copied().unwrap_or(0);
        Self {
            capacity_bytes: totals.capacity_bytes(),
            available_bytes: totals.available_bytes(),
            used_bytes: totals.used_bytes(),
            blocks: totals.blocks(),
            disks: states.map(|state| (state, count(state))).into(),
            classes: classes.collect(),
            redundancy: RedundancySummary::new(&data.root_policies, data.space, &view.map),
        }
    }
}

/// The health in one line. The findings follow below it.
fn headline(health: &HealthReport) -> String {
    let number = health.findings.len();
    let first = health.findings.first();
    let what = first.map_or("", |finding| &finding.what);
    let effect = first.and_then(|finding| finding.affects.split(';').next());
    match (health.severity, number) {
        (Severity::Ok, _) => "Everything works".into(),
        (Severity::Degraded, 1) => format!("Everything works, but {what}"),
        (Severity::Degraded, _) => format!("Everything works, but {number} things need attention"),
        (Severity::Down, _) => format!("Something does not work: {}", effect.unwrap_or(what)),
    }
}
