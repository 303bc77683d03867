//! Corrects the number of names that own a file, and its parents. This operation checks that the
//! given names own it. Only fsck can know that there are no others.

use std::collections::BTreeSet;

use eggs_proto::fsck::OwnerKey;
use eggs_proto::{InodeId, InvalidArgument, LIST_ENTRIES_MAX, Refusal};

use crate::records::FileLifecycle;
use crate::result::OpResult;
use crate::state::ShardState;

pub(super) fn set_owners(
    state: &mut ShardState<'_>,
    id: InodeId,
    owners: &[OwnerKey],
) -> OpResult<()> {
    let mut file = state.read().file(id)?;
    let count = match u32::try_from(owners.len()) {
        Ok(count) if count <= LIST_ENTRIES_MAX => count,
        Ok(_) | Err(_) => return Err(InvalidArgument::List.into()),
    };
    if BTreeSet::from_iter(owners).len() < owners.len() {
        return Err(InvalidArgument::List.into()); // a name is listed twice
    }
    let current = |owner: &&OwnerKey| matches!(owner, OwnerKey::Current { .. });
    let names = owners.iter().filter(current).count() as u32; // at most `count`
    for owner in owners {
        if !is_owner(state, owner, id)? {
            return Err(Refusal::Changed.into());
        }
    }
    match &mut file.lifecycle {
        FileLifecycle::Published { owners, links } => {
            *owners = count;
            *links = names.max(1);
        }
        FileLifecycle::CrossLinked { .. }
        | FileLifecycle::Transient(_)
        | FileLifecycle::Held { .. } => {
            return Err(Refusal::Changed.into());
        }
    }
    state.put_file(id, file)?;
    state.change_parents(id, |parents| {
        parents.local.clear();
        for owner in owners {
            let mut holder = parents.in_directory(owner.dir());
            match owner {
                OwnerKey::Current { .. } => holder.current += 1,
                OwnerKey::OldVersion { .. } => holder.old += 1,
            }
            parents.set_holder(holder);
        }
    })?;
    Ok(())
}

fn is_owner(state: &ShardState<'_>, owner: &OwnerKey, inode: InodeId) -> OpResult<bool> {
    let read = state.read();
    Ok(match owner {
        OwnerKey::Current { name, created } => read
            .dentry(name.dir, &name.name)?
            .is_some_and(|dentry| dentry.inode() == Some(inode) && dentry.created == *created),
        OwnerKey::OldVersion { dir, key } => read
            .version(*dir, key)?
            .is_some_and(|version| version.inode == inode && version.owned),
    })
}
