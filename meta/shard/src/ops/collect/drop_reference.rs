//! Ends the reference of an old version of another shard that is being collected. The file expires
//! with its last reference. A repeat succeeds.

use eggs_proto::Refusal;
use eggs_proto::shard::DropReference;

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::FileLifecycle;
use crate::result::{OpError, OpResult};
use crate::state::{References, ShardState};

impl Operation for DropReference {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let file = match state.read().file(self.file) {
            Err(OpError::Refused(Refusal::NotFound)) => return Ok(()),
            other => other?,
        };
        let Some(known) = state.read().reference(self.file, self.reference)? else {
            return Ok(());
        };
        state.read().check_closed(self.file, state.steady)?;
        state.remove_reference(self.file, self.reference);
        match file.lifecycle {
            FileLifecycle::CrossLinked {
                owners,
                away,
                names,
            } => {
                let left = References {
                    owners,
                    away: away.saturating_sub(1),
                    names: names.saturating_sub(u32::from(known.named)),
                };
                state.leave_references(self.file, file, left, "")
            }
            FileLifecycle::Published { .. }
            | FileLifecycle::Transient(_)
            | FileLifecycle::Held { .. } => Ok(()),
        }
    }
}
