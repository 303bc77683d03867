//! Refreshes the file attributes that a dentry caches. Succeeds if the name is gone.

use eggs_proto::{InodeId, Name};

use crate::records::DentryRecord;
use crate::result::OpResult;
use crate::state::{FormerCacheOwner, OpenDirectory, ShardState};

pub(super) fn apply(state: &mut ShardState<'_>, dir: InodeId, name: &Name) -> OpResult<()> {
    let mut dir = OpenDirectory::open(state, dir)?;
    let Some(dentry) = dir.get(state, name)? else {
        return Ok(());
    };
    let cached = match dentry.inode() {
        Some(inode) => {
            state.cache_attributes(inode, dir.cache_owner(name), FormerCacheOwner::MayExist)?
        }
        None => None,
    };
    dir.set_dentry(state, name, Some(DentryRecord { cached, ..dentry }))?;
    dir.close_untouched(state)
}
