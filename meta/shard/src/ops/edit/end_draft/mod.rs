//! Shows a draft or sets it aside.

use eggs_proto::Refusal;
use eggs_proto::shard::{CommittedFile, DraftFate, EndDraft};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for EndDraft {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<CommittedFile> {
        let (file, terms) = state.read().draft(self.file, self.cookie)?;
        let new_name = terms.replaces.is_none().then_some(&terms.place);
        if self.new_name.as_ref() != new_name {
            return Err(Refusal::Changed.into());
        }
        let fate = match self.fate {
            DraftFate::SetAside => DraftFate::SetAside,
            DraftFate::Show => match state.draft_obstacle(self.file, &terms)? {
                None => DraftFate::Show,
                Some(Refusal::NotFound) => DraftFate::SetAside,
                Some(refusal) => return Err(refusal.into()),
            },
        };
        state.end_draft(self.file, file, &terms, fate)
    }
}

#[cfg(test)]
mod tests;
