//! Decides which transactions need a [`TransactionDriver`](crate::TransactionDriver).

use std::collections::BTreeSet;
use std::time::Duration;

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, StoreRead};
use eggs_proto::TransactionId;

use crate::next::pending_steps;

/// The largest number of transactions driven at once. Others wait in the state.
pub const DRIVEN_MAX: usize = 4096;
/// The time between two searches for transactions without a driver.
pub const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// The transactions that a leader drives. Empty when its leadership begins.
///
/// **Invariant:** a leader drives each pending transaction, because it finds them in the state when
/// its leadership begins and after each [`SEARCH_INTERVAL`].
#[derive(Debug, Default)]
pub struct DrivenTransactions(BTreeSet<TransactionId>);

impl DrivenTransactions {
    /// Returns the pending transactions that need a driver now.
    pub fn find_undriven(&mut self, store: &dyn StoreRead) -> Result<Vec<TransactionId>, Fault> {
        let steps = match planted(Bug::OldTransactionsDropped) {
            false => pending_steps(store, None, DRIVEN_MAX)?,
            true => Vec::new(),
        };
        let found = steps.into_iter().map(|step| step.transaction);
        Ok(found
            .filter_map(|found| self.begin_driving(found))
            .collect())
    }

    /// Returns a new transaction if it needs a driver now.
    pub fn begin_driving(&mut self, transaction: TransactionId) -> Option<TransactionId> {
        let new = self.0.len() < DRIVEN_MAX && self.0.insert(transaction);
        new.then_some(transaction)
    }

    /// Notes the end of a driver. Returns transactions that have waited for its place.
    pub fn end_driving(
        &mut self,
        transaction: TransactionId,
        store: &dyn StoreRead,
    ) -> Result<Vec<TransactionId>, Fault> {
        let was_full = self.0.len() >= DRIVEN_MAX;
        self.0.remove(&transaction);
        if was_full {
            self.find_undriven(store)
        } else {
            Ok(Vec::new())
        }
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }
}
