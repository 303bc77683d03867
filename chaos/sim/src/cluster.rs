//! Elections, heartbeats and restarts of the simulated servers.

use std::rc::Rc;
use std::sync::Arc;

use eggs_cdc::{DrivenTransactions, SEARCH_INTERVAL};
use eggs_proto::{DiskKey, GroupId, NodeId, ProcessRole, encode};
use eggs_registry_state::{ClusterView, RegistryCommand, STALE_MS, disk_keys};

use crate::disk::{CAPACITY_BYTES, Disk};
use crate::group::{Known, REPLICAS, Waiter};
use crate::process::{Memory, Process};
use crate::world::{Action, Event, LOG_DELAY_US, Mend, World};

/// Time between two checks for groups without a leader.
const ELECTIONS_US: u64 = 200_000;
/// Time between two observations of the registry.
const OBSERVATIONS_US: u64 = 1_000_000;
/// How long a deposed leader may still believe that it leads.
const BELIEF_US_MAX: u64 = 2_500_000;

/// Processes with one disk each.
pub const DISKS: u32 = 6;

/// The kind of cluster that a seed simulates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClusterShape {
    /// It has the feature level of 0.3.0, and each disk is a failure domain.
    FirstLevel,
    /// Each disk is a failure domain, and some extents have their data on one disk.
    SixDomains,
    /// Two blocks of an extent may share a failure domain.
    ThreeDomains,
}

impl World {
    pub fn populate(&mut self) {
        let shapes = [
            ClusterShape::FirstLevel,
            ClusterShape::SixDomains,
            ClusterShape::ThreeDomains,
        ];
        self.shape = self.random.pick(&shapes).unwrap_or(self.shape);
        for role in [ProcessRole::Shard, ProcessRole::Cdc, ProcessRole::Registry] {
            for index in 0..REPLICAS {
                self.add_process(NodeId::new(role, index));
            }
        }
        for index in 0..DISKS {
            let node = NodeId::new(ProcessRole::Blocks, index);
            self.add_process(node);
            let key = DiskKey::new(self.random.bytes());
            let mut disk = Disk::new(node, key);
            if self.shape == ClusterShape::ThreeDomains {
                disk.domain.0 /= 2;
            }
            self.disks.insert(disk.disk_id, disk);
        }
        let collector = NodeId::new(ProcessRole::Gc, 0);
        self.add_process(collector);
        self.survey_clocks();
        self.after(1, Event::Elections);
        self.after(300_000, Event::Observations);
        self.after(SEARCH_INTERVAL.as_micros() as u64, Event::Look);
    }

    fn add_process(&mut self, node: NodeId) {
        let mut process = Process::new(node);
        let apart = self.random.below(2_000) as i64;
        process.clock_offset_ms = apart - 1_000;
        self.processes.insert(node, process);
        self.actions.push(Action::Serve(node));
    }

    /// Kills a process. Its memory is lost.
    pub(crate) fn stop(&mut self, node: NodeId) {
        self.note_interrupted_steps(node);
        let Some(process) = self.processes.get_mut(&node).filter(|p| p.up) else {
            return;
        };
        process.up = false;
        process.memory = Memory::default();
        for group in self.groups.values_mut() {
            group.forget_waiting(node);
        }
        self.actions.push(Action::Kill(node));
        self.coverage.hit(format!("{} died", node.role().prefix()));
    }

    pub(crate) fn start(&mut self, node: NodeId) {
        if let Some(process) = self.processes.get_mut(&node).filter(|p| !p.up) {
            process.up = true;
            process.incarnation += 1;
            self.actions.push(Action::Serve(node));
            let samples = self.clock_samples();
            self.adopt_date(node, &samples);
        }
    }

    pub(crate) fn mend(&mut self, mend: &Mend) {
        match mend {
            Mend::Start(node) => self.start(*node),
            Mend::Cut(number) => self.network.mend(*number),
            Mend::Weather => self.network.set_weather(crate::network::FAIR),
            Mend::Disk(disk_id) => {
                if let Some(disk) = self.disks.get_mut(disk_id) {
                    disk.available_bytes = CAPACITY_BYTES / 2;
                }
            }
            Mend::Logs => self.log_delay_us = LOG_DELAY_US,
        }
    }

    pub fn mend_all(&mut self) {
        self.network.reconnect();
        for process in self.processes.values_mut() {
            process.stalled_until_us = 0;
            process.clock_offset_ms = 0;
            process.clock_jump_ms = 0;
        }
        let nodes: Vec<NodeId> = self.processes.keys().copied().collect();
        nodes.into_iter().for_each(|node| self.start(node));
        let disks: Vec<_> = self.disks.keys().copied().collect();
        for disk_id in disks {
            self.mend(&Mend::Disk(disk_id));
        }
        self.mend(&Mend::Logs);
    }

    /// Gives a group another leader. The old one may not notice for a while.
    pub(crate) fn depose(&mut self, id: GroupId, successor: Option<NodeId>) {
        let now_us = self.now_us;
        let belief_us = self.random.below(BELIEF_US_MAX);
        let group = self.group(id);
        if group.leader == successor {
            return;
        }
        if let Some(old) = group.leader.take()
            && let Some(process) = self.processes.get_mut(&old).filter(|p| p.up)
        {
            process.memory.leads.insert(id, Some(now_us + belief_us));
        }
        let Some(successor) = successor else { return };
        let group = self.group(id);
        group.leader = Some(successor);
        group.term += 1;
        group.elected_us = now_us;
        let term = group.term;
        if let Some(process) = self.processes.get_mut(&successor) {
            process.memory.leads.insert(id, None);
            if id == GroupId::CDC {
                process.memory.driven = DrivenTransactions::default();
                process.memory.driven_term = term;
            }
        }
        if id == GroupId::CDC {
            self.search_transactions(successor);
        }
    }

    /// Elects leaders for groups that have a majority but no leader.
    pub(crate) fn elections(&mut self) {
        self.after(ELECTIONS_US, Event::Elections);
        let mut fit: Vec<(ProcessRole, Vec<NodeId>)> = Vec::new();
        for role in [ProcessRole::Shard, ProcessRole::Cdc, ProcessRole::Registry] {
            let members: Vec<_> = (0..REPLICAS)
                .map(|index| NodeId::new(role, index))
                .collect();
            let able = members.iter().copied();
            let able = able.filter(|node| self.has_majority(*node, &members));
            fit.push((role, able.collect()));
        }
        self.group(GroupId::CDC);
        self.group(GroupId::REGISTRY);
        let ids: Vec<GroupId> = self.groups.keys().copied().collect();
        for id in ids {
            let role = match id {
                GroupId::CDC => ProcessRole::Cdc,
                GroupId::REGISTRY => ProcessRole::Registry,
                _ => ProcessRole::Shard,
            };
            let able = fit.iter().find(|(of, _)| *of == role).map(|(_, able)| able);
            let Some(able) = able else { continue };
            let leader = self.groups.get(&id).and_then(|group| group.leader);
            let up = |node: NodeId| {
                self.processes
                    .get(&node)
                    .is_some_and(|p| p.leads(id, self.now_us))
            };
            if leader.is_some_and(|leader| able.contains(&leader) && up(leader)) {
                continue;
            }
            let first = self.groups.get(&id).is_some_and(|group| group.term == 0);
            if !first && !self.random.permille(250) {
                continue; // its election time-out has not passed yet
            }
            if let Some(successor) = self.random.pick(able) {
                self.depose(id, None);
                self.depose(id, Some(successor));
            }
        }
    }

    /// Returns the group, with a leader if a majority is up.
    pub(crate) fn ensure_group(&mut self, id: GroupId) {
        if self.group(id).term == 0 {
            let able: Vec<NodeId> = self.group(id).members.clone();
            let able: Vec<NodeId> = able
                .iter()
                .copied()
                .filter(|node| self.has_majority(*node, &able))
                .collect();
            if let Some(leader) = self.random.pick(&able) {
                self.depose(id, Some(leader));
            }
        }
    }

    /// Registry leaders, perhaps deposed ones, propose their observations. Servers fetch the
    /// cluster map.
    pub(crate) fn observations(&mut self) {
        self.after(OBSERVATIONS_US, Event::Observations);
        for registry in crate::group::members(GroupId::REGISTRY) {
            let now_us = self.now_us;
            let Some(process) = self.processes.get_mut(&registry) else {
                continue;
            };
            if process.stalled_until_us > now_us {
                continue;
            }
            if process.leads(GroupId::REGISTRY, now_us) {
                self.observe(registry);
            } else {
                process.memory.heard = Default::default();
                process.memory.observed = None;
            }
        }
        self.fetch_maps();
    }

    fn observe(&mut self, registry: NodeId) {
        let (now_us, term) = (self.now_us, self.group(GroupId::REGISTRY).term);
        let Some(process) = self.processes.get_mut(&registry) else {
            return;
        };
        let last = process.memory.observed.filter(|(of, _)| *of == term);
        process.memory.observed = Some((term, now_us));
        let elapsed_ms = last.map_or(0, |(_, at)| (now_us - at) / 1000);
        for observation in process
            .memory
            .heard
            .take_observations(term, elapsed_ms, STALE_MS)
        {
            self.propose_registry(registry, RegistryCommand::Observe(observation));
        }
    }

    fn propose_registry(&mut self, registry: NodeId, command: RegistryCommand) {
        let body = encode(&command);
        let known = Known::Registry(command);
        let group = GroupId::REGISTRY;
        self.propose(registry, group, None, body, known, Waiter::Nobody);
    }

    /// Servers that reach the registry leader sometimes fetch the map if its epoch has grown.
    fn fetch_maps(&mut self) {
        let group = self.group(GroupId::REGISTRY);
        let Some(leader) = group.leader else { return };
        let read = ClusterView::read(&group.state).and_then(|view| {
            let disks = view.map.disks.iter().map(|info| info.disk_id);
            let keys = disk_keys(&group.state, disks)?;
            Ok((view.map, keys))
        });
        let (map, keys) = match read {
            Ok(read) => read,
            Err(fault) => return self.violate(|| format!("the registry is damaged: {fault}")),
        };
        let members = self.group(GroupId::REGISTRY).members.clone();
        if !self.has_majority(leader, &members) {
            return;
        }
        let (map, keys) = (Arc::new(map), Rc::new(keys.into_iter().collect()));
        let shards = (0..REPLICAS).map(|index| NodeId::new(ProcessRole::Shard, index));
        for node in shards.chain([NodeId::new(ProcessRole::Gc, 0)]) {
            let reached = self.network.is_open_both_ways(node, leader);
            if reached
                && self.random.permille(500)
                && let Some(process) = self.processes.get_mut(&node).filter(|p| p.up)
                && process.memory.map.epoch < map.epoch
            {
                process.memory.map = map.clone();
                process.memory.keys = Rc::clone(&keys);
            }
        }
    }

    /// All leaders of the coordinator look for transactions that have no driver.
    pub(crate) fn look_for_transactions(&mut self) {
        self.after(SEARCH_INTERVAL.as_micros() as u64, Event::Look);
        for node in crate::group::members(GroupId::CDC) {
            self.search_transactions(node);
        }
    }
}
