//! The JSON of `/api/v1/overview`, `/api/v1/groups` and the list of clients.
//!
//! **Invariant:** the size of the overview does not depend on the size of the cluster.

use std::collections::BTreeMap;

use eggs_machine::{Fault, StoreRead};
use eggs_proto::activity::{ClientName, Traffic};
use eggs_proto::replicas::TroubleKind;
use eggs_proto::{GroupId, GroupInfo, NodeId};
use eggs_registry_state::{BACKUP_AGE_MS_MAX, ClusterView, GroupCondition, replica_troubles};
use serde::Serialize;

use super::event_list::{EventJson, EventPage};
use super::fleet::{HostFleet, HostJson, HostLink, RatesJson};
use super::listing::{ListPage, ListQuery};
use super::parts::GroupJson;
use super::{AppliedState, HealthJson, ServedByJson, TotalsJson};

/// Hosts and events on the overview.
const ROWS: usize = 5;

/// `/api/v1/overview`
#[derive(Debug, Serialize)]
pub(crate) struct OverviewJson {
    #[serde(flatten)]
    served: ServedByJson,
    health: HealthJson,
    totals: TotalsJson,
    /// The number of hosts by state.
    host_states: BTreeMap<&'static str, usize>,
    /// Those in trouble first.
    hosts: Vec<HostJson>,
    groups: usize,
    /// Groups with a leader and a majority, which make progress.
    groups_served: usize,
    /// `None` if the leader has not summed the load lately.
    clients: Option<u64>,
    data: DataJson,
    events: Vec<EventJson>,
}

/// How safe the files are. The paths need a sign-in.
#[derive(Debug, Serialize)]
struct DataJson {
    unreadable_files: u64,
    endangered_files: u64,
    unreadable_old_versions: u64,
    /// True if there may be more than these.
    is_partial: bool,
    /// `None` if there was none.
    backup_age_ms: Option<u64>,
    scrub_age_ms: Option<u64>,
    is_backup_old: bool,
}

/// `/api/v1/groups`
#[derive(Debug, Serialize)]
pub(crate) struct GroupsJson {
    /// The shards in order, the CDC, the registry.
    groups: Vec<GroupJson>,
    /// Replicas that report and are in trouble all the same, the worst first.
    troubles: Vec<TroubleJson>,
    /// The host of each process that has a replica.
    hosts: BTreeMap<String, HostLink>,
}

#[derive(Debug, Serialize)]
struct TroubleJson {
    /// The position of the group in the list.
    group: u16,
    node: String,
    kind: TroubleKind,
}

#[derive(Debug, Serialize)]
pub(crate) struct ClientJson {
    #[serde(flatten)]
    name: ClientName,
    rates: RatesJson,
}

impl OverviewJson {
    pub(crate) fn read(
        store: &dyn StoreRead,
        seen: &AppliedState,
        fleet: &HostFleet<'_>,
    ) -> Result<Self, Fault> {
        let activity = fleet.inventory.activity.as_ref();
        Ok(Self {
            served: seen.served_by(),
            health: seen.health_json(),
            totals: TotalsJson::new(&seen.shared.view),
            host_states: fleet.count_hosts(),
            hosts: fleet.first_hosts(ROWS),
            groups: seen.shared.view.map.groups.len(),
            groups_served: count_served(&seen.shared.view),
            clients: activity.map(|activity| activity.clients_total),
            data: DataJson::new(&seen.shared.view),
            events: EventPage::read(store, fleet, &ListQuery::default(), ROWS, None)?.rows,
        })
    }
}

fn count_served(view: &ClusterView) -> usize {
    let troubles = replica_troubles(view).into_iter();
    let stalled = troubles.filter(|(_, kind)| *kind == TroubleKind::Stalled);
    let stalled: Vec<GroupId> = stalled.map(|((group, _), _)| group).collect();
    let is_served = |(number, info): &(u16, &GroupInfo)| {
        GroupCondition::classify(view, info) <= GroupCondition::AtRisk
            && !stalled.contains(&GroupId(*number))
    };
    (0..).zip(&view.map.groups).filter(is_served).count()
}

impl DataJson {
    fn new(view: &ClusterView) -> Self {
        let status = &view.data.status;
        Self {
            unreadable_files: status.unreadable,
            endangered_files: status.endangered,
            unreadable_old_versions: status.old_unreadable,
            is_partial: status.is_partial,
            backup_age_ms: view.last_backup.map(|_| view.backup_age_ms),
            scrub_age_ms: status.scrubbed.map(|end| view.map.time.ms_since(end)),
            is_backup_old: view.backup_age_ms > BACKUP_AGE_MS_MAX,
        }
    }
}

impl HostFleet<'_> {
    pub(crate) fn list_groups(&self) -> GroupsJson {
        let links = self.host_links();
        let groups = self.view.map.groups.iter();
        let replicas = groups.flat_map(|group| &group.replicas);
        let hosts = replicas.filter_map(|node| Some((node.to_string(), links.get(node)?.clone())));
        let mut troubles = Vec::from_iter(replica_troubles(self.view));
        troubles.sort_by_key(|(_, kind)| *kind);
        let show = |((group, node), kind): ((GroupId, NodeId), TroubleKind)| TroubleJson {
            group: group.0,
            node: node.to_string(),
            kind,
        };
        GroupsJson {
            groups: GroupJson::all(self.view),
            troubles: troubles.into_iter().map(show).collect(),
            hosts: hosts.collect(),
        }
    }

    /// The clients, the busiest first.
    pub(crate) fn list_clients(&self, query: &ListQuery) -> ListPage<ClientJson> {
        let words = |name: &ClientName| {
            let identity = name.identity.as_deref().unwrap_or_default();
            let uid = name.uid.map(|it| it.to_string()).unwrap_or_default();
            format!("{} {} {identity} {uid}", name.address, name.program)
        };
        let all = self.inventory.activity.iter().flat_map(|sum| &sum.clients);
        let found = all.filter(|(name, _)| query.matches_filter(|| words(name)));
        let show = |(name, traffic): &(ClientName, Traffic)| ClientJson {
            name: name.clone(),
            rates: RatesJson::new(*traffic),
        };
        query.select_page(found.collect(), show)
    }
}
