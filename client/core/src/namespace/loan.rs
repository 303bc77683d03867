//! Borrowing directories (ADR 85). `eggs-open-file` has the rules for the holder.

use std::collections::HashMap;

use eggs_proto::InodeId;
use eggs_proto::shard::{AppliedBatch, LoanBatch, LoanStage};
use parking_lot::Mutex;

use crate::client::Client;
use crate::error::ClientError;

/// The directories that this client has borrowed, each with the number under which it did.
#[derive(Debug, Default)]
pub(crate) struct BorrowedDirectories(Mutex<HashMap<InodeId, u64>>);

impl BorrowedDirectories {
    /// The number with which a query about an inode does not recall this client's own loan.
    pub(crate) fn holder(&self, inode: InodeId) -> Option<u64> {
        self.0.lock().get(&inode).copied()
    }
}

impl Client {
    /// Sends a batch of a loan. While the loan lasts, the holder answers [`Client::await_recall`].
    /// Lookups and listings of this client show only the changes that the shard has applied.
    ///
    /// # Errors
    /// `Expired` if the loan has ended, `Locked` if another client has it, or the refusal of one of
    /// the changes. Also the [common errors](crate#errors). Do not retry: any error ends the loan.
    pub async fn send_loan_batch(&self, batch: LoanBatch) -> Result<AppliedBatch, ClientError> {
        let LoanBatch {
            dir, holder, stage, ..
        } = batch;
        let borrowed = &self.inner.borrowed.0;
        borrowed.lock().insert(dir, holder);
        let reply = self.shard_change(dir.shard(), batch).await;
        let mut is_over = stage == LoanStage::End;
        if let Err(error) = &reply {
            is_over = true;
            if stage != LoanStage::Begin && matches!(error, ClientError::Refused(_)) {
                let (stage, changes) = (LoanStage::End, Vec::new());
                let end = LoanBatch {
                    dir,
                    holder,
                    stage,
                    changes,
                };
                let _expires_anyway = self.shard_change(dir.shard(), end).await;
            }
        }
        if is_over {
            borrowed.lock().remove(&dir);
        }
        reply
    }
}
