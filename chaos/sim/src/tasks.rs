//! A single-threaded executor without a clock. It polls tasks in the order in which they were
//! woken.
//!
//! Clients, the transaction driver and the collector are futures. They wait for [`Slot`]s, which
//! events of the simulation fill.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use eggs_proto::NodeId;
use parking_lot::Mutex;

type Ready = Arc<Mutex<VecDeque<u64>>>;
type Work = Pin<Box<dyn Future<Output = ()>>>;

#[derive(Default)]
pub struct Tasks {
    tasks: BTreeMap<u64, (NodeId, Work)>,
    next: u64,
    ready: Ready,
}

struct Handle {
    task: u64,
    ready: Ready,
}

impl Wake for Handle {
    fn wake(self: Arc<Self>) {
        let mut ready = self.ready.lock();
        ready.push_back(self.task);
    }
}

impl Tasks {
    /// Starts a task that belongs to a process or client.
    pub fn spawn(&mut self, owner: NodeId, work: impl Future<Output = ()> + 'static) {
        let task = self.next;
        self.next += 1;
        self.tasks.insert(task, (owner, Box::pin(work)));
        Waker::from(self.handle(task)).wake();
    }

    pub fn kill(&mut self, owner: NodeId) {
        self.tasks.retain(|_, (of, _)| *of != owner);
    }

    /// Polls until all tasks wait.
    pub fn run(&mut self) {
        while let Some(task) = self.next_ready() {
            let waker = Waker::from(self.handle(task));
            let Some((_, work)) = self.tasks.get_mut(&task) else {
                continue; // ended or killed
            };
            let mut context = Context::from_waker(&waker);
            if work.as_mut().poll(&mut context).is_ready() {
                self.tasks.remove(&task);
            }
        }
    }

    pub fn len(&self) -> usize {
        self.tasks.len()
    }

    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }

    fn next_ready(&self) -> Option<u64> {
        let mut ready = self.ready.lock();
        ready.pop_front()
    }

    fn handle(&self, task: u64) -> Arc<Handle> {
        let ready = self.ready.clone();
        Arc::new(Handle { task, ready })
    }
}

/// A slot for one value that a task waits for.
#[derive(Debug)]
pub struct Slot<T>(Rc<RefCell<Inner<T>>>);

#[derive(Debug)]
struct Inner<T> {
    value: Option<T>,
    waker: Option<Waker>,
}

impl<T> Slot<T> {
    pub fn new() -> Self {
        let inner = Inner {
            value: None,
            waker: None,
        };
        Self(Rc::new(RefCell::new(inner)))
    }

    /// Fills the slot. Later values are ignored.
    pub fn fill(&self, value: T) {
        let mut inner = self.0.borrow_mut();
        if inner.value.is_none() {
            inner.value = Some(value);
            if let Some(waker) = inner.waker.take() {
                waker.wake();
            }
        }
    }
}

impl<T> Default for Slot<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Clone for Slot<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> Future for Slot<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let mut inner = self.0.borrow_mut();
        match inner.value.take() {
            Some(value) => Poll::Ready(value),
            None => {
                inner.waker = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }
}
