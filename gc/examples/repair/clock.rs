//! Simulated time, in microseconds.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Wake, Waker};

use tokio::sync::oneshot;

#[derive(Default)]
pub struct VirtualClock {
    now: Cell<u64>,
    timers: RefCell<BTreeMap<u64, Vec<oneshot::Sender<()>>>>,
}

#[derive(Default)]
struct WakeFlag(AtomicBool);

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Relaxed);
    }
}

impl VirtualClock {
    pub fn now(&self) -> u64 {
        self.now.get()
    }

    pub async fn until(&self, time: u64) {
        let (timer, fired) = oneshot::channel();
        self.timers
            .borrow_mut()
            .entry(time.max(self.now()))
            .or_default()
            .push(timer);
        let _dropped = fired.await;
    }

    /// Runs the work to its end. Time jumps whenever all of it waits.
    pub fn run(&self, work: impl Future) {
        let (mut work, woken) = (pin!(work), Arc::new(WakeFlag::default()));
        let waker = Waker::from(woken.clone());
        while work
            .as_mut()
            .poll(&mut Context::from_waker(&waker))
            .is_pending()
        {
            if !woken.0.swap(false, Relaxed) {
                let (time, _timers) = self.timers.borrow_mut().pop_first().expect("no deadlock");
                self.now.set(time);
            }
        }
    }
}

/// A disk, a processor or a limit that serves one job after the other.
#[derive(Clone, Default)]
pub struct JobQueue(Cell<u64>);

impl JobQueue {
    /// Adds a job and returns when it ends.
    pub fn serve(&self, now: u64, micros: u64) -> u64 {
        self.0.set(self.0.get().max(now) + micros);
        self.0.get()
    }
}
