//! Borrows directories, and queues changes in them.

use std::collections::HashSet;
use std::sync::Arc;

use eggs_client::{ClientError, boot_time};
use eggs_open_file::{ChangeNumber, ShardLoan};
use eggs_proto::shard::BorrowedDirectory;
use eggs_proto::shard::{BorrowDirectories, LentAction, LentChange, ShardQuery, ShardReply};
use eggs_proto::{DurabilityPolicy, EditPolicy, InodeId, LOAN_CHANGES_MAX, LOAN_DIRECTORIES_MAX};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{HeldLoan, LoanState, LoanUse};
use crate::file_system::FileSystem;
use crate::kernel::errno::{Errno, FsResult};
use crate::takeover::LedgerKey;
use crate::takeover::LedgerRecord;

/// Most directories that the mount borrows ahead.
const SUBTREE_MAX: u32 = 256;
/// The mount returns a loan with so many directories. The rest is for the operations under way.
const DIRECTORIES_MAX: usize = LOAN_DIRECTORIES_MAX / 2;

/// What the mount borrows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BorrowScope {
    Directory,
    /// Also the directories below it, because a program is removing the tree.
    Subtree,
}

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
    pub(crate) async fn borrow_directory(
        self: &Arc<Self>,
        dir: InodeId,
        scope: BorrowScope,
    ) -> Option<LoanUse> {
        self.loans.wait_until(|| self.loans.check_backlog()).await;
        let loan = self.loan_for(dir)?;
        let _operation = loan.operations.clone().read_owned().await;
        let explores = scope == BorrowScope::Subtree && loan.state.lock().explored.insert(dir);
        if self.look_at_loan(&loan, dir)?.is_none() || explores {
            let below = match explores {
                true => Box::pin(self.find_subdirectories(&loan, dir)).await,
                false => Vec::new(),
            };
            let _alone = loan.borrowing.lock().await;
            self.look_at_loan(&loan, dir)?;
            Box::pin(self.request_directories(&loan, [vec![dir], below].concat())).await;
        }
        let directory = self.look_at_loan(&loan, dir)??;
        self.record_use(&mut loan.state.lock(), dir);
        Some(LoanUse {
            loan,
            directory,
            _operation,
        })
    }

    /// What a loan has of a directory; `None` if it takes no operation.
    fn look_at_loan(&self, loan: &HeldLoan, dir: InodeId) -> Option<Option<BorrowedDirectory>> {
        let core = &loan.state.lock().core;
        // After a request with an unknown outcome, the shards take this mount for another client.
        if loan.holder != self.client.id() || core.directories().len() >= DIRECTORIES_MAX {
            loan.ending.cancel();
        }
        let is_usable = !loan.ending.is_cancelled() && boot_time() < core.usable_until()?;
        is_usable.then(|| core.directory(dir))
    }

    fn loan_for(self: &Arc<Self>, dir: InodeId) -> Option<Arc<HeldLoan>> {
        let (mut tables, now) = (self.loans.tables.lock(), Instant::now());
        if tables.is_leaving || tables.is_shunned(dir) {
            return None;
        }
        let loan = tables.held.entry(dir.shard()).or_insert_with(|| {
            let holder = self.client.id();
            let loan = Arc::new(HeldLoan {
                holder,
                state: Mutex::new(LoanState {
                    core: ShardLoan::new(holder, boot_time()),
                    awaited: ChangeNumber::default(),
                    gathered: ChangeNumber::default(),
                    used: now,
                    recorded: HashSet::new(),
                    explored: HashSet::new(),
                    errno: Errno::IO,
                }),
                operations: Arc::default(),
                borrowing: tokio::sync::Mutex::default(),
                news: Notify::new(),
                ending: CancellationToken::new(),
            });
            tokio::spawn(eggs_trace::inherit(
                self.clone().keep_loan(dir.shard(), loan.clone()),
            ));
            loan
        });
        Some(loan.clone())
    }

    async fn find_subdirectories(&self, loan: &HeldLoan, dir: InodeId) -> Vec<InodeId> {
        let query = ShardQuery::Subdirectories {
            dir,
            limit: SUBTREE_MAX,
        };
        let Ok(ShardReply::Inodes { inodes, more }) =
            self.client.shard_query(dir.shard(), query).await
        else {
            return Vec::new();
        };
        loan.state
            .lock()
            .explored
            .extend(inodes.iter().filter(|_| !more));
        inodes
    }

    async fn request_directories(&self, loan: &HeldLoan, mut directories: Vec<InodeId>) {
        directories.retain(|dir| !self.loans.tables.lock().is_shunned(*dir));
        directories.retain(|dir| loan.state.lock().core.directory(*dir).is_none());
        let Some(&dir) = directories.first() else {
            return;
        };
        let (holder, asked) = (loan.holder, boot_time());
        let request = BorrowDirectories {
            holder,
            directories,
        };
        let borrowed = self
            .client
            .shard_change(dir.shard(), request)
            .await
            .unwrap_or_default();
        if borrowed.first().is_none_or(|first| first.dir != dir) {
            self.loans.pause_borrowing(vec![dir]);
        }
        let core = &mut loan.state.lock().core;
        core.on_borrowed(asked, borrowed);
        self.client
            .note_loans(core.directories(), core.usable_until());
    }

    fn record_use(&self, state: &mut LoanState, dir: InodeId) {
        state.used = Instant::now();
        if state.recorded.insert(dir) {
            self.ledger.put(|| LedgerRecord::Loan(dir));
        }
    }

    /// Queues a change of a borrowed directory. Returns `None` if the loan takes no more.
    pub(crate) fn queue_change(
        &self,
        loan: &HeldLoan,
        dir: InodeId,
        action: LentAction,
    ) -> Option<ChangeNumber> {
        let (state, time) = (&mut *loan.state.lock(), crate::kernel::attr::now());
        let mut change = LentChange { dir, time, action };
        let is_full =
            change.made_directory().is_some() && state.core.directories().len() > DIRECTORIES_MAX;
        if !state.core.takes_changes() || is_full {
            return None;
        }
        self.record_use(state, change.made_directory().unwrap_or(dir));
        if let Some(removed) = change.removed_directory()
            && state.recorded.remove(&removed)
        {
            state.explored.remove(&removed);
            self.ledger.remove(LedgerKey::Loan(removed));
        }
        self.client.note_queued(&mut change);
        let number = state.core.queue_change(change);
        if [1, LOAN_CHANGES_MAX].contains(&state.core.backlog()) {
            loan.news.notify_one();
        }
        Some(number)
    }
}
