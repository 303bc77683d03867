//! Simulated time, tasks and chance. Each `await` lets all other tasks run.

use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;

use crate::cluster::SimShard;
use crate::dice::Dice;
use crate::oracle::Oracle;
use crate::plan::RunPlan;

pub(crate) struct SimTask {
    /// The mount with which it stands still or ends; 0 for none.
    pub mount: u64,
    /// Whether the run may end before it.
    pub is_background: bool,
    pub future: Pin<Box<dyn Future<Output = ()>>>,
}

/// All that tasks share.
pub(crate) struct World {
    pub plan: RunPlan,
    pub dice: Dice,
    pub now_ms: Cell<u64>,
    /// When the task that has just run wants to continue.
    pub wake_ms: Cell<u64>,
    pub spawned: RefCell<Vec<SimTask>>,
    /// A mount that stands still, and until when.
    pub paused: Cell<(u64, u64)>,
    pub crashed: Cell<Option<u64>>,
    pub shard: RefCell<SimShard>,
    pub oracle: RefCell<Oracle>,
    pub trace: Option<RefCell<Vec<String>>>,
    pub numbers: Cell<u64>,
}

impl World {
    /// A number for a mount, process, handle or request. It is never 0.
    pub fn number(&self) -> u64 {
        self.numbers.set(self.numbers.get() + 1);
        self.numbers.get()
    }

    pub fn note(&self, mount: u64, line: impl FnOnce() -> String) {
        if let Some(trace) = &self.trace {
            let line = format!("{:6} ms  mount {mount}  {}", self.now_ms.get(), line());
            trace.borrow_mut().push(line);
        }
    }

    pub fn spawn(&self, mount: u64, future: impl Future<Output = ()> + 'static) {
        self.add_task(mount, false, Box::pin(future));
    }

    pub fn spawn_background(&self, mount: u64, future: impl Future<Output = ()> + 'static) {
        self.add_task(mount, true, Box::pin(future));
    }

    fn add_task(&self, mount: u64, is_background: bool, future: Pin<Box<dyn Future<Output = ()>>>) {
        self.spawned.borrow_mut().push(SimTask {
            mount,
            is_background,
            future,
        });
    }

    pub async fn sleep(&self, ms: u64) {
        self.wake_ms.set(self.now_ms.get() + ms);
        let mut has_slept = false;
        std::future::poll_fn(|_| match std::mem::replace(&mut has_slept, true) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        })
        .await;
    }

    /// Mostly a short delay, but sometimes one in which another host does several things.
    pub async fn dawdle(&self) {
        let most = self.dice.pick(&[2, 2, 2, 2, 2, 2, 2, 8, 8, 40]);
        self.sleep(self.dice.below(most)).await;
    }

    pub async fn wait_until(&self, mut is_ready: impl FnMut() -> bool) {
        let began = self.now_ms.get();
        while !is_ready() {
            self.sleep(1 + ((self.now_ms.get() - began) / 16).min(50))
                .await;
        }
    }
}

/// A mutex that serves tasks in the order in which they have asked.
#[derive(Clone, Default)]
pub(crate) struct TurnQueue(Rc<(Cell<u64>, Cell<u64>)>);

/// A place in a [`TurnQueue`]. Dropping it lets the next task in.
pub(crate) struct QueueTicket(TurnQueue, u64);

impl TurnQueue {
    pub fn ticket(&self) -> QueueTicket {
        let (given, _) = &*self.0;
        QueueTicket(self.clone(), given.replace(given.get() + 1))
    }
}

impl QueueTicket {
    pub async fn wait(self, world: &World) -> Self {
        let (_, served) = &*self.0.0;
        world.wait_until(|| served.get() == self.1).await;
        self
    }
}

impl Drop for QueueTicket {
    fn drop(&mut self) {
        let (_, served) = &*self.0.0;
        served.set(self.1 + 1);
    }
}
