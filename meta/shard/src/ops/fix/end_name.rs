//! Ends a name that is one too many, or whose inode is gone. A repeat succeeds.
//!
//! The name stays in the history of its directory, and no inode is destroyed. This shard cannot see
//! the inodes and names of others. The caller knows them from fsck.

use eggs_proto::fsck::{NameEnd, OwnerKey};
use eggs_proto::{InodeId, Refusal};

use crate::records::VersionRecord;
use crate::result::{OpError, OpResult};
use crate::state::{OpenDirectory, ShardState, VersionOwnership};

pub(super) fn apply(
    state: &mut ShardState<'_>,
    owner: &OwnerKey,
    inode: InodeId,
    end: NameEnd,
) -> OpResult<()> {
    let ownership = match end {
        NameEnd::Moved => VersionOwnership::Elsewhere,
        NameEnd::Removed if inode.is_directory() => VersionOwnership::Owned,
        NameEnd::Removed => return Err(Refusal::NotDirectory.into()),
    };
    let mut dir = OpenDirectory::open(state, owner.dir())?;
    match owner {
        OwnerKey::Current { name, created } => {
            let known = dir.get(state, &name.name)?;
            let Some(known) = known.filter(|known| known.created == *created) else {
                return Ok(());
            };
            if known.visible_inode()? != Some(inode) {
                return Err(Refusal::Changed.into());
            }
            dir.move_to_version(state, &name.name, ownership)?;
            dir.close(state)?;
        }
        OwnerKey::OldVersion { key, .. } => {
            let known = state.read().version(dir.id, key)?;
            let Some(known) = known.filter(|known| known.inode == inode && known.owned) else {
                return Ok(());
            };
            let ended = VersionRecord {
                owned: ownership == VersionOwnership::Owned,
                collecting: false,
                reference: None,
                ..known
            };
            dir.set_version(state, key, Some(ended))?;
            dir.close_untouched(state)?;
        }
    }
    match state.remove_owner(inode) {
        Err(OpError::Refused(Refusal::NotFound)) => Ok(()),
        other => other,
    }
}
