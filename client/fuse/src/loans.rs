//! The directories that this mount has borrowed, and the task that sends the batches of each
//! (ADR 85). [`DirectoryLoan`] decides what is sent.
//!
//! **Invariant:** a request that changes or lists a borrowed directory in the cluster first waits
//! for the changes that were queued before it.
//!
//! **Invariant:** the mount returns a directory only when each new file in it is published, or is
//! protected as it would be without a loan.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_client::ClientError;
use eggs_open_file::{ChangeNumber, DirectoryLoan, LOAN_RENEWAL};
use eggs_proto::cdc::EntryName;
use eggs_proto::{DurabilityPolicy, FileTime, InodeId, ShardId};
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::{Notify, OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::attr::node;
use crate::cluster::told;
use crate::errno::{Errno, FsResult};
use crate::file_system::FileSystem;
use crate::mount_metrics;

/// Most borrowed directories.
const LOANS_MAX: usize = 256;
/// Programs wait while the shards lack so many changes. That bounds memory, and the time of a
/// recall.
const BACKLOG_MAX: usize = 128;
/// A directory with so many open new files stores further ones when they are closed.
pub(crate) const LENT_OPEN_MAX: usize = 64;
/// Larger files are stored when they are closed, in bytes.
pub(crate) const LENT_FILE_BYTES_MAX: u64 = 1 << 20;
/// How long a change waits for others to share its batch, unless a request waits for it.
const GATHER: Duration = Duration::from_millis(30);
/// The mount returns a directory that it has not changed for this time.
const IDLE: Duration = Duration::from_millis(500);
/// After a recall or a refusal, the mount does not ask for a directory for this time.
const SHUNNED: Duration = Duration::from_secs(2);
/// Most directories whose losses are remembered one by one.
const LOSSES_MAX: usize = 4096;

/// All loans of a mount.
#[derive(Default)]
pub(crate) struct MountLoans {
    tables: Mutex<LoanTables>,
    /// Signals that a batch was answered, or that a loan is gone.
    progress: Notify,
}

#[derive(Default)]
struct LoanTables {
    held: HashMap<InodeId, Arc<HeldLoan>>,
    shunned: HashMap<InodeId, Instant>,
    /// Directories that have lost changes since their last `fsync`, with the reason.
    losses: HashMap<InodeId, Errno>,
    /// Set if further directories have. Then `fsync` fails for each one with the policy.
    has_further_losses: bool,
}

/// One borrowed directory.
pub(crate) struct HeldLoan {
    shard: ShardId,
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

/// The right to make one change in memory.
pub(crate) struct LoanUse {
    pub(crate) loan: Arc<HeldLoan>,
    _operation: OwnedRwLockReadGuard<()>,
}

/// The time of a clock that also runs while the machine sleeps, because loans expire then.
fn boot_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default()
}

impl HeldLoan {
    /// Queues or completes a change.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut DirectoryLoan) -> T) -> T {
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
    pub(crate) fn hurry(&self) -> ChangeNumber {
        let mut state = self.state.lock();
        state.awaited = state.core.last();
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
    fn get(&self, dir: InodeId) -> Option<Arc<HeldLoan>> {
        self.tables.lock().held.get(&dir).cloned()
    }

    /// What a name stands for after the queued changes. `None` if the cluster knows that.
    pub(crate) fn name(&self, place: &EntryName) -> Option<Option<InodeId>> {
        self.get(place.dir)?.state.lock().core.name(&place.name)
    }

    /// When a directory was last changed, if the cluster does not know that yet.
    pub(crate) fn last_change(&self, dir: InodeId) -> Option<FileTime> {
        let loan = self.get(dir)?;
        let state = loan.state.lock();
        state.changed.filter(|_| state.core.backlog() > 0)
    }

    /// Waits until the shard has a change. Fails if it is lost.
    pub(crate) async fn wait_for(&self, loan: &HeldLoan, change: ChangeNumber) -> FsResult<()> {
        self.until(|| {
            let state = loan.state.lock();
            let lost = state.core.has_ended().then_some(Err(state.errno));
            (state.core.applied() >= change).then_some(Ok(())).or(lost)
        })
        .await
    }

    /// Waits until the changes of a directory are durable or lost.
    pub(crate) async fn drain(&self, dir: InodeId) {
        let Some(loan) = self.get(dir) else { return };
        let _told_by_fsync = self.wait_for(&loan, loan.hurry()).await;
    }

    /// Returns why a directory has lost changes since the last call, if it has.
    pub(crate) fn take_loss(&self, dir: InodeId) -> Option<Errno> {
        self.tables.lock().losses.remove(&dir)
    }

    /// Returns true if more directories have lost changes than the mount can remember.
    pub(crate) fn has_further_losses(&self) -> bool {
        self.tables.lock().has_further_losses
    }

    /// Returns the directories that `is_meant` selects, and waits for that.
    pub(crate) async fn end(&self, is_meant: impl Fn(InodeId, &HeldLoan) -> bool) {
        let mut loans = Vec::from_iter(self.tables.lock().held.clone());
        loans.retain(|(dir, loan)| is_meant(*dir, loan));
        loans.iter().for_each(|(_, loan)| loan.ending.cancel());
        for (dir, loan) in loans {
            let is_held = || self.get(dir).is_some_and(|held| Arc::ptr_eq(&held, &loan));
            self.until(|| (!is_held()).then_some(())).await;
        }
    }

    /// Returns the directories of a shard, because another client waits for one of them.
    pub(crate) async fn recall(&self, shard: ShardId) {
        self.end(|dir, loan| {
            if loan.shard == shard {
                self.shun(dir);
            }
            loan.shard == shard
        })
        .await;
    }

    fn shun(&self, dir: InodeId) {
        let (shunned, now) = (&mut self.tables.lock().shunned, Instant::now());
        shunned.retain(|_, until| now < *until);
        shunned.insert(dir, now + SHUNNED);
    }

    fn backlog(&self) -> usize {
        let loans = Vec::from_iter(self.tables.lock().held.values().cloned());
        let each = loans.iter().map(|loan| loan.state.lock().core.backlog());
        each.sum()
    }

    async fn until<T>(&self, look: impl Fn() -> Option<T>) -> T {
        loop {
            let progress = self.progress.notified();
            if let Some(found) = look() {
                return found;
            }
            progress.await;
        }
    }
}

impl FileSystem {
    /// Returns true if the policy of a directory and the identity of the mount allow a loan.
    pub(crate) async fn may_borrow(&self, dir: InodeId) -> FsResult<bool> {
        let client = &self.cluster.client;
        if client.identity().is_some() {
            return Ok(false);
        }
        match client.policies(self.cluster.inside(dir)).await {
            Ok(policies) => Ok(policies.durability == DurabilityPolicy::Fsync),
            Err(ClientError::Refused(_)) => Ok(false),
            Err(error) => Err(told(error)),
        }
    }

    /// Borrows such a directory, or goes on using it. With `None` the caller asks the cluster.
    pub(crate) async fn borrow(self: &Arc<Self>, dir: InodeId) -> Option<LoanUse> {
        let loans = &self.loans;
        // A quota that refused a batch would lose changes that programs take for done.
        let room = 2 * BACKLOG_MAX as u64;
        let checked = (self.cluster).check_quota(dir, room * LENT_FILE_BYTES_MAX, room);
        checked.await.ok()?;
        let has_room = || (loans.backlog() < BACKLOG_MAX).then_some(());
        loans.until(has_room).await;
        let loan = self.loan_of(dir)?;
        let _operation = loan.operations.clone().read_owned().await;
        let is_usable = loan.state.lock().core.is_usable(boot_time());
        is_usable.then_some(LoanUse { loan, _operation })
    }

    fn loan_of(self: &Arc<Self>, dir: InodeId) -> Option<Arc<HeldLoan>> {
        let (mut tables, now) = (self.loans.tables.lock(), Instant::now());
        if let Some(loan) = tables.held.get(&dir) {
            return Some(loan.clone());
        }
        let is_shunned = tables.shunned.get(&dir).is_some_and(|until| now < *until);
        if is_shunned || tables.held.len() >= LOANS_MAX {
            return None;
        }
        let (inside, holder) = (self.cluster.inside(dir), self.cluster.client.id());
        let loan = Arc::new(HeldLoan {
            shard: inside.shard(),
            state: Mutex::new(LoanState {
                core: DirectoryLoan::new(inside, holder),
                awaited: ChangeNumber::default(),
                used: now,
                changed: None,
                errno: Errno::IO,
            }),
            operations: Arc::default(),
            news: Notify::new(),
            ending: CancellationToken::new(),
        });
        let beginning = loan.operations.clone().try_write_owned().ok()?;
        tables.held.insert(dir, loan.clone());
        let task = (self.clone()).keep_loan((dir, holder), loan.clone(), beginning);
        tokio::spawn(eggs_trace::inherit(task));
        Some(loan)
    }

    async fn keep_loan(
        self: Arc<Self>,
        (dir, holder): (InodeId, u64),
        loan: Arc<HeldLoan>,
        beginning: OwnedRwLockWriteGuard<()>,
    ) {
        self.send_batch(dir, &loan).await;
        drop(beginning);
        if !loan.state.lock().core.has_ended() {
            let _listener = self.listen(loan.shard, holder);
            tokio::join!(self.send_batches(dir, &loan), self.wind_up(dir, &loan));
        }
        self.loans.tables.lock().held.remove(&dir);
        self.loans.progress.notify_waiters();
    }

    async fn send_batches(&self, dir: InodeId, loan: &HeldLoan) {
        while !loan.state.lock().core.has_ended() {
            let gathered = async {
                while !loan.is_urgent() {
                    loan.news.notified().await;
                }
            };
            let _enough = timeout(GATHER, gathered).await;
            if !self.send_batch(dir, loan).await {
                let _renews = timeout(LOAN_RENEWAL / 4, loan.news.notified()).await;
            }
        }
        loan.ending.cancel();
    }

    /// Returns false if no batch is due.
    async fn send_batch(&self, dir: InodeId, loan: &HeldLoan) -> bool {
        let Some(batch) = loan.state.lock().core.next_batch(boot_time()) else {
            return false;
        };
        let reply = self.cluster.client.send_loan_batch(batch).await;
        let mut state = loan.state.lock();
        state.core.answered(reply.as_ref().ok());
        if let Err(error) = reply {
            self.loans.shun(dir);
            state.errno = match told(error) {
                errno @ Errno(libc::EDQUOT | libc::ENOSPC) => errno,
                _other => Errno::IO,
            };
        }
        if state.core.has_ended() && state.core.backlog() > 0 {
            self.note_loss(dir, state.core.backlog(), state.errno);
            state.core.drop_backlog();
        }
        self.loans.progress.notify_waiters();
        true
    }

    /// Tells the log, the metrics and the next `fsync` of a directory that changes are lost.
    pub(crate) fn note_loss(&self, dir: InodeId, changes: usize, errno: Errno) {
        mount_metrics::count_lost_changes(changes);
        let names = self.names.lock();
        let path = names.last_place(node(dir)).map(|place| names.path(place));
        drop(names);
        tracing::warn!(
            %errno,
            "the last {changes} changes of {}/ were not stored, and its next fsync fails; \
             new files are kept as old versions if possible: see `eggscli history`",
            path.unwrap_or_default()
        );
        let mut tables = self.loans.tables.lock();
        if tables.losses.len() < LOSSES_MAX {
            tables.losses.insert(dir, errno);
        } else {
            tables.has_further_losses = true;
        }
    }

    /// Waits until the loan is idle or wanted back. Then stops its operations, and lets the new
    /// files that are still open do without it.
    async fn wind_up(self: &Arc<Self>, dir: InodeId, loan: &HeldLoan) {
        loop {
            let idle = loan.state.lock().used + IDLE;
            let sleep = tokio::time::sleep_until(idle);
            if Instant::now() >= idle || loan.ending.run_until_cancelled(sleep).await.is_none() {
                break;
            }
        }
        // A closed file belongs in the queue. Otherwise it could outlast the loss of earlier ones.
        if !self.files.lent_nodes(dir).is_empty() {
            self.read_kernel_queue().await;
            self.gates.before(&[dir]).wait().await;
        }
        let _alone = loan.operations.write().await;
        loan.state.lock().core.recall();
        let open = self.files.lent_nodes(dir).into_iter().map(async |node| {
            let mut file = node.lock().await?;
            self.leave_loan(&mut file).await;
            self.settle(&node, file).await.map(drop)
        });
        futures::future::join_all(open).await; // the last close of each tries again
        loan.state.lock().core.close();
        loan.ending.cancel();
        loan.news.notify_one();
    }
}
