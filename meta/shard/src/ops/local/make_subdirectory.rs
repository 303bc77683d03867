//! Makes a directory on the shard of its parent.

use eggs_proto::shard::{MakeSubdirectory, NewDentry, NewTransient, Replace};
use eggs_proto::{InodeKind, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{DirectoryRecord, InodeRecord};
use crate::result::OpResult;
use crate::state::{OpenDirectory, OpenTransient, ShardState};

impl Operation for MakeSubdirectory {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<NewDentry> {
        let number = match self.reserved {
            None => state.fresh_inode(InodeKind::Directory),
            Some(NewTransient { file, cookie }) => {
                let open = OpenTransient::open(state, file, cookie)?;
                if open.size > 0 || open.transient.reserves.is_some() {
                    return Err(Refusal::Changed.into());
                }
                state.remove_inode(file)?;
                file
            }
        };
        let (inode, name) = (number.to_subdirectory(), &self.entry.name);
        if state.read().inode(inode)?.is_some() {
            return Err(Refusal::NeedsCoordinator.into()); // only after counters have wrapped
        }
        let mut parent = OpenDirectory::open_attached(state, self.entry.dir)?;
        parent.replace_existing(state, name, Replace::Never)?;
        let attributes = state.inherit_attributes(inode, self.attributes, &parent)?;
        let record = DirectoryRecord::new(attributes, parent.id, None);
        state.put_fresh_inode(inode, &InodeRecord::Directory(record))?;
        parent.enter_inode(state, name, inode)?;
        parent.close(state)?;
        let created = state.name_time;
        Ok(NewDentry { inode, created })
    }
}
