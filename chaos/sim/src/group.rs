//! A model of a replicated log, as a state machine sees it.
//!
//! The log is one sequence of committed commands. Leaders change, and a deposed leader may propose
//! commands for a while. These are lost, or committed after commands of its successors. Raft allows
//! less, so the machines are safe with Raft, too. When a leader dies, its open proposals are lost,
//! or committed without an answer.
//!
//! There are two copies of the state. `state` applies each committed command at once. `behind`
//! applies entries later. A leader that lags prepares changes from it. After all entries, both
//! copies must be equal byte for byte.

use std::collections::{BTreeMap, VecDeque};

use eggs_cdc::{CdcCommand, CdcMachine};
use eggs_machine::{
    AppliedEntry, Command, Entry, Fault, LogClock, MemoryStore, StateMachine, apply_entry,
};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::ShardChange;
use eggs_proto::{GroupId, NodeId, ProcessRole};
use eggs_registry_state::{RegistryCommand, RegistryMachine};
use eggs_shard::ShardMachine;

use crate::process::Caller;
use crate::tasks::Slot;

/// Replicas of every group.
pub const REPLICAS: u32 = 3;
/// Most commands per entry.
const BATCH_MAX: usize = 16;

/// A command in readable form, for the oracle.
#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // lives only in the queue of proposals
pub enum Known {
    Shard {
        change: ShardChange,
        origin: PeerRole,
    },
    Cdc(CdcCommand),
    Registry(RegistryCommand),
}

/// The receiver of an answer.
#[derive(Clone, Debug)]
pub enum Waiter {
    Nobody,
    /// A client on the network.
    Caller(Caller),
    /// A task of the same process. It gets `None` if the outcome is unknown.
    Task(Slot<Option<Vec<u8>>>),
}

/// A command with the receiver of its answer.
#[derive(Clone, Debug)]
pub struct Proposal {
    pub command: Command,
    pub known: Known,
    /// The receiver of the answer.
    pub waiter: Waiter,
}

/// Proposals that are being replicated.
#[derive(Debug)]
pub struct Batch {
    /// Number of the batch at its proposer.
    pub number: u64,
    /// The proposer's incarnation.
    pub incarnation: u64,
    /// The proposals, in order.
    pub proposals: Vec<Proposal>,
}

/// Proposals of one process for one group.
#[derive(Debug, Default)]
pub struct Queue {
    next: u64,
    waiting: Vec<Proposal>,
    /// The batch that is being replicated.
    pub in_flight: Option<Batch>,
}

#[derive(Debug)]
pub struct Group {
    pub id: GroupId,
    pub members: Vec<NodeId>,
    pub leader: Option<NodeId>,
    /// Number of leaders so far.
    pub term: u64,
    /// The term of the last leader lease, and its end in true time. No later leader commits before.
    pub leader_lease: (u64, u64),
    /// When its leader was elected.
    pub elected_us: u64,
    /// Batches of deposed leaders that were committed. Raft would have decided them before the next
    /// leader serves, so leases do not cover them.
    pub late_commits: u64,
    /// The state after all committed commands.
    pub state: MemoryStore,
    /// Whether the state changed since the last check.
    pub changed: bool,
    pub queues: BTreeMap<NodeId, Queue>,
    /// All entries, if the run keeps them.
    pub log: Option<Vec<Entry>>,
    behind: MemoryStore,
    /// Entries that `behind` has not applied.
    unseen: VecDeque<Entry>,
}

pub fn members(group: GroupId) -> Vec<NodeId> {
    let role = match group {
        GroupId::CDC => ProcessRole::Cdc,
        GroupId::REGISTRY => ProcessRole::Registry,
        _ => ProcessRole::Shard,
    };
    (0..REPLICAS)
        .map(|index| NodeId::new(role, index))
        .collect()
}

/// Applies an entry of a group's log to a state.
pub fn apply_to(group: GroupId, store: &MemoryStore, entry: &Entry) -> Result<AppliedEntry, Fault> {
    let shard;
    let machine: &dyn StateMachine = match group.shard() {
        Some(id) => {
            shard = ShardMachine { shard: id };
            &shard
        }
        None if group == GroupId::CDC => &CdcMachine,
        None => &RegistryMachine,
    };
    apply_entry(machine, store, entry)
}

impl Group {
    /// An empty group without a leader.
    pub fn new(id: GroupId) -> Self {
        Self {
            id,
            members: members(id),
            leader: None,
            term: 0,
            leader_lease: (0, 0),
            elected_us: 0,
            late_commits: 0,
            state: MemoryStore::default(),
            changed: false,
            queues: BTreeMap::new(),
            log: None,
            behind: MemoryStore::default(),
            unseen: VecDeque::new(),
        }
    }

    fn apply_to(&self, store: &MemoryStore, entry: &Entry) -> Result<AppliedEntry, Fault> {
        apply_to(self.id, store, entry)
    }

    /// Applies a committed command, and returns its reply.
    pub fn apply(&mut self, command: &Command) -> Result<Vec<u8>, Fault> {
        let commands = vec![command.clone()];
        let mut applied = self.apply_to(&self.state, &Entry { commands })?;
        self.state.commit(&applied.changes);
        self.changed = true;
        Ok(applied.replies.pop().unwrap_or_default())
    }

    /// The reply that a command would get now.
    pub fn foresee(&self, command: &Command) -> Result<Vec<u8>, Fault> {
        let commands = vec![command.clone()];
        let mut applied = self.apply_to(&self.state, &Entry { commands })?;
        Ok(applied.replies.pop().unwrap_or_default())
    }

    /// Records an entry whose commands were applied to `state`.
    pub fn committed(&mut self, entry: Entry) {
        if let Some(log) = &mut self.log {
            log.push(entry.clone());
        }
        self.unseen.push_back(entry);
    }

    /// Applies up to `entries` entries to the second copy.
    pub fn follow(&mut self, entries: usize) -> Result<(), Fault> {
        for _ in 0..entries {
            let Some(entry) = self.unseen.pop_front() else {
                break;
            };
            let applied = self.apply_to(&self.behind, &entry)?;
            self.behind.commit(&applied.changes);
        }
        Ok(())
    }

    /// Number of entries that the second copy has not applied.
    pub fn lag(&self) -> usize {
        self.unseen.len()
    }

    /// The second copy, which may lag.
    pub const fn behind(&self) -> &MemoryStore {
        &self.behind
    }

    /// The state as a process knows it: the latest only if it really leads.
    pub fn known_to(&self, process: NodeId) -> &MemoryStore {
        if self.leader == Some(process) {
            &self.state
        } else {
            &self.behind
        }
    }

    /// Brings the second copy up to date, and compares both.
    pub fn copies_agree(&mut self) -> Result<bool, Fault> {
        self.follow(usize::MAX)?;
        Ok(self.behind == self.state)
    }

    /// The clocks as of the last command.
    pub fn clock(&self) -> LogClock {
        LogClock::read(&self.state).unwrap_or_default()
    }

    /// Adds a proposal. Returns a batch if one can be replicated now.
    pub fn propose(
        &mut self,
        process: NodeId,
        incarnation: u64,
        proposal: Proposal,
    ) -> Option<u64> {
        let queue = self.queues.entry(process).or_default();
        queue.waiting.push(proposal);
        queue.begin(incarnation)
    }

    /// Ends the current batch, and returns the next one.
    pub fn next_batch(&mut self, process: NodeId, incarnation: u64) -> Option<u64> {
        self.queues.get_mut(&process)?.begin(incarnation)
    }

    /// Drops proposals that a dead process had not sent.
    pub fn forget_waiting(&mut self, process: NodeId) {
        if let Some(queue) = self.queues.get_mut(&process) {
            queue.waiting.clear();
        }
    }
}

impl Queue {
    fn begin(&mut self, incarnation: u64) -> Option<u64> {
        if self.in_flight.is_some() || self.waiting.is_empty() {
            return None;
        }
        let count = self.waiting.len().min(BATCH_MAX);
        let proposals = self.waiting.drain(..count).collect();
        let number = self.next;
        self.next += 1;
        self.in_flight = Some(Batch {
            number,
            incarnation,
            proposals,
        });
        Some(number)
    }
}
