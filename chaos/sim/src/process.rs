//! A server process with its clock, and the memory that it loses when it dies.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use eggs_cdc::DrivenTransactions;
use eggs_machine::{MemoryStore, SteadyClock};
use eggs_proto::clock::{HostClocks, KeptDate};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::ShardCall;
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::{ClusterMap, DiskId, DiskKey, GroupId, NodeId, RequestId, ShardId, Time};
use eggs_registry_state::HeardProcesses;
use eggs_shard::leader::{PendingRequest, RequestTicket, ShardLeader};

use crate::tasks::Slot;

/// A caller that waits for a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    pub call: u64,
    pub node: NodeId,
}

#[derive(Debug)]
pub struct Process {
    pub node: NodeId,
    pub up: bool,
    /// How often it was started.
    pub incarnation: u64,
    /// Drift of the clock in milliseconds. It survives a restart.
    pub clock_offset_ms: i64,
    /// Further error of the clock, if it was set to a wrong date.
    pub clock_jump_ms: i64,
    /// The process does not run until this true time.
    pub stalled_until_us: u64,
    pub memory: Memory,
}

/// State that a process loses when it dies.
#[derive(Debug, Default)]
pub struct Memory {
    /// Groups that it believes to lead. A deposed leader has a true time until which it believes
    /// this.
    pub leads: BTreeMap<GroupId, Option<u64>>,
    /// Leases, recalls and waiting requests of shards.
    pub(crate) leaders: BTreeMap<ShardId, LeaderMemory>,
    /// The states of shards from which clients record snapshots.
    pub pins: BTreeMap<(SnapshotId, ShardId), MemoryStore>,
    pub date: KeptDate,
    /// The steady time of the groups that it leads.
    pub steady: BTreeMap<GroupId, SteadyClock>,
    pub map: Arc<ClusterMap>,
    pub keys: Rc<BTreeMap<DiskId, DiskKey>>,
    /// Callers that wait for the end of a transaction.
    pub waiters: BTreeMap<RequestId, Vec<Caller>>,
    /// Transactions that it drives as the leader of the coordinator.
    pub driven: DrivenTransactions,
    pub driven_term: u64,
    /// Shards that have changed since its last round of tree totals.
    pub changed: BTreeSet<ShardId>,
    /// Filled at the next such change.
    pub awaits_change: Option<Slot<()>>,
    /// What this leader of the registry has heard.
    pub heard: HeardProcesses,
    /// Term and true time of its last observation.
    pub observed: Option<(u64, u64)>,
}

/// What a process remembers as the leader of one shard.
#[derive(Debug)]
pub(crate) struct LeaderMemory {
    pub rules: ShardLeader,
    pub waiting: BTreeMap<RequestTicket, WaitingRequest>,
    /// Changes on their way through the log, the oldest first.
    pub proposed: Vec<(Caller, PendingRequest)>,
}

#[derive(Debug)]
pub(crate) struct WaitingRequest {
    pub arrived: ArrivedRequest,
    pub pending: PendingRequest,
    /// When its timer ends.
    pub until_us: u64,
}

/// A request that has reached a process that believes to lead its shard.
#[derive(Debug)]
pub(crate) struct ArrivedRequest {
    pub caller: Caller,
    pub to: NodeId,
    pub call: ShardCall,
    pub origin: PeerRole,
    pub at_us: u64,
    pub deadline_us: u64,
}

impl Process {
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            up: true,
            incarnation: 1,
            clock_offset_ms: 0,
            clock_jump_ms: 0,
            stalled_until_us: 0,
            memory: Memory::default(),
        }
    }

    pub fn clocks(&self, now_us: u64) -> HostClocks {
        let error_ms = self.clock_offset_ms + self.clock_jump_ms;
        HostClocks {
            wall: Time((now_us / 1000).saturating_add_signed(error_ms)),
            monotonic: std::time::Duration::from_micros(now_us),
        }
    }

    pub fn leads(&self, group: GroupId, now_us: u64) -> bool {
        let until = self.memory.leads.get(&group);
        self.up && until.is_some_and(|until| until.is_none_or(|until| now_us < until))
    }
}
