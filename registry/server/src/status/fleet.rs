//! The JSON of `/api/v1/hosts` and `/api/v1/disks`: processes and disks by the host they are in.
//!
//! A host is an IP address with servers. Names cannot tell hosts apart, because machines made from
//! one image often share theirs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use eggs_admin::format::disk::show_state;
use eggs_admin::reports::status::severity_name;
use eggs_machine::{Fault, StoreRead};
use eggs_proto::activity::{DiskDevice, Traffic};
use eggs_proto::registry::Severity;
use eggs_proto::{DiskId, DiskInfo, DiskState, NodeId, NodeInfo, ProcessRole};
use eggs_registry_state::{
    ClusterActivity, ClusterView, DiskStanding, FillLevel, HostRecord, read_devices, read_hosts,
};
use serde::Serialize;

use super::listing::{ListPage, ListQuery, natural_key};
use super::parts::{DiskStatusJson, NodeJson};

/// Most processes and failure domains that the row of a host names.
const NAMES_MAX: usize = 4;

/// What the registry knows about hardware and load.
pub(crate) struct HostInventory {
    hosts: BTreeMap<NodeId, HostRecord>,
    devices: BTreeMap<DiskId, DiskDevice>,
    pub(super) activity: Option<ClusterActivity>,
}

impl HostInventory {
    pub(crate) fn read(store: &dyn StoreRead) -> Result<Self, Fault> {
        Ok(Self {
            hosts: read_hosts(store)?,
            devices: read_devices(store)?,
            activity: ClusterActivity::read(store)?,
        })
    }

    fn host_name(&self, node: NodeId) -> Option<&str> {
        let name = self.hosts.get(&node).map(|known| known.host.as_str());
        name.filter(|name| !name.is_empty())
    }
}

type DiskEntry<'a> = (&'a DiskInfo, &'a DiskStanding);

#[derive(Default)]
struct HostEntry<'a> {
    id: String,
    name: String,
    processes: Vec<&'a NodeInfo>,
    disks: Vec<DiskEntry<'a>>,
    /// Processes that are silent, and whose work no other has taken over.
    silent: usize,
    has_wrong_clock: bool,
}

/// The hosts of a cluster, those in trouble first.
pub(crate) struct HostFleet<'a> {
    pub(super) view: &'a ClusterView,
    pub(super) inventory: &'a HostInventory,
    hosts: Vec<HostEntry<'a>>,
}

/// Names a host, for a link to its page.
#[derive(Clone, Debug, Serialize)]
pub(super) struct HostLink {
    pub id: String,
    pub name: String,
}

/// Operations and bytes per second.
#[derive(Debug, Serialize)]
pub(super) struct RatesJson {
    read_bytes: u64,
    written_bytes: u64,
    requests: f32,
}

#[derive(Debug, Serialize)]
pub(crate) struct HostJson {
    #[serde(flatten)]
    link: HostLink,
    /// `down` if all its processes are silent; `degraded` if one is, or for a clock or a disk.
    state: &'static str,
    /// The first few of each.
    process_names: Vec<String>,
    domain_names: Vec<String>,
    processes: usize,
    processes_silent: usize,
    has_wrong_clock: bool,
    domains: usize,
    /// Without decommissioned ones.
    disks: usize,
    disks_troubled: usize,
    capacity_bytes: u64,
    available_bytes: u64,
    rates: Option<RatesJson>,
}

/// `/api/v1/hosts/ID`
#[derive(Debug, Serialize)]
pub(crate) struct HostDetailJson {
    host: HostJson,
    processes: Vec<ProcessJson>,
}

#[derive(Debug, Serialize)]
struct ProcessJson {
    #[serde(flatten)]
    process: NodeJson,
    rates: Option<RatesJson>,
}

#[derive(Debug, Serialize)]
pub(crate) struct DiskJson {
    #[serde(flatten)]
    disk_id: DiskStatusJson,
    #[serde(flatten)]
    device: DiskDevice,
    host: HostLink,
}

impl RatesJson {
    pub(super) fn new(per_minute: Traffic) -> Self {
        Self {
            read_bytes: per_minute.read_bytes / 60,
            written_bytes: per_minute.written_bytes / 60,
            requests: per_minute.requests() as f32 / 60.0,
        }
    }
}

fn is_troubled(disk: &DiskInfo) -> bool {
    match disk.state {
        DiskState::Decommissioned => false,
        DiskState::NoRead | DiskState::NoWrite | DiskState::Stale => true,
        DiskState::Active => {
            let fill = FillLevel::from_space(disk.capacity_bytes, disk.available_bytes);
            disk.capacity_bytes > 0 && matches!(fill, FillLevel::Full)
        }
    }
}

impl HostEntry<'_> {
    fn severity(&self) -> Severity {
        if self.silent == self.processes.len() {
            Severity::Down
        } else if self.silent > 0
            || self.has_wrong_clock
            || self.disks.iter().any(|(disk, _)| is_troubled(disk))
        {
            Severity::Degraded
        } else {
            Severity::Ok
        }
    }

    fn to_host_link(&self) -> HostLink {
        HostLink {
            id: self.id.clone(),
            name: self.name.clone(),
        }
    }
}

/// The id of the host of each process. A collector has only the address of its metrics, which may
/// be any. So it belongs to a host of the same name, if there is one.
fn host_ids(view: &ClusterView, inventory: &HostInventory) -> BTreeMap<NodeId, String> {
    let own = |info: &NodeInfo| match info.address.parse::<SocketAddr>() {
        Ok(address) if !address.ip().is_unspecified() => address.ip().to_string(),
        Ok(_) | Err(_) => {
            let name = inventory.host_name(info.node);
            name.map_or_else(|| info.node.to_string(), str::to_owned)
        }
    };
    let is_collector = |info: &NodeInfo| info.node.role() == ProcessRole::Gc;
    let servers = view.map.nodes.iter().filter(|info| !is_collector(info));
    let mut by_name: BTreeMap<Option<&str>, BTreeSet<String>> = BTreeMap::new();
    for info in servers {
        let name = inventory.host_name(info.node);
        by_name.entry(name).or_default().insert(own(info));
    }
    let id_of = |info: &NodeInfo| {
        let (id, name) = (own(info), inventory.host_name(info.node));
        let namesakes = name.and_then(|_| by_name.get(&name));
        let elsewhere = namesakes.filter(|ids| !ids.contains(&id));
        let first = elsewhere.and_then(BTreeSet::first).cloned();
        (info.node, first.unwrap_or(id))
    };
    view.map.nodes.iter().map(id_of).collect()
}

impl<'a> HostFleet<'a> {
    pub(crate) fn new(view: &'a ClusterView, inventory: &'a HostInventory) -> Self {
        let ids = host_ids(view, inventory);
        let mut hosts: BTreeMap<&str, HostEntry<'a>> = BTreeMap::new();
        let mut has_disks = BTreeSet::new();
        let skewed: BTreeSet<NodeId> = view.skewed.iter().map(|(node, _)| *node).collect();
        for disk in view.map.disks.iter().zip(&view.disks) {
            if let Some(id) = ids.get(&disk.0.node) {
                hosts.entry(id).or_default().disks.push(disk);
            }
            if disk.0.state != DiskState::Decommissioned {
                has_disks.insert(disk.0.node);
            }
        }
        for (info, id) in view.map.nodes.iter().zip(ids.values()) {
            let host = hosts.entry(id).or_default();
            host.id.clone_from(id);
            match inventory.host_name(info.node) {
                Some(name) => name.clone_into(&mut host.name),
                None if host.name.is_empty() => host.name.clone_from(id),
                None => {}
            }
            host.processes.push(info);
            host.has_wrong_clock |= skewed.contains(&info.node);
            let is_emptied =
                info.node.role() == ProcessRole::Blocks && !has_disks.contains(&info.node);
            host.silent += usize::from(!view.is_up(info.node) && !is_emptied);
        }
        let mut hosts: Vec<HostEntry<'a>> = hosts.into_values().collect();
        hosts.sort_by_cached_key(|host| {
            let names = (natural_key(&host.name), natural_key(&host.id));
            (Reverse(host.severity()), names)
        });
        Self {
            view,
            inventory,
            hosts,
        }
    }

    /// The number of hosts in each state.
    pub(super) fn count_hosts(&self) -> BTreeMap<&'static str, usize> {
        let count = |severity| {
            let hosts = self.hosts.iter().filter(|host| host.severity() == severity);
            (severity_name(severity), hosts.count())
        };
        BTreeMap::from([Severity::Ok, Severity::Degraded, Severity::Down].map(count))
    }

    pub(super) fn host_links(&self) -> BTreeMap<NodeId, HostLink> {
        let mut links = BTreeMap::new();
        for host in &self.hosts {
            links.extend(
                host.processes
                    .iter()
                    .map(|info| (info.node, host.to_host_link())),
            );
        }
        links
    }

    pub(super) fn first_hosts(&self, count: usize) -> Vec<HostJson> {
        let first = self.hosts.iter().take(count);
        first.map(|host| self.show_host(host)).collect()
    }

    /// `/api/v1/hosts`. The filter also finds a host by its processes and by its disks.
    pub(crate) fn list_hosts(&self, query: &ListQuery) -> ListPage<HostJson> {
        let words = |host: &HostEntry<'_>| {
            let state = severity_name(host.severity());
            let mut words = format!("{} {} {state}", host.name, host.id);
            words.extend(host.processes.iter().map(|info| format!(" {}", info.node)));
            words.extend(host.disks.iter().map(|(disk, _)| self.disk_words(disk)));
            words
        };
        let found = self.hosts.iter();
        let found = found.filter(|host| query.matches_filter(|| words(host)));
        query.select_page(found.collect(), |host| self.show_host(host))
    }

    /// `/api/v1/hosts/ID`; `None` if there is no such host.
    pub(crate) fn find_host(&self, id: &str) -> Option<HostDetailJson> {
        let host = self.hosts.iter().find(|host| host.id == id)?;
        let show = |info: &&NodeInfo| {
            let described = self.inventory.hosts.get(&info.node);
            let mut process = NodeJson::new(self.view, info, 0);
            process.started_ms = described.map_or(info.started, |known| known.since).0;
            let rates = self.sum_rates(&[*info]);
            ProcessJson { process, rates }
        };
        Some(HostDetailJson {
            host: self.show_host(host),
            processes: host.processes.iter().map(show).collect(),
        })
    }

    /// `/api/v1/disks`: those in trouble first, decommissioned ones last.
    pub(crate) fn list_disks(&self, query: &ListQuery) -> ListPage<DiskJson> {
        let mut found = Vec::new();
        for (rank, host) in self.hosts.iter().enumerate() {
            if query.host.as_ref().is_some_and(|id| *id != host.id) {
                continue;
            }
            let words = |disk| format!("{} {}{}", host.name, host.id, self.disk_words(disk));
            let disks = host.disks.iter();
            let disks = disks.filter(|(disk, _)| query.matches_filter(|| words(*disk)));
            found.extend(disks.map(|disk| (rank, host, *disk)));
        }
        found.sort_by_cached_key(|(rank, _, (disk, _))| {
            let device = self.inventory.devices.get(&disk.disk_id);
            let place = device.map(|device| natural_key(&device.directory));
            let is_given_up = disk.state == DiskState::Decommissioned;
            (!is_troubled(disk), is_given_up, *rank, disk.node, place)
        });
        query.select_page(found, |(_, host, (disk, condition))| {
            let seen_ago_ms = self.view.map.time.ms_since(disk.last_seen);
            let device = self.inventory.devices.get(&disk.disk_id);
            DiskJson {
                disk_id: DiskStatusJson::new(disk, condition, seen_ago_ms),
                device: device.cloned().unwrap_or_default(),
                host: host.to_host_link(),
            }
        })
    }

    /// What a filter finds a disk by. Its state counts as the CLI spells it, too.
    fn disk_words(&self, disk: &DiskInfo) -> String {
        let (disk_id, node, domain, class) = (disk.disk_id, disk.node, disk.domain, disk.class);
        let state = show_state(disk.state);
        let spelled = state.replace('_', "-");
        let mut words = format!(" {disk_id} {node} {domain} {class} {state} {spelled}");
        if let Some(of) = self.inventory.devices.get(&disk_id) {
            words += &format!(" {} {} {} {}", of.directory, of.device, of.model, of.serial);
        }
        words
    }

    fn sum_rates(&self, processes: &[&NodeInfo]) -> Option<RatesJson> {
        let (activity, mut sum) = (self.inventory.activity.as_ref()?, Traffic::default());
        for info in processes {
            sum.add(activity.of_process(info.node));
        }
        Some(RatesJson::new(sum))
    }

    fn show_host(&self, host: &HostEntry<'_>) -> HostJson {
        let disks = host.disks.iter().map(|(disk, _)| *disk);
        let disks = disks.filter(|disk| disk.state != DiskState::Decommissioned);
        let disks: Vec<&DiskInfo> = disks.collect();
        let sum =
            |of: fn(&DiskInfo) -> u64| disks.iter().copied().map(of).fold(0, u64::saturating_add);
        let domains: BTreeSet<_> = disks.iter().map(|disk| disk.domain).collect();
        let domain_names = domains.iter().take(NAMES_MAX).map(ToString::to_string);
        let processes = host.processes.iter().take(NAMES_MAX);
        HostJson {
            link: host.to_host_link(),
            state: severity_name(host.severity()),
            process_names: processes.map(|info| info.node.to_string()).collect(),
            domain_names: domain_names.collect(),
            processes: host.processes.len(),
            processes_silent: host.silent,
            has_wrong_clock: host.has_wrong_clock,
            domains: domains.len(),
            disks: disks.len(),
            disks_troubled: disks.iter().filter(|disk| is_troubled(disk)).count(),
            capacity_bytes: sum(|disk| disk.capacity_bytes),
            available_bytes: sum(|disk| disk.available_bytes),
            rates: self.sum_rates(&host.processes),
        }
    }
}
