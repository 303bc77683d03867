//! The log store of a node, shared by all groups.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::thread::JoinHandle;

use parking_lot::Mutex;

use eggs_proto::GroupId;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::AbortHandle;

use super::batch::{Completion, LogChange, WriteJob};
use super::completions::CompletionQueue;
use super::durable_mark::{self as mark, DurableMark, MarkFound, MarkThread};
use super::recover::{self, RecoveredLog};
use super::writer::LogWriter;
use super::{GroupLog, keys};
use crate::fatal::FaultReporter;
use crate::history::witness::ResetWitness;
use crate::storage::rocks::{self, SharedMemory, StoreKind};
use crate::storage::state::StateDb;
use crate::{Limits, StartError};

/// Maximum number of changes that wait for the writer.
const QUEUE_JOBS_MAX: usize = 4096;
/// Maximum size of the records that wait for the writer, in bytes.
pub(crate) const QUEUE_BYTES_MAX: usize = 64 << 20;

/// The logs of all groups of one node.
pub(crate) struct LogDb {
    pub(crate) db: Arc<rocks::LockedStore>,
    pub(crate) jobs: Mutex<Option<mpsc::Sender<WriteJob>>>,
    pub(crate) bytes: Arc<Semaphore>,
    pub(crate) witness: Arc<ResetWitness>,
    pub(super) fatal: FaultReporter,
    mark_thread: Arc<MarkThread>,
    writer: Mutex<Option<JoinHandle<()>>>,
    completions: Arc<CompletionQueue>,
    delivery: AbortHandle,
    recovered: Mutex<BTreeMap<GroupId, RecoveredLog>>,
}

impl LogDb {
    /// Opens the store, verifies all records and starts the threads. Needs a tokio runtime.
    pub(crate) fn open(
        dir: &Path,
        limits: &Limits,
        memory: &SharedMemory,
        fatal: &FaultReporter,
    ) -> Result<Arc<Self>, StartError> {
        let (path, mark_path) = (dir.join("log"), dir.join("log.mark"));
        let promised = load_mark(&path, &mark_path)?;
        let db = rocks::open(
            StoreKind::Log,
            &path,
            &["default", keys::ENTRIES, keys::FACTS],
            limits,
            memory,
        )?;
        let recovered = recover::recover_store(&db, promised)?;
        #[cfg(feature = "sim")]
        crate::sim::check_promises(dir, &recovered.groups)?;
        let db = Arc::new(db);
        let mark_thread = MarkThread::start(&mark_path, promised, fatal.clone())
            .map_err(|source| io_error("open the log mark", source))?;
        let mark_thread = Arc::new(mark_thread);
        let (sender, receiver) = mpsc::channel(QUEUE_JOBS_MAX);
        let completions = Arc::<CompletionQueue>::default();
        let witness = ResetWitness::new(recovered.past, recovered.mark.number, fatal.clone());
        let witness = Arc::new(witness);
        let writer = LogWriter {
            db: Arc::clone(&db),
            last: recovered.mark,
            mark_thread: Arc::clone(&mark_thread),
            witness: Arc::clone(&witness),
            fatal: fatal.clone(),
            outcome: Ok(()),
            completions: Arc::clone(&completions),
            #[cfg(feature = "sim")]
            dir: dir.to_path_buf(),
        };
        let thread = spawn(writer, receiver)?;
        let delivery = tokio::spawn(Arc::clone(&completions).run()).abort_handle();
        Ok(Arc::new(Self {
            db,
            jobs: Mutex::new(Some(sender)),
            bytes: Arc::new(Semaphore::new(QUEUE_BYTES_MAX)),
            fatal: fatal.clone(),
            witness,
            mark_thread,
            writer: Mutex::new(thread),
            completions,
            delivery,
            recovered: Mutex::new(recovered.groups),
        }))
    }

    pub(crate) fn group_log(self: &Arc<Self>, group: GroupId) -> GroupLog {
        let recovered = self
            .recovered
            .lock()
            .get(&group)
            .cloned()
            .unwrap_or_default();
        GroupLog::new(Arc::clone(self), group, recovered)
    }

    /// Comes before the first [`LogDb::group_log`]. See [`super::rejoin`].
    pub(crate) fn discard_forks(&self, state: &StateDb) -> Result<(), StartError> {
        super::rejoin::discard_forks(&self.db, state, &mut self.recovered.lock())
    }

    /// Queues a fact that needs no sync. Returns false if the queue is full or closed.
    pub(super) fn store_fact(&self, key: &[u8], value: Vec<u8>) -> bool {
        let key = key.to_vec();
        let job = WriteJob {
            group: GroupId(0), // the key names the group, if there is one
            change: LogChange::Fact { key, value },
            done: Completion::Ignored,
        };
        let jobs = self.jobs.lock();
        jobs.as_ref().is_some_and(|jobs| jobs.try_send(job).is_ok())
    }

    /// Queues the positions of peers that have changed. Returns true if there are any.
    pub(crate) fn store_seen_positions(&self) -> bool {
        let mut has_changed = false;
        self.witness.store_seen(|peer, position| {
            has_changed = true;
            self.store_fact(&keys::seen_key(peer), eggs_proto::encode(&position))
        });
        has_changed
    }

    /// Frees the space of purged entries; blocks.
    pub(crate) fn compact(&self) {
        if let Some(entries) = self.db.cf_handle(keys::ENTRIES) {
            self.db
                .compact_range_cf(entries, None::<&[u8]>, None::<&[u8]>);
        }
    }

    /// Writes all queued changes and ends the threads.
    pub(crate) fn close(&self) {
        self.store_seen_positions();
        let sender = self.jobs.lock().take();
        drop(sender);
        let thread = self.writer.lock().take();
        if let Some(thread) = thread {
            let _ = thread.join(); // the thread reports its own errors
            self.completions.deliver_results();
        }
        self.mark_thread.stop();
    }
}

impl Drop for LogDb {
    fn drop(&mut self) {
        self.close();
        self.delivery.abort();
    }
}

/// Runs the writer on its own thread.
#[cfg(not(feature = "sim"))]
fn spawn(
    writer: LogWriter,
    receiver: mpsc::Receiver<WriteJob>,
) -> Result<Option<JoinHandle<()>>, StartError> {
    let thread = std::thread::Builder::new()
        .name("raft-log".into())
        .spawn(move || writer.run(receiver));
    thread
        .map(Some)
        .map_err(|source| io_error("start the log writer", source))
}

#[cfg(feature = "sim")]
fn spawn(
    writer: LogWriter,
    receiver: mpsc::Receiver<WriteJob>,
) -> Result<Option<JoinHandle<()>>, StartError> {
    tokio::spawn(writer.run(receiver));
    Ok(None)
}

/// Reads the durable mark, or creates it for a new store.
fn load_mark(path: &Path, mark_path: &Path) -> Result<DurableMark, StartError> {
    let found =
        mark::read_mark(mark_path).map_err(|source| io_error("read the log mark", source))?;
    match found {
        MarkFound::Good(mark) => Ok(mark),
        MarkFound::Damaged => Err(StartError::LostDisk("the log mark is damaged".into())),
        // A new store gets its mark first. So a store without one has lost it.
        MarkFound::Missing if path.exists() => {
            Err(StartError::LostDisk("the log mark is missing".into()))
        }
        MarkFound::Missing => {
            mark::create_mark(mark_path)
                .map_err(|source| io_error("create the log mark", source))?;
            Ok(DurableMark::default())
        }
    }
}

fn io_error(action: &str, source: std::io::Error) -> StartError {
    StartError::Io {
        action: action.to_owned(),
        source,
    }
}
