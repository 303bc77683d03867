//! The threads of one disk, and the queues of their jobs.
//!
//! A thread starts when a job waits and no thread is idle. It ends after [`IDLE`] without a job.
//!
//! **Invariant:** no kind of work occupies all threads. So reads continue while writes wait for an
//! fsync, and vice versa.
//!
//! **Invariant:** each kind of work has a bounded queue, and the urgent kinds take turns.
//!
//! **Invariant:** repair and scrubbing have one thread each, and start a job when the disk is idle.
//! So a client waits for at most one job of each. On a busy disk they keep a part of the time: see
//! [`TIMEOUT_FACTOR`].
//!
//! **Invariant:** a kind of work without progress for [`STUCK`] refuses new jobs, and cancels
//! queued ones. So a stuck disk does not collect requests.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_proto::hello::PeerRole;
use parking_lot::{Condvar, Mutex, MutexGuard};

const THREADS_MAX: usize = 8;
/// Most threads of each kind of work, in the order of the kinds.
const THREADS_PER_KIND_MAX: [usize; KINDS] = [THREADS_MAX - 2, THREADS_MAX - 2, 2, 1, 1];
/// Time without progress after which queued work counts as stuck. A disk with 200 MB/s writes six
/// of the largest blocks in this time. A slower one sheds load.
const STUCK: Duration = Duration::from_secs(3);
/// How long a kind gives way to the kinds before it, in durations of its own last job. Repair gets
/// a quarter of a busy disk's time, and scrubbing a twentieth.
const TIMEOUT_FACTOR: [u32; KINDS] = [0, 0, 0, 3, 19];
/// No job gives way for longer.
const TIMEOUT_MAX: Duration = Duration::from_secs(1);
/// Idle time after which a thread ends.
const IDLE: Duration = Duration::from_secs(10);
/// Small stacks suffice, because threads keep large buffers on the heap.
const STACK_BYTES: usize = 256 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WorkKind {
    /// Reads of pages for a client.
    Read,
    /// Writes and erasures.
    Write,
    /// Lists of blocks, and maintenance.
    Background,
    /// Reads and writes of the collectors, which rebuild and move blocks.
    Repair,
    /// Checks of blocks, which are never urgent.
    Scrub,
}

impl WorkKind {
    /// The kind of a read or write. The only servers that ask for them are the collectors.
    pub const fn for_role(self, role: PeerRole) -> Self {
        match role {
            PeerRole::Client => self,
            PeerRole::Server => Self::Repair,
        }
    }
}

const KINDS: usize = 5;

/// The queue is full, or the disk is stuck.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Overloaded;

type Job = Box<dyn FnOnce() + Send>;

pub(crate) struct DiskThreads(Arc<PoolShared>);

struct PoolShared {
    name: String,
    queue_max: usize,
    state: Mutex<PoolState>,
    wake: Condvar,
}

struct PoolState {
    queues: [VecDeque<Job>; KINDS],
    /// Time of the last progress of each kind: a job began, ended, or joined an empty queue.
    moved: [Instant; KINDS],
    running: [usize; KINDS],
    /// How long the next job of each kind gives way.
    timeout: [Duration; KINDS],
    /// The kind that ran last.
    turn: usize,
    threads: usize,
    idle: usize,
    stopping: bool,
}

impl DiskThreads {
    /// Creates a pool. Its threads are called `name`, and at most `queue_max` jobs of each kind
    /// wait.
    pub fn new(name: String, queue_max: usize) -> Self {
        Self(Arc::new(PoolShared {
            name,
            queue_max,
            state: Mutex::new(PoolState {
                queues: Default::default(),
                moved: [Instant::now(); KINDS],
                running: [0; KINDS],
                timeout: [Duration::ZERO; KINDS],
                turn: 0,
                threads: 0,
                idle: 0,
                stopping: false,
            }),
            wake: Condvar::new(),
        }))
    }

    /// Returns true if jobs of this kind wait for a stuck disk.
    pub fn is_stuck(&self, work: WorkKind) -> bool {
        self.0.state.lock().is_stuck(work as usize)
    }

    /// Returns true if a job reads or writes blocks for a client or for repair.
    pub fn is_working(&self) -> bool {
        let running = self.0.state.lock().running;
        let kinds = [WorkKind::Read, WorkKind::Write, WorkKind::Repair];
        kinds.iter().any(|kind| running[*kind as usize] > 0)
    }

    /// Starts no further job. Returns true if none runs any more.
    pub fn stop_jobs(&self) -> bool {
        let mut state = self.0.state.lock();
        state.stopping = true;
        self.0.wake.notify_all();
        state.running == [0; KINDS]
    }

    /// Queues a job. Fails if the queue is full or the disk is stuck.
    pub fn submit_job(
        &self,
        work: WorkKind,
        job: impl FnOnce() + Send + 'static,
    ) -> Result<(), Overloaded> {
        let mut state = self.0.state.lock();
        let kind = work as usize;
        if state.queues[kind].len() >= self.0.queue_max || state.is_stuck(kind) {
            return Err(Overloaded);
        }
        if state.queues[kind].is_empty() {
            state.moved[kind] = Instant::now();
        }
        state.queues[kind].push_back(Box::new(job));
        let waiting: usize = state.queues.iter().map(VecDeque::len).sum();
        if waiting <= state.idle || state.threads == THREADS_MAX {
            self.0.wake.notify_one();
        } else {
            state.threads += 1;
            drop(state);
            self.0.start_thread();
        }
        Ok(())
    }
}

impl Drop for DiskThreads {
    /// Running jobs finish; queued ones are dropped.
    fn drop(&mut self) {
        self.stop_jobs();
    }
}

impl PoolShared {
    fn start_thread(self: &Arc<Self>) {
        let shared = self.clone();
        let thread = std::thread::Builder::new()
            .name(self.name.clone())
            .stack_size(STACK_BYTES);
        if let Err(error) = thread.spawn(move || shared.run_worker()) {
            // The job waits for another thread, or its request expires.
            self.state.lock().threads -= 1;
            tracing::warn!(disk = self.name, %error, "cannot start a thread");
        }
    }

    /// The main loop of a thread.
    fn run_worker(&self) {
        let mut state = self.state.lock();
        while let Some((kind, job)) = self.wait_for_job(&mut state) {
            // Another thread has to watch the jobs that still give way.
            if (0..KINDS).any(|kind| state.can_start(kind)) {
                self.wake.notify_one();
            }
            drop(state);
            let began = Instant::now();
            // The panic was logged. The waiting request notices the closed channel.
            let _ = catch_unwind(AssertUnwindSafe(job));
            state = self.state.lock();
            state.finish_job(kind, began, Instant::now());
        }
        state.threads -= 1;
    }

    /// Waits for a job that may run. Returns `None` after [`IDLE`] without one.
    fn wait_for_job(&self, state: &mut MutexGuard<'_, PoolState>) -> Option<(usize, Job)> {
        let end = Instant::now() + IDLE;
        while !state.stopping {
            let now = Instant::now();
            if let Some(job) = state.next_job(now) {
                return Some(job);
            }
            let waiting = (0..KINDS).filter(|kind| state.can_start(*kind));
            let due = waiting.map(|kind| state.due_at(kind)).min();
            let until = due.or((now < end).then_some(end))?;
            state.idle += 1;
            self.wake.wait_until(state, until);
            state.idle -= 1;
        }
        None
    }
}

impl PoolState {
    fn can_start(&self, kind: usize) -> bool {
        !self.queues[kind].is_empty() && self.running[kind] < THREADS_PER_KIND_MAX[kind]
    }

    fn is_stuck(&self, kind: usize) -> bool {
        !self.queues[kind].is_empty() && self.moved[kind].elapsed() >= STUCK
    }

    /// When the next job of a kind runs even on a busy disk.
    fn due_at(&self, kind: usize) -> Instant {
        self.moved[kind] + self.timeout[kind]
    }

    fn may_run(&self, kind: usize, now: Instant) -> bool {
        let is_idle = |other: usize| self.running[other] == 0 && self.queues[other].is_empty();
        self.can_start(kind) && (now >= self.due_at(kind) || (0..kind).all(is_idle))
    }

    /// Takes the next job; the kinds take turns.
    fn next_job(&mut self, now: Instant) -> Option<(usize, Job)> {
        let mut kinds = (1..=KINDS).map(|step| (self.turn + step) % KINDS);
        let kind = kinds.find(|kind| self.may_run(*kind, now))?;
        let job = self.queues[kind].pop_front()?;
        self.turn = kind;
        self.running[kind] += 1;
        self.moved[kind] = now;
        Some((kind, job))
    }

    fn finish_job(&mut self, kind: usize, began: Instant, now: Instant) {
        self.running[kind] -= 1;
        self.moved[kind] = now;
        self.timeout[kind] = ((now - began) * TIMEOUT_FACTOR[kind]).min(TIMEOUT_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    const LONG: Duration = Duration::from_secs(30);

    #[test]
    fn stuck_writes_do_not_hold_up_reads_and_are_bounded() {
        let pool = DiskThreads::new("test".to_owned(), 4);
        let (release, gate) = mpsc::channel::<()>();
        let gate = Arc::new(Mutex::new(gate));
        let (done, finished) = mpsc::channel();
        let stuck = |done: mpsc::Sender<&'static str>| {
            let gate = gate.clone();
            move || {
                gate.lock().recv().unwrap();
                done.send("write").unwrap();
            }
        };
        let mut accepted = 0;
        // Threads take jobs from the queue, so submit until all allowed threads are busy and the
        // queue is full.
        while accepted < THREADS_PER_KIND_MAX[WorkKind::Write as usize] + 4 {
            match pool.submit_job(WorkKind::Write, stuck(done.clone())) {
                Ok(()) => accepted += 1,
                Err(Overloaded) => std::thread::yield_now(),
            }
        }
        assert_eq!(
            pool.submit_job(WorkKind::Write, stuck(done.clone())),
            Err(Overloaded)
        );
        let read = done.clone();
        pool.submit_job(WorkKind::Read, move || read.send("read").unwrap())
            .unwrap();
        assert_eq!(finished.recv_timeout(LONG), Ok("read"));
        (0..accepted).for_each(|_| release.send(()).unwrap());
        for _ in 0..accepted {
            assert_eq!(finished.recv_timeout(LONG), Ok("write"));
        }
    }

    /// Counts the rounds, of 1,000, in which each kind runs. Jobs take one round and never run out.
    fn count_jobs<const N: usize>(kinds: [WorkKind; N]) -> [usize; N] {
        let pool = DiskThreads::new("test".to_owned(), 4);
        let (mut state, mut now, mut rounds) = (pool.0.state.lock(), Instant::now(), [0; KINDS]);
        for _ in 0..1000 {
            for kind in kinds {
                state.queues[kind as usize].push_back(Box::new(|| ()));
            }
            let began = now;
            now += Duration::from_millis(10);
            for (kind, _) in std::iter::from_fn(|| state.next_job(began)).collect::<Vec<_>>() {
                state.finish_job(kind, began, now);
                rounds[kind] += 1;
            }
        }
        kinds.map(|kind| rounds[kind as usize])
    }

    #[test]
    fn repair_and_scrubbing_get_an_idle_disk_and_a_fraction_of_a_busy_one() {
        use WorkKind::{Read, Repair, Scrub, Write};
        assert_eq!(
            count_jobs([Read, Write, Repair, Scrub]),
            [1000, 1000, 250, 50]
        );
        assert_eq!(count_jobs([Repair, Scrub]), [1000, 50]);
        assert_eq!(count_jobs([Scrub]), [1000]);
    }

    #[test]
    fn repair_goes_on_beside_a_write_that_hangs() {
        let pool = DiskThreads::new("test".to_owned(), 4);
        pool.0.state.lock().timeout[WorkKind::Repair as usize] = Duration::from_millis(50);
        let (_release, gate) = mpsc::channel::<()>();
        pool.submit_job(WorkKind::Write, move || {
            let _ = gate.recv();
        })
        .unwrap();
        let (done, finished) = mpsc::channel();
        pool.submit_job(WorkKind::Repair, move || done.send(()).unwrap())
            .unwrap();
        assert_eq!(finished.recv_timeout(LONG), Ok(()));
    }

    #[test]
    fn stuck_queue_refuses_jobs_while_other_queues_run() {
        let pool = DiskThreads::new("test".to_owned(), 16);
        let (release, gate) = mpsc::channel::<()>();
        let gate = Arc::new(Mutex::new(gate));
        for _ in 0..=THREADS_PER_KIND_MAX[WorkKind::Read as usize] {
            let gate = gate.clone();
            pool.submit_job(WorkKind::Read, move || {
                let _ = gate.lock().recv();
            })
            .unwrap();
        }
        let started = Instant::now();
        while !pool.is_stuck(WorkKind::Read) {
            assert!(started.elapsed() < LONG, "nobody notices");
            std::thread::sleep(Duration::from_millis(20));
        }
        assert_eq!(pool.submit_job(WorkKind::Read, || ()), Err(Overloaded));
        let (done, finished) = mpsc::channel();
        pool.submit_job(WorkKind::Write, move || done.send(()).unwrap())
            .unwrap();
        finished.recv_timeout(LONG).unwrap();
        drop(release);
        while pool.is_stuck(WorkKind::Read) {
            assert!(started.elapsed() < LONG, "it stays stuck");
            std::thread::sleep(Duration::from_millis(20));
        }
        pool.submit_job(WorkKind::Read, || ()).unwrap();
    }

    #[test]
    fn a_panic_costs_one_job() {
        let pool = DiskThreads::new("test".to_owned(), 4);
        let (done, finished) = mpsc::channel();
        pool.submit_job(WorkKind::Read, || panic!("on purpose"))
            .unwrap();
        pool.submit_job(WorkKind::Read, move || done.send(()).unwrap())
            .unwrap();
        assert_eq!(finished.recv_timeout(LONG), Ok(()));
    }

    #[test]
    fn dropping_the_pool_ends_its_threads() {
        let pool = DiskThreads::new("test".to_owned(), 4);
        let (done, finished) = mpsc::channel();
        pool.submit_job(WorkKind::Read, move || done.send(()).unwrap())
            .unwrap();
        finished.recv_timeout(LONG).unwrap();
        let shared = Arc::downgrade(&pool.0);
        drop(pool);
        let started = std::time::Instant::now();
        while shared.upgrade().is_some() {
            assert!(started.elapsed() < LONG, "a thread holds on");
            std::thread::yield_now();
        }
    }
}
