//! Runs a plan on a simulated cluster, and checks the cluster again after it has recovered.

use std::rc::Rc;

use eggs_machine::{Entry, MemoryStore};
use eggs_proto::hello::PeerRole;
use eggs_proto::{GroupId, NodeId, ProcessRole};

use crate::announce::announce;
use crate::client::Client;
use crate::collector::collect_for_ever;
use crate::coverage::Coverage;
use crate::driver::drive;
use crate::group::Group;
use crate::operations::{delete_all_snapshots, operate};
use crate::plan::{Config, Operation, Plan, What};
use crate::random::Random;
use crate::repairer::repair_for_ever;
use crate::sim::Sim;
use crate::tasks::Tasks;
use crate::totals::keep_totals;
use crate::world::{Action, Event, World};

pub const CLIENTS: u32 = 8;
/// One more client, which may only write below one directory. It runs one in 25 operations.
pub const RESTRICTED: NodeId = NodeId::new(ProcessRole::Client, CLIENTS);
/// Longest run of operations after the last fault, in seconds.
const DAWDLE_S: u64 = 1500;
/// Longest wait for open transactions, in seconds.
const REST_S: u64 = 120;
/// After this time all leftovers have expired, in seconds: transient files, capabilities, and clock
/// errors.
const LIFE_S: u64 = 600 + 300;
/// Time for the collector after that, in seconds.
const COLLECT_S: u64 = 900;

/// Result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    pub wrong: Option<String>,
    /// End of the run, in milliseconds since its beginning.
    pub ended_ms: u64,
    /// Hash of all events.
    pub hash: u64,
    pub events: u64,
    pub acknowledged: u64,
    pub coverage: Coverage,
    /// The last events as text, in verbose runs.
    pub lines: Vec<String>,
}

struct Run {
    sim: Sim,
    tasks: Tasks,
    plan: Plan,
    clients: Vec<Rc<Client>>,
    /// The client for mistaken servers.
    server: Rc<Client>,
    /// Seeds for clients that start later.
    random: Random,
}

/// Runs until the plan is finished, or until the first violation.
pub fn run(config: &Config) -> Report {
    let mut run = begin(config, false);
    run.whole(config.seconds);
    run.report()
}

/// Runs a plan, and returns the logs of all groups.
pub fn record(config: &Config) -> Vec<Log> {
    let mut run = begin(config, true);
    run.until(config.seconds);
    run.sim.with(|world| {
        let groups = std::mem::take(&mut world.groups).into_values();
        let log = |group: Group| Log {
            group: group.id,
            entries: group.log.unwrap_or_default(),
            state: group.state,
        };
        groups.map(log).collect()
    })
}

/// The log of a group, with its final state.
#[derive(Clone, Debug)]
pub struct Log {
    pub group: GroupId,
    /// Entries in order.
    pub entries: Vec<Entry>,
    /// The state after all entries.
    pub state: MemoryStore,
}

fn begin(config: &Config, keep_logs: bool) -> Run {
    let plan = Plan::new(config.seed, config.seconds, config.workload);
    let mut world = World::new(config.seed, config.verbose);
    world.oracle.keep_ms_min = plan.keep_ms;
    world.oracle.versions_may_count = plan.versions_count;
    world.keep_logs = keep_logs;
    world.populate();
    world.preamble();
    for (index, item) in plan.items.iter().enumerate() {
        let wanted = config
            .only
            .as_ref()
            .is_none_or(|only| only.contains(&index));
        if wanted {
            world.after(item.at_ms * 1000, Event::Planned(index));
        }
    }
    world.after(1_000_000, Event::Check);
    let mut random = Random::new(config.seed.rotate_left(32) ^ 0xc11e_4775);
    let sim = Sim::new(world);
    let client = |index| {
        let node = NodeId::new(ProcessRole::Client, index);
        Rc::new(Client::new(
            sim.clone(),
            node,
            PeerRole::Client,
            &mut random,
        ))
    };
    let clients = (0..=CLIENTS).map(client).collect();
    let node = NodeId::new(ProcessRole::Gc, 1);
    let server = Rc::new(Client::new(
        sim.clone(),
        node,
        PeerRole::Server,
        &mut random,
    ));
    Run {
        sim,
        server,
        tasks: Tasks::default(),
        plan,
        clients,
        random,
    }
}

impl Run {
    fn whole(&mut self, seconds: u64) {
        self.until(seconds);
        self.sim.with(World::mend_all);
        // Writers may wait for as long as their transient file lives.
        self.wait_for(|world| world.open_operations == 0, DAWDLE_S);
        let rests = |world: &mut World| {
            world.oracle.is_quiet() && world.is_reported() && world.is_all_heard()
        };
        self.wait_for(rests, REST_S);
        if self.is_wrong() {
            return;
        }
        self.sim.with(World::check_at_rest);
        // All leftovers expire now, and the collector must remove them.
        let expired = self.sim.with(|world| world.elapsed_ms()) / 1000 + LIFE_S;
        self.until(expired);
        // Snapshots have outlived all old versions. Their space must come back, too.
        self.sim.with(World::check_snapshots);
        let client = self.clients[0].clone();
        (self.tasks).spawn(
            client.node,
            async move { delete_all_snapshots(&client).await },
        );
        self.wait_for(World::is_collected, COLLECT_S);
        let ends = |world: &mut World| rests(world) && world.is_collected();
        self.wait_for(ends, REST_S);
        if !self.is_wrong() {
            self.sim.with(World::check_collected);
        }
    }

    /// Runs the simulation until the condition holds, or for `seconds`.
    fn wait_for(&mut self, is_so: impl Fn(&mut World) -> bool, seconds: u64) {
        for _ in 0..seconds {
            if self.is_wrong() || self.sim.with(&is_so) {
                return;
            }
            let next = self.sim.with(|world| world.elapsed_ms()) / 1000 + 1;
            self.until(next);
        }
    }

    fn is_wrong(&self) -> bool {
        self.sim.with(|world| world.wrong.is_some())
    }

    /// Runs the simulation up to a time.
    fn until(&mut self, seconds: u64) {
        let end_us = crate::world::BEGIN_US + seconds * 1_000_000;
        loop {
            let event = self.sim.with(|world| world.next_event(end_us));
            let Some(event) = event else { break };
            self.sim.with(|world| world.handle(event));
            self.act();
            self.tasks.run();
            self.act();
            if self.is_wrong() {
                return;
            }
        }
        self.sim
            .with(|world| world.now_us = world.now_us.max(end_us));
    }

    fn act(&mut self) {
        loop {
            let actions = self.sim.with(|world| std::mem::take(&mut world.actions));
            if actions.is_empty() {
                return;
            }
            for action in actions {
                match action {
                    Action::Kill(node) => self.tasks.kill(node),
                    Action::Drive(node, transaction) => {
                        self.tasks
                            .spawn(node, drive(self.sim.clone(), node, transaction));
                    }
                    Action::Operate(index) => self.operate(index),
                    Action::Serve(node) => self.serve(node),
                }
            }
        }
    }

    /// Starts the background tasks of a process.
    fn serve(&mut self, node: NodeId) {
        let mut client = || {
            let (sim, role) = (self.sim.clone(), PeerRole::Server);
            Client::new(sim, node, role, &mut self.random)
        };
        match node.role() {
            ProcessRole::Gc => {
                self.tasks.spawn(node, collect_for_ever(client()));
                self.tasks.spawn(node, repair_for_ever(client()));
            }
            ProcessRole::Registry | ProcessRole::Cdc | ProcessRole::Blocks => {
                self.tasks.spawn(node, announce(client()));
            }
            ProcessRole::Shard => {
                self.tasks.spawn(node, announce(client()));
                self.tasks.spawn(node, keep_totals(client()));
            }
            ProcessRole::Client => {}
        }
    }

    fn operate(&mut self, index: usize) {
        let Some(item) = self.plan.items.get(index).copied() else {
            return;
        };
        match item.what {
            What::Break(fault) => {
                let clock_ms_max = self.plan.clock_ms_max;
                self.sim
                    .with(|world| world.break_something(fault, item.dice, clock_ms_max));
            }
            What::Operate(operation) => {
                let who = (item.dice % u64::from(3 * CLIENTS + 1) / 3) as usize;
                let client = match operation {
                    Operation::Meddle
                    | Operation::SetDisk
                    | Operation::Repair
                    | Operation::Convert => self.server.clone(),
                    Operation::CreateFile
                    | Operation::WriteFile
                    | Operation::Symlink
                    | Operation::Unlink
                    | Operation::RenameHere
                    | Operation::MakeDirectory
                    | Operation::RemoveDirectory
                    | Operation::Move
                    | Operation::Lookup
                    | Operation::List
                    | Operation::Read
                    | Operation::SetAttributes
                    | Operation::SetPolicy
                    | Operation::Undelete
                    | Operation::JuggleOver
                    | Operation::JuggleUnder
                    | Operation::Xattrs
                    | Operation::Edit
                    | Operation::Draft
                    | Operation::Lock
                    | Operation::Lease
                    | Operation::TakeSnapshot
                    | Operation::ReadSnapshot
                    | Operation::DeleteSnapshot
                    | Operation::Cheat => self.clients[who].clone(),
                };
                self.sim.with(|world| world.open_operations += 1);
                let work = operate(client.clone(), operation, item.dice);
                self.tasks.spawn(client.node, work);
            }
        }
    }

    fn report(self) -> Report {
        self.sim.with(|world| Report {
            wrong: world.wrong.take(),
            ended_ms: world.elapsed_ms(),
            hash: world.trace.hash(),
            events: world.trace.events(),
            acknowledged: world.oracle.acknowledged,
            coverage: std::mem::take(&mut world.coverage),
            lines: world.trace.lines().map(str::to_owned).collect(),
        })
    }
}
