//! Decides which proposals are committed, and answers them.

use eggs_cdc::{CdcAnswer, TransactionOutcome};
use eggs_machine::Entry;
use eggs_proto::cdc::CdcReply;
use eggs_proto::registry::RegistryReply;
use eggs_proto::shard::ShardReply;
use eggs_proto::{CallError, CallResult, DiskId, GroupId, NodeId, Refusal, RequestId, decode};
use eggs_shard::leader::ChangeOutcome;

use crate::group::{Batch, Known, Proposal, Waiter};
use crate::message::Response;
use crate::process::Caller;
use crate::world::{Event, World};

/// Time between two attempts to replicate a batch without a majority.
const STALLED_US: u64 = 50_000;

/// Outcome of a batch.
enum CallEnding {
    Committed,
    /// Committed, but the proposer never learns it.
    CommittedUnknown,
    /// Lost without effect.
    Lost,
    /// Not decided yet.
    Stalled,
}

impl World {
    /// Decides a batch when its replication would end.
    pub(crate) fn replicated(&mut self, group: GroupId, process: NodeId, number: u64) {
        let known = self.group(group);
        let Some(queue) = known.queues.get_mut(&process) else {
            return;
        };
        let Some(batch) = queue.in_flight.take_if(|batch| batch.number == number) else {
            return;
        };
        match self.ending(group, process, &batch) {
            CallEnding::Committed => self.commit(group, process, batch.proposals, true),
            CallEnding::CommittedUnknown => {
                self.coverage
                    .hit("log: committed after its leader was gone");
                self.give_up(process, group, &batch);
                self.group(group).late_commits += 1;
                self.commit(group, process, batch.proposals, false);
            }
            CallEnding::Lost => {
                self.coverage.hit("log: lost with its leader");
                self.give_up(process, group, &batch);
            }
            CallEnding::Stalled => {
                let event = Event::Commit {
                    group,
                    process,
                    batch: number,
                };
                if let Some(queue) = self.group(group).queues.get_mut(&process) {
                    queue.in_flight = Some(batch);
                }
                return self.after(STALLED_US, event);
            }
        }
        let incarnation = self.processes.get(&process).map_or(0, |p| p.incarnation);
        let next = self.group(group).next_batch(process, incarnation);
        self.replicate(group, process, next);
    }

    fn ending(&mut self, group: GroupId, process: NodeId, batch: &Batch) -> CallEnding {
        let same = self
            .processes
            .get(&process)
            .is_some_and(|p| p.up && p.incarnation == batch.incarnation);
        let Some(known) = self.groups.get(&group) else {
            return CallEnding::Lost;
        };
        let leads = known.leader == Some(process);
        if same && leads {
            let (term, until_us) = known.leader_lease;
            let is_free = term == known.term || self.now_us >= until_us;
            return if is_free && self.has_majority(process, &known.members) {
                CallEnding::Committed
            } else {
                CallEnding::Stalled
            };
        }
        if self.random.permille(400) {
            CallEnding::CommittedUnknown
        } else {
            CallEnding::Lost
        }
    }

    /// Tells waiting callers that the outcome is unknown.
    fn give_up(&mut self, process: NodeId, group: GroupId, batch: &Batch) {
        let alive = self
            .processes
            .get(&process)
            .is_some_and(|p| p.up && p.incarnation == batch.incarnation);
        if !alive {
            return;
        }
        for proposal in &batch.proposals {
            match &proposal.waiter {
                Waiter::Nobody => {}
                Waiter::Task(slot) => slot.fill(None),
                Waiter::Caller(caller) => {
                    if let Some(shard) = group.shard() {
                        self.change_ended(process, shard, *caller, ChangeOutcome::Unknown);
                    }
                    let error = CallError::NotLeader { leader: None };
                    let response = refuse(&proposal.known, error);
                    self.respond(process, *caller, response);
                }
            }
        }
    }

    /// Commits commands to the log.
    pub(crate) fn commit(
        &mut self,
        group: GroupId,
        process: NodeId,
        proposals: Vec<Proposal>,
        answer: bool,
    ) {
        let mut commands = Vec::with_capacity(proposals.len());
        for proposal in proposals {
            let Some(reply) = self.apply(group, &proposal) else {
                return;
            };
            commands.push(proposal.command.clone());
            if answer {
                self.answer(group, process, &proposal, reply);
            }
        }
        self.group(group).committed(Entry { commands });
    }

    /// Applies a command, and shows it to the oracle.
    fn apply(&mut self, id: GroupId, proposal: &Proposal) -> Option<Vec<u8>> {
        let before = self.watch_before(id, proposal);
        let group = self.group(id);
        match group.apply(&proposal.command) {
            Ok(reply) => {
                self.trace.reply(&reply);
                self.watch_after(id, proposal, &before, &reply);
                Some(reply)
            }
            Err(fault) => {
                self.violate(|| format!("{id}: {:?} is a fault: {fault}", proposal.known));
                None
            }
        }
    }

    fn answer(&mut self, group: GroupId, process: NodeId, proposal: &Proposal, reply: Vec<u8>) {
        match (&proposal.waiter, &proposal.known) {
            (Waiter::Nobody, _) => {}
            (Waiter::Task(slot), _) => slot.fill(Some(reply)),
            (Waiter::Caller(caller), Known::Shard { .. }) => {
                self.answer_shard(process, group, *caller, &reply);
            }
            (Waiter::Caller(caller), Known::Registry(_)) => {
                let reply: CallResult<RegistryReply> = match decode(&reply) {
                    Ok(reply) => reply,
                    Err(_) => return self.violate(|| format!("{group} replied nonsense")),
                };
                self.respond(process, *caller, Response::Registry(reply));
            }
            (Waiter::Caller(caller), Known::Cdc(_)) => {
                self.answer_cdc(process, *caller, &reply);
            }
        }
    }

    /// Signs the reply of a shard, and sends it.
    pub(crate) fn answer_shard(
        &mut self,
        process: NodeId,
        group: GroupId,
        caller: Caller,
        reply: &[u8],
    ) {
        let Ok(answer) = decode::<Result<ShardReply, Refusal>>(reply) else {
            return self.violate(|| "a shard replied nonsense".into());
        };
        if let (Ok(_), Some(shard)) = (&answer, group.shard()) {
            self.note_change(process, shard);
        }
        let Some(known) = self.processes.get(&process) else {
            return;
        };
        let keys = &known.memory.keys;
        let finished = answer.map(|mut reply| {
            eggs_shard::sign_reply(&mut reply, &|disk_id| keys.get(&disk_id).cloned());
            reply
        });
        let answer = finished.map_err(CallError::Refused);
        if let Some(shard) = group.shard() {
            self.change_ended(process, shard, caller, ChangeOutcome::from_answer(&answer));
        }
        self.respond(process, caller, Response::Shard(answer));
    }

    fn answer_cdc(&mut self, process: NodeId, caller: Caller, reply: &[u8]) {
        match CdcAnswer::decode(reply) {
            Some(CdcAnswer::Running(transaction)) => {
                self.transaction_begun(process, transaction);
            }
            Some(CdcAnswer::Finished { request, outcome }) => {
                self.tell(process, request, &outcome);
            }
            Some(CdcAnswer::Overloaded) => {
                let response = Response::Cdc(Err(CallError::Overloaded));
                self.respond(process, caller, response);
            }
            Some(CdcAnswer::Ignored | CdcAnswer::Fixed(_)) | None => {
                self.violate(|| "the coordinator answered nonsense".into());
            }
        }
    }

    /// Tells all callers at a process how their transaction ended.
    pub(crate) fn tell(
        &mut self,
        process: NodeId,
        request: RequestId,
        outcome: &TransactionOutcome,
    ) {
        let waiters = self
            .processes
            .get_mut(&process)
            .and_then(|process| process.memory.waiters.remove(&request));
        for caller in waiters.unwrap_or_default() {
            let answer: CallResult<CdcReply> = outcome.clone().into_answer();
            self.respond(process, caller, Response::Cdc(answer));
        }
    }

    /// Answers for a disk. If its process died meanwhile, the caller gets no answer.
    pub(crate) fn disk_done(
        &mut self,
        disk_id: DiskId,
        node: NodeId,
        incarnation: u64,
        caller: Caller,
        request: &eggs_proto::block::BlockRequest,
    ) {
        if self
            .disks
            .get(&disk_id)
            .is_none_or(|disk| disk.node != node)
        {
            self.coverage
                .hit("a disk was asked where it had been before");
            let refused = Response::Block(Err(eggs_proto::block::BlockRefusal::WrongDisk));
            return self.respond(node, caller, refused);
        }
        let same = self
            .processes
            .get(&node)
            .is_some_and(|p| p.up && p.incarnation == incarnation);
        if !same && self.random.permille(500) {
            return;
        }
        let now = self.block_date(node, request);
        let Some(disk) = self.disks.get_mut(&disk_id) else {
            return;
        };
        let answer = disk.serve(request, now);
        if let Err(refusal) = &answer {
            let (asked, refusal) = (
                crate::coverage::label(request),
                crate::coverage::label(refusal),
            );
            self.coverage
                .hit(format!("disk refused {asked}: {refusal}"));
        }
        if same {
            self.respond(node, caller, Response::Block(answer));
        }
    }
}

fn refuse(known: &Known, error: CallError) -> Response {
    match known {
        Known::Shard { .. } => Response::Shard(Err(error)),
        Known::Cdc(_) => Response::Cdc(Err(error)),
        Known::Registry(_) => Response::Registry(Err(error)),
    }
}
