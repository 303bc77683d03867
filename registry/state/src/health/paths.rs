//! Groups the reports about failing paths by host, and decides which host is at fault.
//!
//! **Invariant:** witnesses on one host blame a path, and only those on several blame a host.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use eggs_proto::trouble::{PathFault, Trouble, Witness};
use eggs_proto::{DiskState, NodeId, ProcessRole};

use super::Remedy;
use super::words::show_list;
use crate::ClusterView;

/// The paths to one host that fail in one way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailingPaths {
    pub host: IpAddr,
    /// Its processes that were reported, the one with the most witnesses first. Not empty.
    pub to: Vec<NodeId>,
    pub fault: PathFault,
    /// The hosts of the witnesses. Not empty.
    pub from: Vec<IpAddr>,
}

impl FailingPaths {
    /// Returns true if the fault lies at or near [`Self::host`], and not on a single path to it.
    pub fn blames_host(&self) -> bool {
        self.from.len() > 1 || self.fault == PathFault::Slow
    }

    pub(super) fn remedy(&self) -> Remedy {
        let (from, to) = (self.from.first().copied(), self.to[0]);
        match self.fault {
            PathFault::Slow => Remedy::CheckLink(to),
            PathFault::Cut
            | PathFault::LosesLargePackets
            | PathFault::Hangs
            | PathFault::Unheard => Remedy::CheckPath { from, to },
        }
    }
}

impl std::fmt::Display for FailingPaths {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} ({})", self.host, show_list(&self.to))?;
        match self.fault {
            PathFault::Slow => Ok(()),
            _seen_by_witnesses => write!(f, " from {}", show_list(&self.from)),
        }
    }
}

/// Lists paths with the same fault, and says where to look.
pub(super) fn show_paths(all: &[&FailingPaths]) -> String {
    const NAMED_MAX: usize = 3;
    let mut parts = Vec::from_iter(all.iter().take(NAMED_MAX).map(ToString::to_string));
    if all.len() > NAMED_MAX {
        parts.push(format!("and {} more hosts", all.len() - NAMED_MAX));
    }
    match all {
        [first, ..] if first.from.len() > 1 => {
            parts.push(format!("the fault is near {}", first.host))
        }
        [first, _, ..] if !first.blames_host() && all.iter().all(|it| it.from == first.from) => {
            parts.push(format!("the fault is near {}", first.from[0]));
        }
        _one_path_or_unrelated_ones => {}
    }
    parts.join("; ")
}

/// Groups the reports about paths, those with the most witnesses first. It leaves out suspicions,
/// and processes that nothing needs.
pub fn failing_paths(view: &ClusterView) -> Vec<FailingPaths> {
    if view.troubles.is_empty() {
        return Vec::new();
    }
    let hosts = hosts_of_needed(view);
    let mut reports: BTreeMap<_, (BTreeMap<NodeId, usize>, BTreeSet<IpAddr>)> = BTreeMap::new();
    for (witness, trouble) in &view.troubles {
        let Trouble::Path { to, fault } = *trouble else {
            continue;
        };
        let (from, is_registry) = match witness {
            Witness::Process(node) => (hosts.get(node), node.role() == ProcessRole::Registry),
            Witness::Client(host) => (Some(host), false),
        };
        let counts = match fault {
            PathFault::Cut | PathFault::LosesLargePackets => true,
            PathFault::Slow => is_registry,
            PathFault::Hangs | PathFault::Unheard => false,
        };
        if counts && let Some((from, host)) = from.zip(hosts.get(&to)) {
            let (processes, witnesses) = reports.entry((fault, *host)).or_default();
            *processes.entry(to).or_default() += 1;
            witnesses.insert(*from);
        }
    }
    let mut all = Vec::new();
    for ((fault, host), (processes, witnesses)) in reports {
        let mut to = Vec::from_iter(processes.keys().copied());
        to.sort_by_key(|node| Reverse(processes[node]));
        all.push(FailingPaths {
            host,
            to,
            fault,
            from: Vec::from_iter(witnesses),
        });
    }
    // A host with a bad link finds fault with all others. That says nothing about them.
    let blamed = BTreeSet::from_iter(all.iter().filter(|it| it.blames_host()).map(|it| it.host));
    all.retain(|it| it.blames_host() || it.from == [it.host] || !blamed.contains(&it.from[0]));
    all.sort_by_key(|it| Reverse(it.from.len()));
    all
}

/// The hosts of all processes, except block servers whose disks are all decommissioned.
fn hosts_of_needed(view: &ClusterView) -> BTreeMap<NodeId, IpAddr> {
    let disks = view
        .map
        .disks
        .iter()
        .filter(|it| it.state != DiskState::Decommissioned);
    let with_disks = BTreeSet::from_iter(disks.map(|it| it.node));
    let needed = view
        .map
        .current_nodes()
        .filter(|it| it.node.role() != ProcessRole::Blocks || with_disks.contains(&it.node));
    needed
        .filter_map(|it| Some((it.node, it.address.parse::<SocketAddr>().ok()?.ip())))
        .collect()
}
