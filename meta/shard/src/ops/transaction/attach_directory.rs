//! Gives a new directory its name in its parent. A repeat succeeds.

use eggs_proto::InvalidArgument;
use eggs_proto::shard::{AttachDirectory, NewDentry, Replace};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::DentryTarget;
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for AttachDirectory {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<NewDentry> {
        if !self.dir.is_directory() {
            return Err(InvalidArgument::Kind.into());
        }
        let mut parent = OpenDirectory::open_attached(state, self.parent)?;
        if let Some(known) = parent.get(state, &self.name)? {
            if known.inode() == Some(self.dir) {
                return Ok(NewDentry {
                    inode: self.dir,
                    created: known.created,
                });
            }
            let held = known
                .lock
                .is_some_and(|lock| lock.transaction == self.transaction);
            if known.target != DentryTarget::Placeholder || !held {
                parent.replace_existing(state, &self.name, Replace::Never)?;
            }
        }
        parent.enter_inode(state, &self.name, self.dir)?;
        parent.close(state)?;
        Ok(NewDentry {
            inode: self.dir,
            created: state.name_time,
        })
    }
}
