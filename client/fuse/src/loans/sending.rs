//! The task that sends the batches of one shard, and returns its directories.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_client::{ClientError, boot_time};
use eggs_open_file::LOAN_RENEWAL;
use eggs_proto::damage::{DataNews, RefusedWrite};
use eggs_proto::shard::{LoanBatch, LoanStage};
use eggs_proto::{InodeId, LEASE_MS, LOAN_CHANGES_MAX, ShardId};
use tokio::time::{Instant, sleep_until, timeout};

use super::{HeldLoan, LoanState};
use crate::file_system::FileSystem;
use crate::kernel::errno::Errno;
use crate::mount::metrics;
use crate::takeover::LedgerKey;

/// How long a change waits for others to share its batch, unless a request waits for it.
const GATHER: Duration = Duration::from_millis(200);
/// The mount returns the directories of a shard if it has changed none for this time.
const IDLE: Duration = Duration::from_millis(500);

impl HeldLoan {
    /// Waits for a state, but no longer than [`GATHER`].
    async fn gather_until(&self, is_reached: impl Fn(&LoanState) -> bool) {
        let reached = async {
            while !is_reached(&self.state.lock()) {
                self.news.notified().await;
            }
        };
        let _enough = timeout(GATHER, reached).await;
    }
}

impl FileSystem {
    pub(super) async fn keep_loan(self: Arc<Self>, shard: ShardId, loan: Arc<HeldLoan>) {
        let _listener = self.recall_listener(shard, loan.holder);
        let (outcome, ()) = tokio::join!(self.send_batches(shard, &loan), self.finish_loan(&loan));
        if let Err(ClientError::Refused(_)) = outcome {
            let directories = loan.state.lock().core.directories().collect();
            let end = LoanBatch {
                holder: loan.holder,
                changes: Vec::new(),
                directories,
                stage: LoanStage::End,
            };
            let _expires_anyway = self.client.shard_change(shard, end).await;
        }
        for dir in loan.state.lock().recorded.drain() {
            self.ledger.remove(LedgerKey::Loan(dir));
        }
        self.loans.tables.lock().held.remove(&shard);
        self.loans.progress.notify_waiters();
        // The listener has yet to answer. Otherwise the same recall would end the next loan.
        tokio::time::sleep(IDLE).await;
    }

    /// Returns the outcome of the last batch.
    async fn send_batches(&self, shard: ShardId, loan: &HeldLoan) -> Result<(), ClientError> {
        loop {
            loan.gather_until(|state| {
                state.awaited > state.core.applied()
                    || state.core.backlog() >= LOAN_CHANGES_MAX
                    || loan.ending.is_cancelled()
            })
            .await;
            let gathered = loan.state.lock().core.end_of_batch();
            loan.state.lock().gathered = gathered;
            self.loans.progress.notify_waiters();
            loan.gather_until(|state| !state.core.is_uploading(gathered))
                .await;
            let Some(batch) = loan.state.lock().core.next_batch(boot_time()) else {
                let _renews = timeout(LOAN_RENEWAL / 4, loan.news.notified()).await;
                continue;
            };
            let is_renewal = !batch.directories.is_empty();
            let reply = self.client.shard_change(shard, batch).await;
            let state = &mut *loan.state.lock();
            state.core.on_reply(&reply);
            self.loans.progress.notify_waiters();
            if is_renewal || state.core.has_ended() {
                self.client
                    .note_loans(state.core.directories(), state.core.usable_until());
            }
            if state.core.has_ended() {
                self.report_backlog(state, reply.clone().err());
                loan.ending.cancel();
                return reply;
            }
        }
    }

    /// Reports the changes that are left at the end of a loan as lost.
    fn report_backlog(&self, state: &mut LoanState, error: Option<ClientError>) {
        if let Some(error) = error {
            self.loans
                .pause_borrowing(state.core.directories().collect());
            state.errno = match Errno::from(error) {
                errno @ Errno(libc::EDQUOT | libc::ENOSPC) => errno,
                _other => Errno::IO,
            };
        }
        state.awaited = state.core.last_change(); // so that each later wait fails
        let mut counts = BTreeMap::new();
        for change in state.core.take_backlog() {
            *counts.entry(change.dir).or_default() += 1;
            change
                .made_directory()
                .inspect(|made| self.loans.record_loss(*made, state.errno));
        }
        if !counts.is_empty() {
            self.client.note_lost_changes();
        }
        for (dir, changes) in counts {
            self.note_loss(dir, changes, state.errno);
        }
    }

    /// Reports lost changes of a directory in the log, metrics and health, and to its next `fsync`.
    pub(crate) fn note_loss(&self, dir: InodeId, changes: usize, errno: Errno) {
        metrics::add_to(|all| &all.lost_changes, changes);
        tracing::warn!(
            %errno,
            "the last {changes} changes of {}/ were not stored, and its next fsync fails; \
             new files are kept as old versions if possible: see `eggscli history`",
            self.path_of(dir)
        );
        self.loans.record_loss(dir, errno);
        if let Ok(only_report) = self.loans.reporting.clone().try_lock_owned() {
            let (client, news) = (
                self.client.clone(),
                DataNews::Refused(RefusedWrite::ChangesLost),
            );
            tokio::spawn(async move {
                // The host may still be cut off.
                while client
                    .call_registry(news.clone())
                    .await
                    .is_err_and(|it| it.is_retryable())
                {
                    tokio::time::sleep(IDLE).await;
                }
                drop(only_report);
            });
        }
    }

    /// Waits until the loan is idle or wanted back. Then stops its operations, and lets the new
    /// files that are still open do without it.
    async fn finish_loan(self: &Arc<Self>, loan: &Arc<HeldLoan>) {
        loop {
            let idle = loan.state.lock().used + IDLE;
            if Instant::now() >= idle
                || loan
                    .ending
                    .run_until_cancelled(sleep_until(idle))
                    .await
                    .is_none()
            {
                break;
            }
        }
        loan.flush_now();
        // A closed file belongs in the queue. Otherwise it could outlast the loss of earlier ones.
        if !self.files.lent_nodes(loan).is_empty() {
            self.read_kernel_queue().await;
            let used = Vec::from_iter(loan.state.lock().recorded.iter().copied());
            self.gates.pending_for(&used).await;
        }
        let alone = loan.operations.write().await;
        {
            let core = &mut loan.state.lock().core;
            core.on_recall();
            self.client.note_loans(core.directories(), None);
        }
        // The kernel may still have answers that only the loan has covered.
        let uncached = Instant::now() + Duration::from_millis(LEASE_MS);
        let open = self.files.lent_nodes(loan).into_iter().map(async |node| {
            let mut file = node.lock().await?;
            self.leave_loan(&mut file).await;
            self.settle_file(&node, file).await.map(drop)
        });
        futures::future::join_all(open).await; // the last close of each tries again
        drop(alone);
        sleep_until(uncached).await;
        loan.state.lock().core.close();
        loan.ending.cancel();
        loan.news.notify_one();
    }
}
