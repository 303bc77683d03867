//! The steps of the coordinator for a draft that belongs among the old versions of a directory of
//! another shard.

use eggs_proto::Refusal;
use eggs_proto::shard::{AbandonedStep, DraftSuccessor, SettleAbandoned};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for SettleAbandoned {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<DraftSuccessor> {
        let lineage = state.read().file(self.file)?.lineage;
        match self.step {
            AbandonedStep::Check => check_place(state, &self),
            AbandonedStep::Adopt => state.adopt_abandoned(self.file, &self.place),
            AbandonedStep::Expire => {
                check_place(state, &self)?;
                state.expire_abandoned(self.file)
            }
        }?;
        Ok(DraftSuccessor(lineage.and_then(|it| it.origin)))
    }
}

/// Any client may name any file here. So only the place in the draft's own terms counts.
fn check_place(state: &ShardState<'_>, request: &SettleAbandoned) -> OpResult<()> {
    let file = state.read().file(request.file)?;
    let terms = file.draft().ok_or(Refusal::NotTransient)?;
    if file.cookie().is_some() || terms.place != request.place {
        return Err(Refusal::Changed.into());
    }
    Ok(())
}
