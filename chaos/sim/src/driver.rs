//! Executes what the coordinator's drivers decide: [`eggs_cdc::TransactionDriver`] is that of
//! `eggscdc`.

use std::time::Duration;

use eggs_cdc::{
    DriverAction, DriverClocks, DriverEnd, DriverEvent, StepOutcome, TransactionDriver,
    TransactionOutcome,
};
use eggs_machine::Command;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::ShardCall;
use eggs_proto::{CallError, GroupId, NodeId, TransactionId};

use crate::group::Known;
use crate::message::{Request, Response};
use crate::sim::Sim;
use crate::world::{Action, World};

/// How long one replica may take to answer.
const ATTEMPT_US: u64 = 2_000_000;

/// Drives a transaction until it ends, or until the leadership of the process ends.
pub(crate) async fn drive(sim: Sim, process: NodeId, transaction: TransactionId) {
    let term = sim.with(|world| world.driven_term(process));
    let shell = DriverShell { sim, process, term };
    shell.run(transaction).await;
    shell.sim.with(|world| {
        if world.driven_term(process) == term {
            world.driver_ended(process, transaction);
        }
    });
}

struct DriverShell {
    sim: Sim,
    process: NodeId,
    /// The leadership to which the driver belongs.
    term: u64,
}

impl DriverShell {
    async fn run(&self, transaction: TransactionId) {
        let mut driver = TransactionDriver::new(transaction);
        let mut event = DriverEvent::Resumed;
        let mut leader = None;
        while let Some(action) = self.next(&mut driver, event) {
            event = match action {
                DriverAction::Ask(call) => self.ask(&call, &mut leader).await,
                DriverAction::Pause(pause) => {
                    self.sim.sleep_us(pause.as_micros() as u64).await;
                    DriverEvent::Resumed
                }
                DriverAction::Propose(header, command) => {
                    let body = command.encode();
                    let (command, known) = (Command { header, body }, Known::Cdc(command));
                    let proposed = self.sim.propose(self.process, GroupId::CDC, command, known);
                    match proposed.await {
                        Some(reply) => DriverEvent::Applied(reply),
                        None => DriverEvent::NotApplied,
                    }
                }
                DriverAction::Tell(request, outcome) => {
                    self.sim.with(|world| {
                        // The log has to come to the same outcome.
                        if let Err(what) = world.see_outcome(request, &outcome) {
                            world.violate(|| format!("cdc: {what}"));
                        }
                        world.tell(self.process, request, &outcome);
                    });
                    DriverEvent::Resumed
                }
                DriverAction::End(end) => return self.end(transaction, end),
            };
        }
    }

    /// The next action; `None` if the process no longer leads.
    fn next(&self, driver: &mut TransactionDriver, event: DriverEvent) -> Option<DriverAction> {
        self.sim.with(|world| {
            let process = world.processes.get(&self.process)?;
            let leads = process.leads(GroupId::CDC, world.now_us);
            if !leads || process.memory.driven_term != self.term {
                return None;
            }
            let clocks = DriverClocks {
                group: world.clock(self.process, GroupId::CDC),
                monotonic: Duration::from_micros(world.now_us),
            };
            let state = world.group(GroupId::CDC).known_to(self.process);
            match driver.next_action(event, clocks, state) {
                Ok(action) => Some(action),
                Err(fault) => {
                    world.violate(|| format!("{driver:?} met a fault: {fault}"));
                    None
                }
            }
        })
    }

    /// Asks the replicas of a shard once, first the one that is said to lead.
    async fn ask(&self, call: &ShardCall, leader: &mut Option<NodeId>) -> DriverEvent {
        let group = GroupId::of_shard(call.shard);
        let first = leader.take().or_else(|| {
            self.sim.with(|world| {
                world.ensure_group(group);
                world.group(group).leader
            })
        });
        let mut replicas = crate::group::members(group);
        replicas.sort_by_key(|node| Some(*node) != first);
        for node in replicas {
            let request = Request::Shard {
                call: call.clone(),
                origin: PeerRole::Server,
            };
            let answer = self.sim.call(self.process, node, request, ATTEMPT_US).await;
            let Some(Response::Shard(answer)) = answer else {
                continue;
            };
            if let Err(CallError::NotLeader { leader: named }) = &answer {
                *leader = *named;
            }
            if let Some(outcome) = StepOutcome::from_answer(answer) {
                return DriverEvent::Answered(outcome);
            }
        }
        DriverEvent::NotAnswered
    }

    fn end(&self, transaction: TransactionId, end: DriverEnd) {
        self.sim.with(|world| match end {
            DriverEnd::Finished { request, outcome } => {
                if outcome == TransactionOutcome::Stuck {
                    world.violate(|| format!("{transaction} is stuck"));
                }
                world.tell(self.process, request, &outcome);
            }
            DriverEnd::Unknown => {}
            DriverEnd::UnexpectedReply => {
                world.violate(|| format!("the coordinator answered nonsense to {transaction}"));
            }
        });
    }
}

impl World {
    fn driven_term(&self, node: NodeId) -> u64 {
        let process = self.processes.get(&node);
        process.map_or(0, |process| process.memory.driven_term)
    }

    /// Leaders of the coordinator look for transactions that have no driver.
    pub(crate) fn search_transactions(&mut self, node: NodeId) {
        self.with_driven(node, |driven, state| driven.find_undriven(state));
    }

    /// A transaction was begun by a process that leads the coordinator.
    pub(crate) fn transaction_begun(&mut self, node: NodeId, transaction: TransactionId) {
        self.with_driven(node, |driven, _| {
            Ok(driven.begin_driving(transaction).into_iter().collect())
        });
    }

    fn driver_ended(&mut self, node: NodeId, transaction: TransactionId) {
        self.with_driven(node, |driven, state| driven.end_driving(transaction, state));
    }

    /// Starts drivers for the transactions that `decide` names.
    fn with_driven(
        &mut self,
        node: NodeId,
        decide: impl FnOnce(
            &mut eggs_cdc::DrivenTransactions,
            &eggs_machine::MemoryStore,
        ) -> Result<Vec<TransactionId>, eggs_machine::Fault>,
    ) {
        let (process, group) = (self.processes.get_mut(&node), &self.groups);
        let (Some(process), Some(group)) = (process, group.get(&GroupId::CDC)) else {
            return;
        };
        if !process.leads(GroupId::CDC, self.now_us) {
            return;
        }
        match decide(&mut process.memory.driven, group.known_to(node)) {
            Ok(found) => {
                let drive = |transaction| Action::Drive(node, transaction);
                self.actions.extend(found.into_iter().map(drive));
            }
            Err(fault) => self.violate(|| format!("pending transactions: {fault}")),
        }
    }
}
