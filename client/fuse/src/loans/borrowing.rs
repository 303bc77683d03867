//! Borrows a directory, and runs the task that sends its batches until the loan ends.

use std::sync::Arc;
use std::time::Duration;

use eggs_client::{ClientError, boot_time};
use eggs_open_file::{ChangeNumber, DirectoryLoan, LOAN_RENEWAL};
use eggs_proto::{DurabilityPolicy, EditPolicy, InodeId};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedRwLockWriteGuard};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::{BACKLOG_MAX, HeldLoan, LoanState, LoanUse};
use crate::errno::{Errno, FsResult};
use crate::file_system::FileSystem;
use crate::mount_metrics;
use crate::takeover::{LedgerKey, LedgerRecord};

/// Most borrowed directories.
const LOANS_MAX: usize = 256;
/// How long a change waits for others to share its batch, unless a request waits for it.
const GATHER: Duration = Duration::from_millis(30);
/// The mount returns a directory that it has not changed for this time.
const IDLE: Duration = Duration::from_millis(500);

impl FileSystem {
    /// Returns true if the policy of a directory and the identity of the mount allow a loan.
    pub(crate) async fn may_borrow(&self, dir: InodeId) -> FsResult<bool> {
        let client = &self.client;
        if client.identity().is_some() || dir.is_read_only() || self.settings.gateway {
            return Ok(false);
        }
        match client.policies(dir).await {
            // As in NFS, each change of such a directory is durable.
            Ok(policies) if policies.edit == EditPolicy::On => Ok(false),
            Ok(policies) => Ok(policies.durability == DurabilityPolicy::Fsync),
            Err(ClientError::Refused(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Borrows such a directory, or goes on using it. With `None` the caller asks the cluster.
    pub(crate) async fn borrow_directory(self: &Arc<Self>, dir: InodeId) -> Option<LoanUse> {
        let loans = &self.loans;
        let has_room = || (loans.backlog() < BACKLOG_MAX).then_some(());
        loans.wait_until(has_room).await;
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
        if is_shunned || tables.is_leaving || tables.held.len() >= LOANS_MAX {
            return None;
        }
        let holder = self.client.id();
        let loan = Arc::new(HeldLoan {
            state: Mutex::new(LoanState {
                core: DirectoryLoan::new(dir, holder),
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
        self.ledger.put(|| LedgerRecord::Loan(dir));
        let task = (self.clone()).keep_loan(dir, holder, loan.clone(), beginning);
        tokio::spawn(eggs_trace::inherit(task));
        Some(loan)
    }

    async fn keep_loan(
        self: Arc<Self>,
        dir: InodeId,
        holder: u64,
        loan: Arc<HeldLoan>,
        beginning: OwnedRwLockWriteGuard<()>,
    ) {
        self.send_batch(dir, &loan).await;
        drop(beginning);
        if !loan.state.lock().core.has_ended() {
            let _listener = self.recall_listener(dir.shard(), holder);
            tokio::join!(self.send_batches(dir, &loan), self.finish_loan(dir, &loan));
        }
        self.ledger.remove(LedgerKey::Loan(dir));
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
        let reply = self.client.send_loan_batch(batch).await;
        let mut state = loan.state.lock();
        state.core.on_reply(reply.as_ref().ok());
        if let Err(error) = reply {
            self.loans.pause_borrowing(dir);
            state.errno = match Errno::from(error) {
                errno @ Errno(libc::EDQUOT | libc::ENOSPC) => errno,
                _other => Errno::IO,
            };
        }
        if state.core.has_ended() && state.core.backlog() > 0 {
            self.note_loss(dir, state.core.backlog(), state.errno);
            state.awaited = state.core.last_change(); // so that each later wait fails
            state.core.drop_backlog();
        }
        self.loans.progress.notify_waiters();
        true
    }

    /// Reports lost changes of a directory in the log, in the metrics and to its next `fsync`.
    pub(crate) fn note_loss(&self, dir: InodeId, changes: usize, errno: Errno) {
        mount_metrics::add_to(|all| &all.lost_changes, changes);
        tracing::warn!(
            %errno,
            "the last {changes} changes of {}/ were not stored, and its next fsync fails; \
             new files are kept as old versions if possible: see `eggscli history`",
            self.path_of(dir)
        );
        self.loans.record_loss(dir, errno);
    }

    /// Waits until the loan is idle or wanted back. Then stops its operations, and lets the new
    /// files that are still open do without it.
    async fn finish_loan(self: &Arc<Self>, dir: InodeId, loan: &HeldLoan) {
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
            self.gates.pending_for(&[dir]).await;
        }
        let _alone = loan.operations.write().await;
        loan.state.lock().core.on_recall();
        let open = self.files.lent_nodes(dir).into_iter().map(async |node| {
            let mut file = node.lock().await?;
            self.leave_loan(&mut file).await;
            self.settle_file(&node, file).await.map(drop)
        });
        futures::future::join_all(open).await; // the last close of each tries again
        loan.state.lock().core.close();
        loan.ending.cancel();
        loan.news.notify_one();
    }
}
