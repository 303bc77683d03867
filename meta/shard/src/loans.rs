//! Which requests a loan keeps out of its directory (ADR 85).
//!
//! The leader recalls the loan for such a request. But a request may pass the leader just before
//! the loan begins, so the state machine checks each change again.
//!
//! **Invariant:** between two batches of a loan, only its holder changes the names in the
//! directory, apart from names that a transaction had locked before.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::shard::{ShardChange as C, Touched};
use eggs_proto::{Refusal, ShardId};

use crate::result::OpResult;
use crate::state::{ShardState, StateReader};
use crate::{LeaderDecision, ShardCommand};

/// The directories that must not be lent to another client while this change is applied.
pub(crate) fn excluded_by(change: &C) -> Touched {
    match change {
        C::ReserveName(reserve) => Touched::One(reserve.dir),
        C::BeginSnapshot(begin) => Touched::One(begin.tree), // the holder may have removed it
        // These finish what has begun before the loan.
        C::ReleaseDentry(_)
        | C::RestoreDentry(_)
        | C::SettleDirectory(_)
        | C::AbandonDirectory(_)
        | C::RemoveDirectory(_) => Touched::None,
        // These check loans themselves.
        C::Borrow(_) | C::Loan(_) => Touched::None,
        other => other.footprint().touched,
    }
}

impl ShardCommand {
    /// Notes for which client the change is made, if that client holds a loan that would keep it
    /// out.
    pub fn on_behalf_of(
        mut self,
        client: u64,
        shard: ShardId,
        store: &dyn StoreRead,
    ) -> Result<Self, Fault> {
        for dir in excluded_by(&self.change).named() {
            let loan = StateReader::new(shard, store).loan(*dir)?;
            if loan.is_some_and(|loan| loan.holder == client) {
                self.decision = LeaderDecision::ForHolder(client, Box::new(self.decision));
                break;
            }
        }
        Ok(self)
    }
}

impl ShardState<'_> {
    /// Refuses a change in a directory that is lent to another client than `holder`. After its
    /// deadline, the change ends the loan instead.
    pub(crate) fn check_loan(&mut self, change: &C, holder: Option<u64>) -> OpResult<()> {
        for &dir in excluded_by(change).named() {
            match self.read().loan(dir)? {
                Some(loan) if Some(loan.holder) == holder => {}
                Some(loan) if self.steady < loan.deadline => return Err(Refusal::Locked.into()),
                Some(_) => self.put_loan(dir, None),
                None => {}
            }
        }
        Ok(())
    }
}
