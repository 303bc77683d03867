//! The frozen inodes that a restore reads, and the attributes that their copies get.

use eggs_proto::{Attributes, InodeId, Name, NewAttributes, SpecialKind, Xattr};
use futures::TryStreamExt as _;

use crate::client::Client;
use crate::error::ClientError;

const SETUID: u32 = 0o4000;
const SETGID: u32 = 0o2000;

/// A frozen inode.
pub(super) struct OriginalInode {
    pub(super) attributes: Attributes,
    /// The inode that it is a copy of, if the listing has told.
    pub(super) source: Option<InodeId>,
    /// Its extended attributes, if the listing has told.
    xattrs: Option<Vec<Xattr>>,
}

impl OriginalInode {
    pub(super) const fn new(attributes: Attributes) -> Self {
        Self {
            attributes,
            source: None,
            xattrs: None,
        }
    }

    pub(super) async fn xattrs(&self, client: &Client) -> Result<Vec<Xattr>, ClientError> {
        match &self.xattrs {
            Some(known) => Ok(known.clone()),
            None => client.xattrs(self.attributes.inode).await,
        }
    }
}

/// Lists a frozen directory. Restricted identities may use only the ordinary listing.
pub(super) async fn list_originals(
    client: &Client,
    dir: InodeId,
) -> Result<Vec<(Name, OriginalInode)>, ClientError> {
    if client.identity().is_some() {
        let entries = client.stream_entries(dir).and_then(async |entry| {
            let attributes = client.dentry_attributes(entry.dentry).await?;
            Ok((entry.name, OriginalInode::new(attributes)))
        });
        return entries.try_collect().await;
    }
    let entries = client.list_frozen(dir).await?.into_iter();
    let entries = entries.map(|(name, frozen)| {
        let original = OriginalInode {
            attributes: frozen.attributes,
            source: Some(frozen.source),
            xattrs: Some(frozen.xattrs),
        };
        (name, original)
    });
    Ok(entries.collect())
}

/// Returns the target of a symlink, or the device number that a special file stores in its place.
pub(super) async fn read_target(client: &Client, of: &Attributes) -> Result<Vec<u8>, ClientError> {
    match SpecialKind::of_mode(of.mode) {
        Some(_) => Ok(of.size.to_string().into_bytes()),
        None => client.read_link(of.inode).await,
    }
}

/// Returns the attributes for a copy. If the identity may not set an owner, it takes its own first
/// one. A program then loses the set-id bit, because it must not run with those rights.
pub(super) fn attributes_for_copy(client: &Client, original: &Attributes) -> NewAttributes {
    let mut new = NewAttributes {
        mode: original.mode,
        uid: original.uid,
        gid: original.gid,
        mtime: Some(original.mtime),
        atime: Some(original.atime),
    };
    let Some(identity) = client.identity() else {
        return new;
    };
    if let Some(uid) = identity.uids.first().filter(|_| !identity.may_own(new.uid)) {
        (new.uid, new.mode) = (*uid, new.mode & !SETUID);
    }
    let is_foreign = identity.obeys_modes() && !identity.gids.contains(&new.gid);
    if let Some(gid) = identity.gids.first().filter(|_| is_foreign) {
        (new.gid, new.mode) = (*gid, new.mode & !SETGID);
    }
    new
}

/// Returns true if an inode has the mode and the owners of the original, or those of a copy.
pub(super) fn has_ownership_of(client: &Client, live: &Attributes, original: &Attributes) -> bool {
    let copy = attributes_for_copy(client, original);
    let found = (live.mode, live.uid, live.gid);
    found == (original.mode, original.uid, original.gid) || found == (copy.mode, copy.uid, copy.gid)
}
