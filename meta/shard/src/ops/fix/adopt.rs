//! Gives a name to a published file or directory that has none. A repeat succeeds.
//!
//! This shard cannot tell whether an inode of another shard exists or has a name. The caller knows
//! from fsck. Only this fix can give a name to an inode without one.

use eggs_proto::shard::{NewDentry, ShardReply};
use eggs_proto::{InodeId, Name, Refusal};

use crate::records::{DirectoryStatus, FileLifecycle, InodeRecord};
use crate::result::{OpReply, OpResult};
use crate::state::{OpenDirectory, ShardState};

pub(super) fn adopt_inode(
    state: &mut ShardState<'_>,
    dir: InodeId,
    name: &Name,
    inode: InodeId,
) -> OpReply {
    let mut dir = OpenDirectory::open_attached(state, dir)?;
    if let Some(known) = dir.get(state, name)? {
        return match known.visible_inode()? {
            Some(same) if same == inode => Ok(ShardReply::Published(NewDentry {
                inode,
                created: known.created,
            })),
            Some(_) | None => Err(Refusal::Exists.into()),
        };
    }
    check_nameless(state, inode)?;
    state.add_owner(inode)?;
    dir.enter_inode(state, name, inode)?;
    dir.close(state)?;
    Ok(ShardReply::Published(NewDentry {
        inode,
        created: state.name_time,
    }))
}

fn check_nameless(state: &ShardState<'_>, inode: InodeId) -> OpResult<()> {
    if inode.shard() != state.shard {
        return Ok(());
    }
    match state.read().inode(inode)?.ok_or(Refusal::NotFound)? {
        InodeRecord::File(file) => match file.lifecycle {
            FileLifecycle::Published { owners: 0, .. } => Ok(()),
            FileLifecycle::Published { .. }
            | FileLifecycle::CrossLinked { .. }
            | FileLifecycle::Transient(_)
            | FileLifecycle::Held { .. } => Err(Refusal::Changed.into()),
        },
        InodeRecord::Directory(directory) => match directory.status {
            DirectoryStatus::Attached if inode != InodeId::ROOT => Ok(()),
            DirectoryStatus::Attached
            | DirectoryStatus::Detaching(_)
            | DirectoryStatus::Removed(_) => Err(Refusal::Changed.into()),
        },
    }
}
