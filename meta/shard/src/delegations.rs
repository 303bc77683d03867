//! Which requests a delegation keeps out of its directory (ADR 85).
//!
//! The leader recalls the delegation for such a request. But a request may pass the leader just
//! before the delegation begins, so the state machine checks each change again.
//!
//! **Invariant:** between two batches of a delegation, only its holder changes the names in the
//! directory, apart from names that a transaction had locked before.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::shard::{ChangeRequest, ShardChange as C, Touched};
use eggs_proto::{Refusal, ShardId};

use crate::result::OpResult;
use crate::state::{ShardState, StateReader};
use crate::{LeaderDecision, ShardCommand};

/// The directories that must not be delegated to another client while this change is applied.
pub(crate) fn excluded_by(change: &C) -> Touched {
    match change {
        C::ReserveName(reserve) => Touched::One(reserve.dir),
        C::BeginSnapshot(begin) => Touched::One(begin.tree), // the holder may have removed it
        // These finish what has begun before the delegation.
        C::ReleaseDentry(_)
        | C::RestoreDentry(_)
        | C::SettleDirectory(_)
        | C::AbandonDirectory(_)
        | C::RemoveDirectory(_) => Touched::None,
        // These check delegations themselves.
        C::Delegate(_) | C::Delegation(_) => Touched::None,
        other => other.footprint().touched(),
    }
}

impl ShardCommand {
    /// Notes for which client the change is made, if that client holds a delegation that would keep
    /// it out.
    pub fn on_behalf_of(
        mut self,
        client: u64,
        shard: ShardId,
        store: &dyn StoreRead,
    ) -> Result<Self, Fault> {
        for dir in excluded_by(&self.change).named() {
            let delegation = StateReader::new(shard, store).delegation(*dir)?;
            if delegation.is_some_and(|delegation| delegation.holder == client) {
                self.decision = LeaderDecision::ForHolder(client, Box::new(self.decision));
                break;
            }
        }
        Ok(self)
    }
}

impl ShardState<'_> {
    /// Refuses a change in a directory that is delegated to another client than `holder`. After its
    /// deadline, the change ends the delegation instead.
    pub(crate) fn check_delegation(&mut self, change: &C, holder: Option<u64>) -> OpResult<()> {
        for &dir in excluded_by(change).named() {
            match self.read().delegation(dir)? {
                Some(delegation) if Some(delegation.holder) == holder => {}
                Some(delegation) if self.steady < delegation.deadline => {
                    return Err(Refusal::Locked.into());
                }
                Some(_) => self.put_delegation(dir, None),
                None => {}
            }
        }
        Ok(())
    }
}
