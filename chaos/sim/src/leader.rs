//! Executes what the leader of a shard decides: [`ShardLeader`] is that of `eggsshard`.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_machine::{Fault, MemoryStore};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{LeaseRequest, QueryRoute, ShardChange, ShardReply, ShardRequest};
use eggs_proto::{CallError, CallResult, GroupId, NodeId, ShardId, Time, encode};
use eggs_shard::ShardCommand;
use eggs_shard::leader::{
    ChangeOutcome, LEASE_MAX, LeaderStep, LeadershipWindow, PendingRequest, QuerySender,
    RequestTicket, ShardLeader, ShardView,
};

use crate::group::{Known, Waiter};
use crate::message::Response;
use crate::process::{ArrivedRequest, Caller, LeaderMemory, WaitingRequest};
use crate::world::{Event, World};

impl World {
    /// Takes a request to a shard. Followers are not asked in the simulation.
    pub(crate) fn serve_shard(&mut self, arrived: ArrivedRequest) {
        let (to, caller) = (arrived.to, arrived.caller);
        let answer = match self.begin(&arrived) {
            Ok(Err(pending)) => return self.step(arrived, pending, 0),
            Ok(Ok(reply)) => Ok(reply),
            Err(error) => Err(error),
        };
        self.respond(to, caller, Response::Shard(answer));
    }

    /// Returns the reply, or the request that may have to wait.
    fn begin(
        &mut self,
        arrived: &ArrivedRequest,
    ) -> CallResult<Result<ShardReply, PendingRequest>> {
        let (to, shard) = (arrived.to, arrived.call.shard);
        self.check_rights(arrived)?;
        let (client, change) = match &arrived.call.request {
            ShardRequest::Query {
                route: QueryRoute::DelegationHolder(_) | QueryRoute::Unrecalled,
                ..
            }
            | ShardRequest::Leases(_)
            | ShardRequest::QuietShards
            | ShardRequest::ReadLog(_)
            | ShardRequest::Quotas(_) => return Err(CallError::Malformed),
            ShardRequest::Query { query, .. } => {
                let answer = self.shard_query(to, shard, query, arrived.origin)?;
                let (origin, reply) = (arrived.origin, answer.as_ref().ok());
                let pending = self.decide_as_leader(to, shard, |_, _, store| {
                    PendingRequest::for_query(
                        view(shard, store),
                        QuerySender::Peer(origin),
                        query,
                        reply,
                    )
                })?;
                if let Some(pending) = pending {
                    return Ok(Err(pending));
                }
                self.watch_recalled(arrived, query);
                return Ok(Ok(answer?));
            }
            ShardRequest::Lease(wanted) => return self.lease(to, shard, wanted).map(Ok),
            ShardRequest::AwaitRecall(poll) => {
                self.require_majority(to, shard)?;
                let timeout = Duration::from_micros(arrived.deadline_us - self.now_us);
                return Ok(Err(PendingRequest::for_poll(*poll, timeout)));
            }
            ShardRequest::Change {
                id, client, change, ..
            } => (client.unwrap_or(id.client), change),
        };
        let elected_us = self.group(GroupId::of_shard(shard)).elected_us;
        let since = self.origin + Duration::from_micros(elected_us);
        let pending = self.decide_as_leader(to, shard, |_, _, store| {
            PendingRequest::for_change(view(shard, store), since, client, change)
        });
        pending.map(Err)
    }

    /// Steps a waiting request, if it still waits.
    pub(crate) fn resume(&mut self, node: NodeId, shard: ShardId, ticket: RequestTicket) {
        let Some(process) = self.processes.get_mut(&node) else {
            return;
        };
        if self.now_us < process.stalled_until_us {
            let delay_us = process.stalled_until_us - self.now_us;
            return self.after(delay_us, Event::Resume(node, shard, ticket));
        }
        let leader = process.memory.leaders.get_mut(&shard);
        let Some(waiting) = leader.and_then(|leader| leader.waiting.remove(&ticket)) else {
            return;
        };
        let error = if self.now_us >= waiting.arrived.deadline_us {
            CallError::Deadline
        } else if !process.leads(GroupId::of_shard(shard), self.now_us) {
            CallError::NotLeader { leader: None }
        } else {
            return self.step(waiting.arrived, waiting.pending, waiting.until_us);
        };
        self.finish(node, shard, waiting.pending, ChangeOutcome::Dropped);
        self.respond(node, waiting.arrived.caller, Response::Shard(Err(error)));
    }

    /// `timer_us` is when the timer of the request ends, if it has one.
    fn step(&mut self, arrived: ArrivedRequest, mut pending: PendingRequest, timer_us: u64) {
        let (to, shard) = (arrived.to, arrived.call.shard);
        let step = self.decide_as_leader(to, shard, |leader, now, store| {
            leader.rules.step_request(now, store, &mut pending)
        });
        let answer = match (step, &arrived.call.request) {
            (Ok(LeaderStep::Wait(ticket, until)), request) => {
                self.coverage
                    .hit(format!("leader: {} waits", request.kind()));
                let until_us = (until - self.origin).as_nanos().div_ceil(1000) as u64;
                let until_us = until_us.min(arrived.deadline_us);
                if until_us != timer_us {
                    self.after(until_us - self.now_us, Event::Resume(to, shard, ticket));
                }
                let waiting = WaitingRequest {
                    arrived,
                    pending,
                    until_us,
                };
                if let Some(leader) = self.leader_memory(to, shard) {
                    leader.waiting.insert(ticket, waiting);
                }
                return;
            }
            (Ok(LeaderStep::Recall(recall)), _) => Ok(ShardReply::Recall(recall)),
            (Ok(LeaderStep::Serve), ShardRequest::Query { query, .. }) => self
                .shard_query(to, shard, query, arrived.origin)
                .and_then(|answer| {
                    self.watch_recalled(&arrived, query);
                    Ok(answer?)
                }),
            (Ok(LeaderStep::Serve), ShardRequest::Change { id, change, .. }) => {
                match self.command(to, shard, change, arrived.origin) {
                    Ok(body) => {
                        if let Some(leader) = self.leader_memory(to, shard) {
                            leader.proposed.push((arrived.caller, pending));
                        }
                        let (change, origin) = (change.clone(), arrived.origin);
                        let known = Known::Shard { change, origin };
                        let (group, waiter) =
                            (GroupId::of_shard(shard), Waiter::Caller(arrived.caller));
                        return self.propose(to, group, Some(*id), body, known, waiter);
                    }
                    Err(error) => Err(error),
                }
            }
            (
                Ok(LeaderStep::Serve),
                ShardRequest::Lease(_)
                | ShardRequest::AwaitRecall(_)
                | ShardRequest::Leases(_)
                | ShardRequest::QuietShards
                | ShardRequest::ReadLog(_)
                | ShardRequest::Quotas(_),
            ) => Err(CallError::Malformed),
            (Err(error), _) => Err(error),
        };
        self.finish(to, shard, pending, ChangeOutcome::Dropped);
        self.respond(to, arrived.caller, Response::Shard(answer));
    }

    /// Tells the leader the outcome of a proposed change.
    pub(crate) fn change_ended(
        &mut self,
        to: NodeId,
        shard: ShardId,
        caller: Caller,
        ending: ChangeOutcome,
    ) {
        let pending = self.leader_memory(to, shard).and_then(|leader| {
            let index = leader.proposed.iter().position(|(of, _)| *of == caller)?;
            Some(leader.proposed.remove(index).1)
        });
        if let Some(pending) = pending {
            self.finish(to, shard, pending, ending);
        }
    }

    fn finish(
        &mut self,
        to: NodeId,
        shard: ShardId,
        pending: PendingRequest,
        ending: ChangeOutcome,
    ) {
        let _cannot_fail = self.decide_as_leader(to, shard, |leader, now, _| {
            leader.rules.finish_request(now, pending, ending);
            Ok(())
        });
    }

    fn lease(
        &mut self,
        to: NodeId,
        shard: ShardId,
        wanted: &LeaseRequest,
    ) -> CallResult<ShardReply> {
        self.require_majority(to, shard)?;
        let until_us = self.now_us + LEASE_MAX.as_micros() as u64;
        let group = self.group(GroupId::of_shard(shard));
        group.leader_lease = (group.term, until_us);
        let epoch = (group.term, group.late_commits);
        let reply = self.decide_as_leader(to, shard, |leader, now, store| {
            let until = now + LEASE_MAX;
            let window = LeadershipWindow { epoch, until };
            let reply = leader
                .rules
                .grant_lease(now, view(shard, store), window, wanted)?;
            // Few directories of a run grow old, so all count as old.
            let (view, date) = (view(shard, store), Time(u64::MAX >> 24));
            let record = wanted
                .recall_owner
                .map(|_| leader.rules.wanted_record(view, date, wanted.dir));
            Ok((reply, record.transpose()?.flatten()))
        });
        let (reply, record) = reply?;
        if let Some(change) = record.map(ShardChange::from) {
            let body = encode(&ShardCommand::plain(change.clone()));
            let origin = PeerRole::Server;
            let known = Known::Shard { change, origin };
            self.propose(
                to,
                GroupId::of_shard(shard),
                None,
                body,
                known,
                Waiter::Nobody,
            );
        }
        Ok(reply?)
    }

    fn leader_memory(&mut self, node: NodeId, shard: ShardId) -> Option<&mut LeaderMemory> {
        self.processes
            .get_mut(&node)?
            .memory
            .leaders
            .get_mut(&shard)
    }

    /// Lets a leader decide with the state that it knows. Resumes the requests that it wakes.
    fn decide_as_leader<T>(
        &mut self,
        node: NodeId,
        shard: ShardId,
        decide: impl FnOnce(&mut LeaderMemory, Instant, &MemoryStore) -> Result<T, Fault>,
    ) -> CallResult<T> {
        let process = self.processes.get_mut(&node).ok_or(CallError::NotHosted)?;
        let group = self.groups.get(&GroupId::of_shard(shard));
        let store = group.ok_or(CallError::NotHosted)?.known_to(node);
        let leader = process.memory.leaders.entry(shard).or_insert_with(|| {
            let entropy = self.random.word();
            let mut rules = ShardLeader::new(shard, entropy);
            if entropy.is_multiple_of(3) {
                rules.limit_holders(0);
            }
            LeaderMemory {
                rules,
                waiting: BTreeMap::new(),
                proposed: Vec::new(),
            }
        });
        let decided = decide(
            leader,
            self.origin + Duration::from_micros(self.now_us),
            store,
        );
        for ticket in leader.rules.take_woken() {
            self.after(0, Event::Resume(node, shard, ticket));
        }
        decided.map_err(|fault| {
            self.violate(|| format!("the leader of shard {shard} met a fault: {fault}"));
            CallError::NotHosted
        })
    }
}

/// The time only ends delegations, which `chaos/mount-sim` simulates, and records of long leases.
fn view(shard: ShardId, store: &MemoryStore) -> ShardView<'_> {
    let steady = Time(0);
    ShardView {
        shard,
        store,
        steady,
    }
}
