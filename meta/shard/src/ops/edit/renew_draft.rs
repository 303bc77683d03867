//! Extends the deadline of a draft, and sets its terms.

use eggs_proto::shard::RenewDraft;

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for RenewDraft {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let (mut file, known) = state.read().draft(self.file, self.cookie)?;
        // A draft stays open if its name is taken or its file is gone meanwhile.
        if (&known.place, known.replaces) != (&self.terms.place, self.terms.replaces) {
            state.read().check_terms(self.file, &self.terms)?;
        }
        state.renew_draft(self.file, &mut file, self.terms)?;
        Ok(state.put_file(self.file, file)?)
    }
}
