//! One run: starts the mounts and their programs, injects faults, and schedules all tasks.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::task::{Context, Waker};

use eggs_proto::{DRAFT_MS, LOCK_LEASE_MS};

use crate::cluster::SimShard;
use crate::dice::Dice;
use crate::kernel::run_programs;
use crate::mount::SimMount;
use crate::oracle::{MountPromise, Oracle, Violation};
use crate::plan::{PlantedBug, RunPlan};
use crate::world::{SimTask, World};

/// Whether a run describes what happens. That does not change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TraceMode {
    /// It does not.
    Silent,
    /// It does.
    Traced,
}

/// The result of a run.
#[derive(Debug)]
pub struct RunReport {
    /// The first broken promise. It ends the run.
    pub violation: Option<Violation>,
    /// The number of writes that a `close` or `fsync` has acknowledged.
    pub acknowledged: usize,
    /// A line for each event. `#7` is the write whose bytes have the value 7.
    pub trace: Vec<String>,
}

/// Runs the programs and faults that a seed stands for.
pub fn simulate(seed: u64, bug: Option<PlantedBug>, mode: TraceMode) -> RunReport {
    let dice = Dice::new(seed);
    let plan = RunPlan::draw(&dice, bug);
    let world = Rc::new(World {
        plan,
        dice,
        now_ms: Cell::new(0),
        wake_ms: Cell::new(0),
        spawned: RefCell::default(),
        paused: Cell::new((0, 0)),
        crashed: Cell::new(None),
        shard: RefCell::new(SimShard::new()),
        oracle: RefCell::new(Oracle::new(plan)),
        trace: (mode == TraceMode::Traced).then(|| RefCell::new(vec![format!("{plan:?}")])),
        numbers: Cell::new(0),
    });
    let mounts = [
        start_host(&world, false),
        start_host(&world, plan.contained),
    ];
    world.spawn_background(0, inject_faults(world.clone(), mounts));
    world.spawn_background(0, collect(world.clone()));
    schedule(&world);
    if world.oracle.borrow().violation.is_none() {
        world
            .shard
            .borrow_mut()
            .set_clock(world.now_ms.get() + DRAFT_MS);
        world.collect();
        world.oracle.borrow_mut().finish(&world.shard.borrow());
    }
    let oracle = world.oracle.borrow();
    RunReport {
        violation: oracle.violation.clone(),
        acknowledged: oracle.acknowledged(),
        trace: world.trace.as_ref().map(RefCell::take).unwrap_or_default(),
    }
}

fn start_host(world: &Rc<World>, is_contained: bool) -> Rc<SimMount> {
    let mount = SimMount::start(world, is_contained);
    for _ in 0..=world.dice.below(2) {
        world.spawn(
            mount.id,
            run_programs(mount.clone(), 2 + world.dice.below(5)),
        );
    }
    mount
}

async fn collect(world: Rc<World>) {
    loop {
        world.sleep(1000).await;
        world.collect();
    }
}

async fn inject_faults(world: Rc<World>, mounts: [Rc<SimMount>; 2]) {
    let pick_victim = async || {
        let victim = &mounts[world.dice.below(2) as usize];
        world.sleep(world.dice.pick(&[0, 100, 400])).await;
        if world.dice.percent(70) {
            world.wait_until(|| victim.has_draft()).await;
        }
        world.sleep(world.dice.below(40)).await;
        victim
    };
    if world.plan.pause {
        let victim = pick_victim().await;
        victim.note(|| "pauses".to_owned());
        world.oracle.borrow_mut().is_disturbed = true;
        world
            .paused
            .set((victim.id, world.now_ms.get() + DRAFT_MS + 3000));
    }
    if world.plan.crash {
        let victim = pick_victim().await;
        victim.note(|| "crashes".to_owned());
        world.oracle.borrow_mut().crashed(victim.id);
        world.crashed.set(Some(victim.id));
        start_host(&world, victim.is_contained);
    }
}

/// Runs tasks in the order of their times, until only those of the background are left.
fn schedule(world: &World) {
    let mut tasks: BTreeMap<(u64, u64), SimTask> = BTreeMap::new();
    let slot = |at_ms| (at_ms, world.dice.below(u64::MAX));
    loop {
        for task in world.spawned.take() {
            tasks.insert(slot(world.now_ms.get()), task);
        }
        let is_over = tasks.values().all(|task| task.is_background)
            || world.oracle.borrow().violation.is_some();
        let Some(((now_ms, _), mut task)) = tasks.pop_first().filter(|_| !is_over) else {
            return;
        };
        world.now_ms.set(now_ms);
        world.shard.borrow_mut().set_clock(now_ms);
        let (paused, until_ms) = world.paused.get();
        if now_ms >= LOCK_LEASE_MS {
            world
                .oracle
                .borrow_mut()
                .fail(MountPromise::Sound, "the run does not end".to_owned());
        } else if world.crashed.get() == Some(task.mount) {
            drop(task);
        } else if task.mount == paused && now_ms < until_ms {
            tasks.insert(slot(until_ms), task);
        } else if task
            .future
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_pending()
        {
            tasks.insert(slot(world.wake_ms.get()), task);
        }
    }
}
