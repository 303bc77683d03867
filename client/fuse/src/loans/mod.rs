//! The directories that this mount has borrowed, and the task that sends the batches of each shard
//! (ADR 85). [`ShardLoan`] decides what is sent, and the client waits for it where it has to.
//!
//! **Invariant:** the mount returns a directory only when each new file in it is published, or is
//! protected as it would be without a loan.

mod borrowing;
mod sending;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eggs_client::{ChangeQueue, QueueNeed, boot_time};
use eggs_open_file::{ChangeNumber, ShardLoan};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{BorrowedDirectory, NewContent, Recall};
use eggs_proto::{InodeId, LOAN_CHANGES_MAX, ShardId};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedRwLockReadGuard, RwLock};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::bugs::{MountBug, planted};
use crate::kernel::errno::{Errno, FsResult};
use crate::takeover::{Ledger, LedgerKey, LedgerRecord};

pub(crate) use borrowing::BorrowScope;

/// Programs block while this many changes are queued. That bounds memory, and the time of a
/// recall.
const BACKLOG_MAX: usize = 2 * LOAN_CHANGES_MAX;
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
    /// Signals that a batch has begun or was answered, or that a loan is gone.
    progress: Notify,
    ledger: Ledger,
    /// Locked while the mount tells the registry of lost changes.
    reporting: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Default)]
struct LoanTables {
    held: HashMap<ShardId, Arc<HeldLoan>>,
    shunned: HashMap<InodeId, Instant>,
    /// Directories that have lost changes since their last `fsync`, with the reason.
    losses: HashMap<InodeId, Errno>,
    /// Set if further directories have. Then `fsync` fails for each one with the policy.
    has_further_losses: bool,
    /// Set when the daemon is about to hand the mount over.
    is_leaving: bool,
}

/// The borrowed directories of one shard.
pub(crate) struct HeldLoan {
    holder: u64,
    state: Mutex<LoanState>,
    /// Operations share it. The task holds it alone while the loan ends.
    operations: Arc<RwLock<()>>,
    /// Held during a request for more directories.
    borrowing: tokio::sync::Mutex<()>,
    /// Wakes the task.
    news: Notify,
    ending: CancellationToken,
}

struct LoanState {
    core: ShardLoan,
    /// The last change that a request waits for.
    awaited: ChangeNumber,
    /// The last change whose file may be uploaded. Files that start together share requests.
    gathered: ChangeNumber,
    used: Instant,
    /// The directories that the ledger has, because a crash may lose changes in them.
    recorded: HashSet<InodeId>,
    /// The directories whose subdirectories the mount has asked for.
    explored: HashSet<InodeId>,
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
    pub(crate) directory: BorrowedDirectory,
    _operation: OwnedRwLockReadGuard<()>,
}

impl LoanTables {
    fn is_shunned(&self, dir: InodeId) -> bool {
        self.shunned
            .get(&dir)
            .is_some_and(|until| Instant::now() < *until)
    }
}

impl HeldLoan {
    /// The content of a queued file is stored, or cannot be.
    pub(crate) fn finish_upload(&self, number: ChangeNumber, content: FsResult<NewContent>) {
        let mut state = self.state.lock();
        let content = content.inspect_err(|errno| state.errno = *errno);
        state.core.on_upload(number, content.ok());
        self.news.notify_one();
    }

    /// Sends the queued changes without waiting for more. Returns the last of them.
    pub(crate) fn flush_now(&self) -> ChangeNumber {
        let mut state = self.state.lock();
        state.awaited = state.awaited.max(state.core.last_change());
        self.news.notify_one();
        state.awaited
    }
}

impl ChangeQueue for MountLoans {
    fn holder(&self, shard: ShardId) -> Option<u64> {
        Some(self.get(shard)?.holder)
    }

    fn send_needed(&self, need: QueueNeed<'_>) -> Option<BoxFuture<'_, ()>> {
        let loan = self.get(need.dir().shard())?;
        let needed = {
            let core = &mut loan.state.lock().core;
            if let QueueNeed::Occupation(dir) = need {
                core.forbid_removal(dir);
            }
            core.find_change(|change| need.includes(change) && !planted(MountBug::QueueOvertaken))?
        };
        loan.flush_now();
        // `fsync` reports a loss.
        Some(async move { self.wait_for(&loan, needed).map(drop).await }.boxed())
    }
}

impl MountLoans {
    pub(crate) fn new(ledger: Ledger) -> Self {
        Self {
            reporting: Arc::default(),
            tables: Mutex::default(),
            progress: Notify::new(),
            ledger,
        }
    }

    fn get(&self, shard: ShardId) -> Option<Arc<HeldLoan>> {
        self.tables.lock().held.get(&shard).cloned()
    }

    /// What the mount knows about a directory, if it has borrowed it.
    pub(crate) fn borrowed(&self, dir: InodeId) -> Option<BorrowedDirectory> {
        self.get(dir.shard())?.state.lock().core.directory(dir)
    }

    /// What a name refers to after the queued changes. `None` if the cluster knows that.
    pub(crate) async fn lookup_name(&self, place: &EntryName) -> Option<Option<InodeId>> {
        let loan = self.get(place.dir.shard())?;
        let is_exclusive = loan.state.lock().core.is_exclusive(boot_time());
        if !is_exclusive && !planted(MountBug::LoanUsedTooLong) {
            self.drain_directory(place.dir).await; // the shard may refuse the queued changes
        }
        loan.state.lock().core.lookup_name(place.dir, &place.name)
    }

    /// Waits until the batch of a queued file is gathered.
    pub(crate) async fn wait_for_upload_turn(&self, loan: &HeldLoan, change: ChangeNumber) {
        self.wait_until(|| {
            let state = loan.state.lock();
            (state.gathered >= change || state.core.has_ended()).then_some(())
        })
        .await;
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
        if let Some(sent) = self.send_needed(QueueNeed::Directory(dir)) {
            sent.await;
        }
    }

    /// The same for a directory that the cluster is about to move or remove.
    pub(crate) async fn hand_to_cluster(&self, dir: InodeId) {
        if let Some(sent) = self.send_needed(QueueNeed::Occupation(dir)) {
            sent.await;
        }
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

    /// Returns all directories, and waits for that.
    pub(crate) async fn return_loans(&self) {
        let loans = self.tables.lock().held.clone();
        futures::future::join_all(
            loans
                .iter()
                .map(|(shard, loan)| self.return_loan(*shard, loan)),
        )
        .await;
    }

    async fn return_loan(&self, shard: ShardId, loan: &Arc<HeldLoan>) {
        loan.ending.cancel();
        let is_held = || self.get(shard).is_some_and(|held| Arc::ptr_eq(&held, loan));
        self.wait_until(|| (!is_held()).then_some(())).await;
    }

    /// Returns the loan of a shard if another client waits for one of its directories. The mount
    /// may borrow the others again at once.
    pub(crate) async fn answer_recall(&self, shard: ShardId, recall: &Recall) {
        let Some(loan) = self.get(shard) else { return };
        let mut wanted = Vec::from_iter(loan.state.lock().core.directories());
        wanted.retain(|dir| recall.covers(*dir));
        if !wanted.is_empty() {
            self.pause_borrowing(wanted);
            self.return_loan(shard, &loan).await;
        }
    }

    fn pause_borrowing(&self, directories: Vec<InodeId>) {
        let (shunned, now) = (&mut self.tables.lock().shunned, Instant::now());
        shunned.retain(|_, until| now < *until);
        shunned.extend(directories.into_iter().map(|dir| (dir, now + SHUNNED)));
    }

    /// Returns `None` while programs have to wait for batches, and sends those at once.
    fn check_backlog(&self) -> Option<()> {
        let loans = Vec::from_iter(self.tables.lock().held.values().cloned());
        let backlogs = Vec::from_iter(loans.iter().map(|loan| loan.state.lock().core.backlog()));
        if backlogs.iter().sum::<usize>() < BACKLOG_MAX {
            return Some(());
        }
        if backlogs.iter().all(|backlog| *backlog < LOAN_CHANGES_MAX) {
            for loan in loans {
                loan.flush_now();
            }
        }
        None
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
