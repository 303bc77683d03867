//! Turns a transient file into a draft.

use eggs_proto::Attributes;
use eggs_proto::shard::SaveDraft;

use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::write::last_content::{
    LastProofs, complete_content, growth_of, take_content, verify_last,
};
use crate::prepare::PrepareContext;
use crate::records::{CommonAttributes, FileLifecycle, FileRecord, InodeRecord};
use crate::result::OpResult;
use crate::state::{FileOffset, OpenDirectory, OpenTransient, ShardState, StateReader};

impl Operation for SaveDraft {
    type Decision = LastProofs;
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn growth(&self) -> Growth {
        growth_of(&self.content.last)
    }

    fn prepare(&self, read: StateReader<'_>, context: &PrepareContext<'_>) -> OpResult<LastProofs> {
        verify_last(read, context, self.content.file, &self.content.last)
    }

    fn apply(self, state: &mut ShardState<'_>, proved: LastProofs) -> OpResult<Attributes> {
        let id = self.file;
        let mut open = OpenTransient::open(state, id, self.cookie)?;
        state.read().check_terms(id, &self.terms)?;
        let content = if self.content.file == id {
            complete_content(state, &mut open, self.content.last, proved)?
        } else {
            let new = take_content(state, self.content, proved)?;
            for record in state.read().all_extents(id)? {
                state.release_extent(id, &record)?;
            }
            open.transient.pending_extents = 0;
            state.move_extents(new.from, FileOffset::start_of(id))?;
            state.remove_inode(new.from)?;
            new.content
        };
        let mut attributes =
            CommonAttributes::new(&self.attributes, state.now)?.with_ctime(self.ctime);
        state.adapt_acl(id, &mut attributes, (id, open.attributes.mode))?;
        // The draft may become an old version, whose group must not get the rights of the mask.
        if let Some(file) = self.terms.replaces {
            state.adapt_acl(
                id,
                &mut attributes,
                (file, state.read().file(file)?.attributes.mode),
            )?;
        }
        let mut file = FileRecord::new(
            attributes,
            content,
            FileLifecycle::Transient(open.transient),
        );
        state.renew_draft(id, &mut file, self.terms.clone())?;
        let attributes = file.to_stat(id);
        state.put_over(id, open.stored.as_ref(), &InodeRecord::File(file))?;
        if let Some(refusal) = state.draft_obstacle(id, &self.terms)? {
            return Err(refusal.into());
        }
        if self.terms.replaces.is_none() {
            // A client that sees the new times and lists the directory waits for the draft.
            OpenDirectory::open(state, self.terms.place.dir)?.close(state)?;
        }
        Ok(attributes)
    }
}
