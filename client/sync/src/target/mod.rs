//! Changes a target: on a local file system, or in a cluster.

mod cluster_file;
mod local;
mod partial_file;
mod parts;
mod scratch;

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};

use eggs_client::{OptionalResult as _, Refusal, RemovalCondition};
use eggs_proto::{
    AclKind, AttributeChange, Checksum, InodeId, MODE_MASK, Name, NewTime, Xattr, XattrMode,
};
use rustix::fs::{AtFlags, Mode};
pub(crate) use scratch::ScratchDirectories;

use crate::error::{EntryResult, of_source};
use crate::owners::{OWNER_BITS, SET_ID_BITS, WantedFacts, narrowed_mode};
use crate::source::{ClusterPlace, LocalPlace, descriptor_path};
use crate::top::SyncRun;
use crate::{ContentReader, ContentReuse, CopiedFile, NodePlace, NodeRef, SyncCause, TreeNode};

const TEMPORARY_PREFIX: &str = ".eggscli-";

/// Returns true for the names under which a copy keeps unfinished work.
pub fn is_temporary(name: &Name) -> bool {
    name.as_bytes().starts_with(TEMPORARY_PREFIX.as_bytes())
}

/// Returns a hidden name that no other entry has.
pub(crate) fn random_name(purpose: &str) -> Name {
    Name::new(format!(
        "{TEMPORARY_PREFIX}{purpose}-{:016x}",
        rand::random::<u64>()
    ))
    .expect("the name is short and plain")
}

/// The name of this user's unfinished copy. It is a hash, because `name` may be of full length.
pub(crate) fn partial_name(name: &[u8]) -> String {
    let user = rustix::process::geteuid().as_raw().to_le_bytes();
    format!(
        "{TEMPORARY_PREFIX}{:016x}",
        Checksum::of_block(&[name, &user].concat()).0
    )
}

/// Turns the name of a part into the [`partial_name`] of its file.
pub(crate) fn strip_part_number(name: &Name) -> String {
    name.to_string()
        .chars()
        .take(TEMPORARY_PREFIX.len() + 16)
        .collect()
}

/// A regular file that replaces whatever file has its name.
pub(crate) struct NewFile<'a> {
    pub(crate) dir: &'a TreeNode,
    pub(crate) name: &'a Name,
    pub(crate) source: &'a TreeNode,
    pub(crate) wanted: WantedFacts,
    pub(crate) scratch: &'a ScratchDirectories,
}

enum WritablePlace<'a> {
    Local(&'a LocalPlace),
    Cluster(&'a ClusterPlace, InodeId),
}

use WritablePlace::{Cluster, Local};

fn to_writable(node: &TreeNode) -> Result<WritablePlace<'_>, SyncCause> {
    match &node.place {
        NodePlace::Local(place) => Ok(Local(place)),
        NodePlace::Cluster(place) => Ok(Cluster(place, place.attributes.inode)),
        NodePlace::Stored(_) => Err(Refusal::ReadOnly.into()),
        NodePlace::Unreadable(cause) => Err(cause.clone()),
    }
}

impl SyncRun<'_> {
    pub(crate) async fn write_file(&self, new: &NewFile<'_>) -> EntryResult<CopiedFile> {
        let reader = ContentReader::open(new.source).await.map_err(of_source)?;
        match to_writable(new.dir)? {
            Local(dir) => self.write_local(dir, new, &reader).await,
            Cluster(dir, _) => Box::pin(self.write_in_cluster(dir, new, &reader)).await,
        }
    }

    /// Makes a directory that its owner can fill.
    pub(crate) async fn create_directory(
        &self,
        parent: &TreeNode,
        name: &Name,
        source: &TreeNode,
    ) -> Result<NodeRef, SyncCause> {
        let (parent, dir) = match to_writable(parent)? {
            Cluster(parent, dir) => (parent, dir),
            Local(parent) => {
                rustix::fs::mkdirat(parent.pin_inode()?, name.as_bytes(), Mode::RWXU)?;
                return parent
                    .find_entry(name)?
                    .filter(|it| it.is_directory())
                    .ok_or(SyncCause::Changed);
            }
        };
        let (client, mut attributes) = (
            parent.client(),
            self.choose_facts(source, None).to_first_attributes(),
        );
        attributes.mode |= OWNER_BITS;
        // Only files of one shard share extents, and most are on the shard of their directory.
        let made = match source
            .inode()
            .filter(|_| self.options.reuse == ContentReuse::Always)
        {
            Some(original) => {
                client
                    .make_directory_on(Some(original.shard()), parent.entry_name(name), attributes)
                    .await?
            }
            None => client.make_directory(dir, name, attributes).await?,
        };
        Ok(TreeNode::of_attributes(
            client,
            client.directory_info(made).await?.attributes,
        ))
    }
}

/// Makes a symlink or a special file under a free name.
pub(crate) async fn create_special(
    dir: &TreeNode,
    name: &Name,
    text: &[u8],
    wanted: WantedFacts,
) -> Result<(), SyncCause> {
    let (client, dir) = match to_writable(dir)? {
        Local(dir) => return local::create_special(dir, name, text, &wanted),
        Cluster(place, dir) => (place.client(), dir),
    };
    let inode = client
        .symlink(dir, name, text, wanted.to_first_attributes())
        .await?;
    for xattr in wanted.facts.xattrs {
        client.set_xattr(inode, xattr, XattrMode::Set).await?;
    }
    Ok(())
}

/// Gives the file with the name `model` a further name, which is free.
pub(crate) async fn link_file(
    model: (&TreeNode, &Name),
    dir: &TreeNode,
    name: &Name,
) -> Result<(), SyncCause> {
    match (to_writable(model.0)?, to_writable(dir)?) {
        (Local(from), Local(to)) => Ok(rustix::fs::linkat(
            from.pin_inode()?,
            model.1.as_bytes(),
            to.pin_inode()?,
            name.as_bytes(),
            AtFlags::empty(),
        )?),
        (Cluster(from, _), Cluster(to, _)) => {
            let file = model
                .0
                .find_entry(model.1)
                .await?
                .and_then(|it| it.inode())
                .ok_or(SyncCause::Changed)?;
            Ok(to
                .client()
                .hard_link(from.entry_name(model.1), to.entry_name(name), file)
                .await?)
        }
        (Local(_), Cluster(..)) | (Cluster(..), Local(_)) => Err(rustix::io::Errno::XDEV.into()),
    }
}

/// Removes a file, or an empty directory without settings. Returns false if it was gone already.
pub(crate) async fn remove_entry(
    dir: &TreeNode,
    name: &Name,
    entry: &TreeNode,
) -> Result<bool, SyncCause> {
    let removed = match to_writable(dir)? {
        Cluster(place, dir) if entry.is_directory() => {
            let condition = entry.inode().map(RemovalCondition::of_directory);
            Box::pin(place.client().remove_directory_if(dir, name, condition)).await
        }
        Cluster(place, dir) => Box::pin(place.client().unlink(dir, name, entry.inode())).await,
        Local(dir) => {
            let flags = if entry.is_directory() {
                AtFlags::REMOVEDIR
            } else {
                AtFlags::empty()
            };
            return match rustix::fs::unlinkat(dir.pin_inode()?, name.as_bytes(), flags) {
                Err(rustix::io::Errno::NOENT) => Ok(false),
                removed => Ok(removed.map(|()| true)?),
            };
        }
    };
    Ok(removed.if_found()?.is_some())
}

/// Sets the mode of a directory, and perhaps its owner.
pub(crate) async fn set_access(
    dir: &TreeNode,
    mode: u32,
    uid: Option<u32>,
) -> Result<(), SyncCause> {
    match to_writable(dir)? {
        Local(dir) => {
            let dir = dir.pin_inode()?;
            fs::set_permissions(descriptor_path(&dir), Permissions::from_mode(mode))?;
            Ok(uid.map_or(Ok(()), |_| chown(descriptor_path(&dir), uid, None))?)
        }
        Cluster(place, dir) => {
            let change = AttributeChange {
                mode: Some(mode & MODE_MASK),
                uid,
                ..AttributeChange::default()
            };
            Ok(Box::pin(place.client().set_attributes(dir, change))
                .await
                .map(drop)?)
        }
    }
}

/// Gives an existing inode all its attributes. If that takes several requests, the inode is closed
/// in between, and its ACL or its mode opens it last.
pub(crate) async fn set_facts(live: &TreeNode, wanted: &WantedFacts) -> Result<(), SyncCause> {
    let (client, inode) = match to_writable(live)? {
        Local(place) => return local::set_facts(&place.pin_inode()?, wanted, &live.facts.xattrs),
        Cluster(place, inode) => (place.client(), inode),
    };
    let (old, new) = (&live.facts, &wanted.facts);
    let change = |mode: u32| AttributeChange {
        mode: Some(mode & MODE_MASK),
        uid: (new.uid != old.uid).then_some(new.uid),
        gid: (new.gid != old.gid).then_some(new.gid),
        mtime: Some(NewTime::At(new.mtime)),
        atime: None,
    };
    if old.xattrs != new.xattrs {
        let mut closed = narrowed_mode(old, new);
        if !live.is_directory() {
            closed &= !SET_ID_BITS;
        }
        if closed != old.mode || (old.uid, old.gid) != (new.uid, new.gid) {
            client.set_attributes(inode, change(closed)).await?;
        }
        let is_wanted = |it: &&Xattr| new.xattrs.iter().any(|other| other.name == it.name);
        for extra in old.xattrs.iter().filter(|it| !is_wanted(it)) {
            client.remove_xattr(inode, &extra.name).await?;
        }
        let mut missing = Vec::from_iter(new.xattrs.iter().filter(|it| !old.xattrs.contains(it)));
        missing.sort_by_key(|it| it.name == AclKind::Access.to_name());
        for xattr in missing {
            client
                .set_xattr(inode, xattr.clone(), XattrMode::Set)
                .await?;
        }
    }
    Ok(client
        .set_attributes(inode, change(new.mode))
        .await
        .map(drop)?)
}
