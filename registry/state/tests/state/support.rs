//! A registry in memory, driven as production drives it.

use eggs_machine::{Command, CommandHeader, Entry, MemoryStore, apply_entry};
use eggs_proto::registry::{DiskFigures, DiskRegistration, Heartbeat, ProcessReport, RegisterNode};
use eggs_proto::{
    CallError, DiskId, DiskKey, FailureDomainId, GroupId, NodeId, ProcessRole, Refusal, RequestId,
    StorageClass, Time, decode, encode,
};
use eggs_registry_state::{
    ClusterView, HeardProcesses, Observation, RegistryCommand, RegistryMachine, RegistryOutcome,
    Remedy, ReportUrgency, STALE_MS,
};

pub const GIB: u64 = 1 << 30;

#[derive(Default)]
pub struct Registry {
    pub store: MemoryStore,
    pub clock: u64,
    pub term: u64,
    pub heard: HeardProcesses,
}

pub fn blocks(index: u32) -> NodeId {
    NodeId::new(ProcessRole::Blocks, index)
}

pub fn shard_node(index: u32) -> NodeId {
    NodeId::new(ProcessRole::Shard, index)
}

pub fn hdd(domain: u32) -> DiskId {
    DiskId(u64::from(domain) * 2)
}

pub fn disk(disk_id: DiskId, domain: u32, class: StorageClass) -> DiskRegistration {
    DiskRegistration {
        disk_id,
        key: DiskKey::new([disk_id.0 as u8; 32]),
        domain: FailureDomainId(domain),
        class,
    }
}

/// A process with an HDD and a flash disk.
pub fn blocks_registration(index: u32) -> RegisterNode {
    let first = hdd(index);
    RegisterNode {
        node: blocks(index),
        address: format!("127.0.0.1:{}", 20_000 + index),
        groups: vec![],
        disks: vec![
            disk(first, index, StorageClass::Hdd),
            disk(DiskId(first.0 + 1), index, StorageClass::Flash),
        ],
    }
}

pub fn replicas(role: ProcessRole) -> Vec<NodeId> {
    (0..3).map(|index| NodeId::new(role, index)).collect()
}

pub fn replica_registration(node: NodeId, groups: &[GroupId]) -> RegisterNode {
    let with_members = |group: &GroupId| (*group, replicas(node.role()));
    RegisterNode {
        node,
        address: format!("127.0.0.1:{}", 10_000 + node.get() % 1000),
        groups: groups.iter().map(with_members).collect(),
        disks: vec![],
    }
}

pub fn report(disk_id: DiskId) -> DiskFigures {
    DiskFigures {
        disk_id,
        capacity_bytes: 1000 * GIB,
        available_bytes: 900 * GIB,
        used_bytes: 10 * GIB,
        blocks: 100,
        io_errors: 0,
        fenced: false,
    }
}

pub fn blocks_heartbeat(index: u32) -> ProcessReport {
    ProcessReport {
        node: blocks(index),
        leads: vec![],
        disks: vec![report(hdd(index)), report(DiskId(hdd(index).0 + 1))],
    }
}

pub fn replica_heartbeat(node: NodeId, leads: &[GroupId]) -> ProcessReport {
    ProcessReport {
        node,
        leads: leads.to_vec(),
        disks: vec![],
    }
}

impl Registry {
    pub fn new() -> Self {
        Self {
            clock: 1_000_000,
            term: 1,
            ..Self::default()
        }
    }

    /// Sixteen failure domains, three replicas of everything, everybody heard of.
    pub fn healthy() -> (Self, Vec<ProcessReport>) {
        let mut registry = Self::new();
        let shards: Vec<GroupId> = (0..256).map(GroupId).collect();
        let roles = [
            (ProcessRole::Shard, shards.as_slice()),
            (ProcessRole::Cdc, &[GroupId::CDC]),
            (ProcessRole::Registry, &[GroupId::REGISTRY]),
        ];
        let mut heartbeats = Vec::new();
        for (role, groups) in roles {
            for node in replicas(role) {
                registry.register(replica_registration(node, groups));
                let leads = if node.index() == 0 { groups } else { &[] };
                heartbeats.push(replica_heartbeat(node, leads));
            }
        }
        for domain in 0..16 {
            registry.register(blocks_registration(domain));
            heartbeats.push(blocks_heartbeat(domain));
        }
        registry.observe(0, heartbeats.clone());
        (registry, heartbeats)
    }

    pub fn apply(&mut self, request: Option<RequestId>, body: Vec<u8>) -> RegistryOutcome {
        self.clock += 1;
        let header = CommandHeader::at(Time(self.clock), request);
        let entry = Entry {
            commands: vec![Command { header, body }],
        };
        let applied = apply_entry(&RegistryMachine, &self.store, &entry).unwrap();
        self.store.commit(&applied.changes);
        decode(&applied.replies[0]).unwrap()
    }

    pub fn command(&mut self, command: &RegistryCommand) -> RegistryOutcome {
        self.apply(None, encode(command))
    }

    /// Registers; panics on a refusal.
    pub fn register(&mut self, registration: RegisterNode) {
        self.command(&RegistryCommand::from(registration)).unwrap();
    }

    pub fn refusal(&mut self, command: &RegistryCommand) -> Refusal {
        match self.command(command) {
            Err(CallError::Refused(refusal)) => refusal,
            other => panic!("not refused: {other:?}"),
        }
    }

    pub fn observe(&mut self, elapsed_ms: u64, heartbeats: Vec<ProcessReport>) {
        self.clock += elapsed_ms;
        let observation = Observation {
            term: self.term,
            elapsed_ms,
            stale_ms: STALE_MS,
            heartbeats,
            unchanged: Vec::new(),
        };
        self.command(&RegistryCommand::Observe(observation))
            .unwrap();
    }

    /// Time goes by while only `heartbeats` are heard, once a second.
    pub fn seconds(&mut self, seconds: u64, heartbeats: &[ProcessReport]) {
        for _ in 0..seconds {
            for report in heartbeats {
                let _may_be_unknown = self.receive(report.clone());
            }
            self.log_second();
        }
    }

    pub fn receive(&mut self, heartbeat: impl Into<Heartbeat>) -> Result<ReportUrgency, Refusal> {
        self.heard
            .receive_heartbeat(&self.store, &heartbeat.into())
            .unwrap()
    }

    /// Logs what the leader has received in a second. Returns the number of reports in each entry.
    pub fn log_second(&mut self) -> Vec<usize> {
        self.clock += 1000;
        let all = self.heard.take_observations(self.term, 1000, STALE_MS);
        let counts = all.iter().map(|it| it.heartbeats.len()).collect();
        for observation in all {
            self.command(&RegistryCommand::Observe(observation))
                .unwrap();
        }
        counts
    }

    pub fn view(&self) -> ClusterView {
        ClusterView::read(&self.store).unwrap()
    }

    pub fn epoch(&self) -> u64 {
        self.view().map.epoch.0
    }

    /// The codes of all findings, each of which has a remedy that is one command.
    pub fn codes(&self) -> Vec<String> {
        let health = eggs_registry_state::check_health(&self.view());
        for finding in &health.findings {
            if let Remedy::Command(words) | Remedy::OperatorCommand(words) = &finding.remedy {
                assert!(!words.contains([';', ':', '(', '`']), "{words}");
            }
        }
        health.findings.into_iter().map(|f| f.code).collect()
    }
}
