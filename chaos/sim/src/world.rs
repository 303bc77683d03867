//! The state of the simulation, and its queue of events.
//!
//! **Invariant:** a run depends only on its configuration. Events are ordered by time, then by
//! their insertion.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BinaryHeap};
use std::time::Instant;

use eggs_proto::{ClientIdentity, DiskId, GroupId, NodeId, ShardId, TransactionId};
use eggs_shard::leader::RequestTicket;

use crate::cluster::ClusterShape;
use crate::coverage::Coverage;
use crate::disk::Disk;
use crate::group::Group;
use crate::message::{Answer, Request, Response};
use crate::network::Network;
use crate::oracle::Oracle;
use crate::process::{Caller, Process};
use crate::random::Random;
use crate::tasks::Slot;
use crate::trace::Trace;

/// Start of the simulation in microseconds. Clocks can run backwards from here.
pub const BEGIN_US: u64 = 1_000_000_000_000;

#[derive(Clone, Debug)]
#[allow(clippy::large_enum_variant)] // lives only in the queue
pub enum Event {
    Request {
        /// The caller that waits for the response.
        caller: Caller,
        to: NodeId,
        request: Request,
        /// When the caller stops waiting. The request carries this deadline.
        deadline_us: u64,
    },
    Response {
        caller: Caller,
        response: Response,
    },
    /// A call times out.
    Timeout(u64),
    Timer(Slot<()>),
    /// A request that waits at the leader of a shard may go on.
    Resume(NodeId, ShardId, RequestTicket),
    /// Replication of a batch ends, or would have ended.
    Commit {
        group: GroupId,
        process: NodeId,
        batch: u64,
    },
    /// A disk executes a request.
    Disk {
        disk_id: DiskId,
        /// The process that received the request.
        node: NodeId,
        incarnation: u64,
        caller: Caller,
        request: eggs_proto::block::BlockRequest,
    },
    /// Groups without a leader may elect one.
    Elections,
    /// Registry leaders propose observations, and servers fetch the map.
    Observations,
    /// Processes ask the registry for the date.
    ClockSurveys,
    /// Coordinator leaders look for transactions without a driver.
    Look,
    /// An item of the plan begins.
    Planned(usize),
    Mend(Mend),
    Check,
}

/// The fault that ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mend {
    Start(NodeId),
    Cut(u64),
    /// Message faults end.
    Weather,
    /// A disk has space again.
    Disk(DiskId),
    /// The logs become fast again.
    Logs,
}

/// A task that the main loop must start. The world cannot start tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Drive a transaction on a process that leads the coordinator.
    Drive(NodeId, TransactionId),
    /// Run an operation of the plan.
    Operate(usize),
    /// End all tasks of a process.
    Kill(NodeId),
    /// Start the background tasks of a process.
    Serve(NodeId),
}

struct Queued {
    at_us: u64,
    number: u64,
    event: Event,
}

impl PartialEq for Queued {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Queued {}

impl PartialOrd for Queued {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Reversed, because the heap returns the greatest element first.
impl Ord for Queued {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at_us, other.number).cmp(&(self.at_us, self.number))
    }
}

/// The whole simulated cluster.
pub struct World {
    /// True time, in microseconds.
    pub now_us: u64,
    /// Stands for time 0 where production code needs an `Instant`. Only differences count.
    pub origin: Instant,
    pub identities: BTreeMap<NodeId, ClientIdentity>,
    /// Random numbers for all parts without their own stream.
    pub random: Random,
    pub network: Network,
    pub processes: BTreeMap<NodeId, Process>,
    /// Groups with at least one request.
    pub groups: BTreeMap<GroupId, Group>,
    pub disks: BTreeMap<DiskId, Disk>,
    pub(crate) shape: ClusterShape,
    /// Calls without a response.
    pub calls: BTreeMap<u64, Slot<Answer>>,
    /// Checks all committed commands, reads and answers.
    pub oracle: Oracle,
    pub coverage: Coverage,
    /// Hash and text of all events.
    pub trace: Trace,
    /// Tasks that the main loop must start.
    pub actions: Vec<Action>,
    pub wrong: Option<String>,
    /// Longest replication, in microseconds.
    pub log_delay_us: u64,
    /// Whether groups keep their logs, to apply them again.
    pub keep_logs: bool,
    pub open_operations: usize,
    queue: BinaryHeap<Queued>,
    numbers: u64,
}

/// Longest replication without a fault, in microseconds.
pub const LOG_DELAY_US: u64 = 8_000;

impl World {
    pub fn new(seed: u64, verbose: bool) -> Self {
        let mut random = Random::new(seed);
        let network = Network::new(random.word());
        Self {
            now_us: BEGIN_US,
            origin: Instant::now(),
            identities: BTreeMap::new(),
            random,
            network,
            processes: BTreeMap::new(),
            groups: BTreeMap::new(),
            disks: BTreeMap::new(),
            shape: ClusterShape::FirstLevel,
            calls: BTreeMap::new(),
            oracle: Oracle::default(),
            coverage: Coverage::default(),
            trace: Trace::new(verbose),
            actions: Vec::new(),
            wrong: None,
            log_delay_us: LOG_DELAY_US,
            keep_logs: false,
            open_operations: 0,
            queue: BinaryHeap::new(),
            numbers: 0,
        }
    }

    /// Milliseconds since the beginning.
    pub const fn elapsed_ms(&self) -> u64 {
        (self.now_us - BEGIN_US) / 1000
    }

    pub fn violate(&mut self, what: impl FnOnce() -> String) {
        if self.wrong.is_none() {
            self.wrong = Some(what());
        }
    }

    /// Adds an event to the queue.
    pub fn after(&mut self, delay_us: u64, event: Event) {
        self.numbers += 1;
        self.queue.push(Queued {
            at_us: self.now_us.saturating_add(delay_us),
            number: self.numbers,
            event,
        });
    }

    pub const fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// Returns the next event before `end_us`, and advances the time to it.
    pub fn next_event(&mut self, end_us: u64) -> Option<Event> {
        if self.queue.peek()?.at_us > end_us {
            return None;
        }
        let next = self.queue.pop()?;
        self.now_us = next.at_us;
        Some(next.event)
    }

    /// Returns a group. The first request creates it.
    pub fn group(&mut self, id: GroupId) -> &mut Group {
        let keep = self.keep_logs;
        self.groups.entry(id).or_insert_with(|| {
            let mut group = Group::new(id);
            group.log = keep.then(Vec::new);
            group
        })
    }

    /// The shards with at least one request.
    pub fn shards(&self) -> impl Iterator<Item = (ShardId, &Group)> {
        let shard = |(id, group): (&GroupId, _)| Some((id.shard()?, group));
        self.groups.iter().filter_map(shard)
    }

    pub fn respond(&mut self, from: NodeId, caller: Caller, response: Response) {
        for delay in self.network.ending(from, caller.node) {
            let response = response.clone();
            self.after(delay, Event::Response { caller, response });
        }
    }

    /// Sends a request. The call times out after `timeout_us`.
    pub fn call(
        &mut self,
        from: NodeId,
        to: NodeId,
        request: Request,
        timeout_us: u64,
    ) -> Slot<Answer> {
        let call = self.number();
        let slot = Slot::new();
        self.calls.insert(call, slot.clone());
        let caller = Caller { call, node: from };
        let deadline_us = self.now_us + timeout_us;
        for delay in self.network.ending(from, to) {
            let request = request.clone();
            let event = Event::Request {
                caller,
                to,
                request,
                deadline_us,
            };
            self.after(delay, event);
        }
        self.after(timeout_us, Event::Timeout(call));
        slot
    }

    pub fn handle(&mut self, event: Event) {
        self.trace.note(self.now_us, &event);
        match event {
            Event::Request {
                caller,
                to,
                request,
                deadline_us,
            } => {
                let stalled = self.processes.get(&to).map_or(0, |p| p.stalled_until_us);
                if self.now_us < stalled {
                    let event = Event::Request {
                        caller,
                        to,
                        request,
                        deadline_us,
                    };
                    self.after(stalled - self.now_us, event);
                } else if self.now_us < deadline_us {
                    self.serve(caller, to, request, deadline_us);
                }
            }
            Event::Response { caller, response } => {
                if let Some(slot) = self.calls.remove(&caller.call) {
                    slot.fill(Some(response));
                }
            }
            Event::Timeout(call) => {
                if let Some(slot) = self.calls.remove(&call) {
                    slot.fill(None);
                }
            }
            Event::Timer(slot) => slot.fill(()),
            Event::Resume(node, shard, ticket) => self.resume(node, shard, ticket),
            Event::Commit {
                group,
                process,
                batch,
            } => self.replicated(group, process, batch),
            Event::Disk {
                disk_id,
                node,
                incarnation,
                caller,
                request,
            } => self.disk_done(disk_id, node, incarnation, caller, &request),
            Event::Elections => self.elections(),
            Event::Observations => self.observations(),
            Event::ClockSurveys => self.survey_clocks(),
            Event::Look => self.look_for_transactions(),
            Event::Planned(item) => self.actions.push(Action::Operate(item)),
            Event::Mend(mend) => self.mend(&mend),
            Event::Check => self.check(),
        }
    }
}
