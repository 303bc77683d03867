//! The directories that this mount has borrowed, and the task that sends the batches of each
//! (ADR 85). [`DirectoryLoan`] decides what is sent.
//!
//! **Invariant:** a request that changes or lists a borrowed directory in the cluster first waits
//! for the changes that were queued before it.
//!
//! **Invariant:** the mount returns a directory only when each new file in it is published, or is
//! protected as it would be without a loan.

mod borrowing;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_client::boot_time;
use eggs_open_file::{ChangeNumber, DirectoryLoan};
use eggs_proto::cdc::EntryName;
use eggs_proto::{FileTime, InodeId, ShardId};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedRwLockReadGuard, RwLock};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::bugs::{MountBug, planted};
use crate::errno::{Errno, FsResult};
use crate::takeover::{Ledger, LedgerKey, LedgerRecord};

/// Programs block while this many changes are queued. That bounds memory, and the time of a
/// recall.
const BACKLOG_MAX: usize = 128;
/// A directory with this many open new files stores further ones when they are closed.
pub(crate) const LENT_OPEN_MAX: usize = 64;
/// Larger files are stored when they are closed, in bytes.
pub(crate) const LENT_FILE_BYTES_MAX: u64 = 1 << 20;
/// After a recall or a refusal, the mount does not ask for a directory for this time.
const SHUNNED: Duration = Duration::from_secs(2);
/// Most directories whose losses are remembered one by one.
const LOSSES_MAX: usize = 4096;

/// All loans of a mount.
pub(crate) struct MountLoans {
    tables: Mutex<LoanTables>,
    /// Signals that a batch was answered, or that a loan is gone.
    progress: Notify,
    ledger: Ledger,
}

#[derive(Default)]
struct LoanTables {
    held: HashMap<InodeId, Arc<HeldLoan>>,
    shunned: HashMap<InodeId, Instant>,
    /// Directories that have lost changes since their last `fsync`, with the reason.
    losses: HashMap<InodeId, Errno>,
    /// Set if further directories have. Then `fsync` fails for each one with the policy.
    has_further_losses: bool,
    /// Set when the daemon is about to hand the mount over.
    is_leaving: bool,
}

/// One borrowed directory.
pub(crate) struct HeldLoan {
    state: Mutex<LoanState>,
    /// Operations share it. The task holds it alone while the loan begins and ends.
    operations: Arc<RwLock<()>>,
    /// Wakes the task.
    news: Notify,
    ending: CancellationToken,
}

struct LoanState {
    core: DirectoryLoan,
    /// The last change that a request waits for.
    awaited: ChangeNumber,
    used: Instant,
    /// When a program last changed a name.
    changed: Option<FileTime>,
    /// The reason if changes are lost.
    errno: Errno,
}

/// What ties a new file to the loan of its directory.
pub(crate) struct LentFile {
    pub(crate) loan: Arc<HeldLoan>,
    /// Whether only the loan keeps other hosts from its name, which it has created with `O_EXCL`.
    pub(crate) owes_reservation: bool,
}

/// The right to make one change in memory.
pub(crate) struct LoanUse {
    pub(crate) loan: Arc<HeldLoan>,
    _operation: OwnedRwLockReadGuard<()>,
}

impl HeldLoan {
    /// Queues or completes a change.
    pub(crate) fn apply_change<T>(&self, change: impl FnOnce(&mut DirectoryLoan) -> T) -> T {
        let mut state = self.state.lock();
        (state.used, state.changed) = (Instant::now(), Some(crate::attr::now()));
        self.news.notify_one();
        change(&mut state.core)
    }

    /// See [`DirectoryLoan::has_reservations`].
    pub(crate) fn has_reservations(&self) -> bool {
        self.state.lock().core.has_reservations()
    }

    /// Notes why the content of a file cannot be stored.
    pub(crate) fn note_failure(&self, errno: Errno) {
        self.state.lock().errno = errno;
    }

    /// Sends the queued changes without waiting for more. Returns the last of them.
    pub(crate) fn flush_now(&self) -> ChangeNumber {
        let mut state = self.state.lock();
        state.awaited = state.awaited.max(state.core.last_change());
        self.news.notify_one();
        state.awaited
    }

    fn is_urgent(&self) -> bool {
        let state = self.state.lock();
        state.awaited > state.core.applied()
            || state.core.backlog() >= BACKLOG_MAX / 4
            || self.ending.is_cancelled()
    }
}

impl MountLoans {
    pub(crate) fn new(ledger: Ledger) -> Self {
        Self {
            tables: Mutex::default(),
            progress: Notify::new(),
            ledger,
        }
    }

    fn get(&self, dir: InodeId) -> Option<Arc<HeldLoan>> {
        self.tables.lock().held.get(&dir).cloned()
    }

    /// What a name refers to after the queued changes. `None` if the cluster knows that.
    pub(crate) async fn lookup_name(&self, place: &EntryName) -> Option<Option<InodeId>> {
        let loan = self.get(place.dir)?;
        let is_exclusive = loan.state.lock().core.is_exclusive(boot_time());
        if !is_exclusive && !planted(MountBug::LoanUsedTooLong) {
            self.drain_directory(place.dir).await; // the shard may refuse the queued changes
        }
        loan.state.lock().core.lookup_name(&place.name)
    }

    /// When a directory was last changed, if the cluster does not know that yet.
    pub(crate) fn last_change(&self, dir: InodeId) -> Option<FileTime> {
        let loan = self.get(dir)?;
        let state = loan.state.lock();
        state.changed.filter(|_| state.core.backlog() > 0)
    }

    /// Waits until the shard has a change. Fails if it is lost.
    pub(crate) async fn wait_for(&self, loan: &HeldLoan, change: ChangeNumber) -> FsResult<()> {
        self.wait_until(|| {
            let state = loan.state.lock();
            let lost = state.core.has_ended().then_some(Err(state.errno));
            (state.core.applied() >= change).then_some(Ok(())).or(lost)
        })
        .await
    }

    /// Waits until the changes of a directory are durable or lost.
    pub(crate) async fn drain_directory(&self, dir: InodeId) {
        let Some(loan) = self.get(dir) else { return };
        let _told_by_fsync = self.wait_for(&loan, loan.flush_now()).await;
    }

    /// Makes the next `fsync` of a directory fail.
    pub(crate) fn record_loss(&self, dir: InodeId, errno: Errno) {
        let mut tables = self.tables.lock();
        if tables.losses.len() < LOSSES_MAX {
            self.ledger.put(|| LedgerRecord::Loss(dir, errno.0));
            tables.losses.insert(dir, errno);
        } else {
            drop(tables);
            self.record_further_losses();
        }
    }

    /// Makes `fsync` fail for each directory that the mount may borrow.
    pub(crate) fn record_further_losses(&self) {
        self.ledger.put(|| LedgerRecord::FurtherLosses);
        self.tables.lock().has_further_losses = true;
    }

    /// Returns why a directory has lost changes since the last call, if it has.
    pub(crate) fn take_loss(&self, dir: InodeId) -> Option<Errno> {
        let mut tables = self.tables.lock();
        self.ledger.remove(LedgerKey::Loss(dir));
        tables.losses.remove(&dir)
    }

    /// From now on, the mount borrows no further directory.
    pub(crate) fn stop_borrowing(&self) {
        self.tables.lock().is_leaving = true;
    }

    /// Returns true if more directories have lost changes than the mount can remember.
    pub(crate) fn has_further_losses(&self) -> bool {
        self.tables.lock().has_further_losses
    }

    /// Returns the directories that `is_meant` selects, and waits for that.
    pub(crate) async fn return_loans(&self, is_meant: impl Fn(InodeId) -> bool) {
        let mut loans = Vec::from_iter(self.tables.lock().held.clone());
        loans.retain(|(dir, _)| is_meant(*dir));
        loans.iter().for_each(|(_, loan)| loan.ending.cancel());
        for (dir, loan) in loans {
            let is_held = || self.get(dir).is_some_and(|held| Arc::ptr_eq(&held, &loan));
            self.wait_until(|| (!is_held()).then_some(())).await;
        }
    }

    /// Returns the directories of a shard, because another client waits for one of them.
    pub(crate) async fn recall_shard(&self, shard: ShardId) {
        self.return_loans(|dir| {
            if dir.shard() == shard {
                self.pause_borrowing(dir);
            }
            dir.shard() == shard
        })
        .await;
    }

    fn pause_borrowing(&self, dir: InodeId) {
        let (shunned, now) = (&mut self.tables.lock().shunned, Instant::now());
        shunned.retain(|_, until| now < *until);
        shunned.insert(dir, now + SHUNNED);
    }

    fn backlog(&self) -> usize {
        let loans = Vec::from_iter(self.tables.lock().held.values().cloned());
        let each = loans.iter().map(|loan| loan.state.lock().core.backlog());
        each.sum()
    }

    async fn wait_until<T>(&self, look: impl Fn() -> Option<T>) -> T {
        loop {
            let progress = self.progress.notified();
            if let Some(found) = look() {
                return found;
            }
            progress.await;
        }
    }
}
