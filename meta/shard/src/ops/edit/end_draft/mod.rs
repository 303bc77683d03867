//! Publishes a draft or sets it aside.

use eggs_proto::shard::{CommittedFile, DraftEnding, EndDraft};
use eggs_proto::{DRAFT_MS, RECALL_MS, Refusal};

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
        let ending = match self.ending {
            DraftEnding::SetAside => DraftEnding::SetAside,
            DraftEnding::Show => match state.draft_obstacle(self.file, &terms)? {
                None => DraftEnding::Show,
                Some(Refusal::NotFound) => DraftEnding::SetAside,
                Some(refusal) => return Err(refusal.into()),
            },
        };
        // Readers stop waiting for an owner that is silent for `RECALL_MS`.
        let is_recent = file.deadline() > Some(state.steady.plus_ms(DRAFT_MS - RECALL_MS / 2));
        let (saved, dir) = (file.attributes.created, terms.place.dir);
        let is_named = ending == DraftEnding::Show && new_name.is_some();
        let before = (is_named && self.is_unrecalled)
            .then(|| state.read().directory(dir))
            .transpose()?;
        let mut ended = state.end_draft(self.file, file, &terms, ending)?;
        if let (Some(before), Some(shown)) = (before.map(|it| it.attributes), &mut ended.shown) {
            // The program may have set the time of the directory right after its `close`.
            let was_set = !(saved..=before.ctime).contains(&before.mtime);
            if is_recent || was_set {
                shown.mtime = before.mtime;
            }
            if is_recent {
                shown.ctime = before.ctime;
            }
            let mut record = state.read().directory(dir)?;
            (record.attributes.mtime, record.attributes.ctime) = (shown.mtime, shown.ctime);
            state.put_directory(dir, record)?;
        }
        Ok(ended)
    }
}

#[cfg(test)]
mod tests;
