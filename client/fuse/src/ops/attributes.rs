//! `chmod`, `chown`, `utimensat`, `truncate`.

use std::sync::Arc;

use eggs_proto::{
    AclKind, AttributeChange, Attributes, InodeId, InodeKind, NewAttributes, Ownership, Xattr,
};
use fuser::INodeNo;

use super::write::NewSize;
use crate::file_system::FileSystem;
use crate::kernel::attr::{SeenAttributes, to_inode, to_node};
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};

/// What is to be changed.
#[derive(Clone, Copy, Debug, Default)]
pub struct SetattrRequest {
    /// The new size, in bytes.
    pub size: Option<u64>,
    /// The open file, with `ftruncate`.
    pub handle: Option<u64>,
    /// Everything else.
    pub attributes: AttributeChange,
}

/// An inode that the caller is about to create.
pub(super) struct PlannedInode {
    /// What the mount asks for. It is exact unless the directory has a default ACL.
    pub(super) requested: NewAttributes,
    /// What comes of that.
    pub(super) exact: NewAttributes,
    pub(super) acls: Vec<Xattr>,
}

impl FileSystem {
    /// The kernel has just checked the directory, so its last attributes are current.
    pub(super) async fn checked_directory(&self, dir: InodeId) -> FsResult<Attributes> {
        let known = self.mount.names.lock().last_attributes(to_node(dir));
        match known {
            Some(known) => Ok(known),
            None => self.stat_inode(dir).await,
        }
    }

    pub(super) async fn plan_inode(
        &self,
        who: Caller,
        dir: InodeId,
        kind: InodeKind,
        mode: u32,
    ) -> FsResult<PlannedInode> {
        self.check_changeable(dir)?;
        let dir = self.checked_directory(dir).await?;
        let dir = Ownership::from(&dir)
            .with_acl(&self.mount.client.fetch_acl(&dir, AclKind::Default).await?.0);
        let requested = NewAttributes {
            mode: if kind == InodeKind::Symlink {
                mode
            } else {
                mode & eggs_proto::MODE_MASK
            },
            uid: who.uid,
            // The kernel has cleared a setgid bit that the caller may not have.
            gid: if Ownership::sets_group(dir.mode) {
                dir.gid
            } else {
                who.gid
            },
            mtime: None,
            atime: None,
            umask: Some(who.umask),
        };
        let (exact, acls) = requested.inherit_from(&dir, kind);
        Ok(PlannedInode {
            requested: if acls.is_empty() { exact } else { requested },
            exact,
            acls,
        })
    }

    /// Changes attributes, of a file also its size.
    pub async fn setattr(
        self: &Arc<Self>,
        who: Caller,
        id: INodeNo,
        change: SetattrRequest,
    ) -> FsResult<SeenAttributes> {
        self.check_node_changeable(id)?;
        match (change.size, change.handle) {
            (Some(size), Some(handle)) => {
                let node = &self.files.node_to_change(handle).await?;
                let new = NewSize::Exactly { handle, size };
                drop(self.resize(who, node, node.lock().await?, new).await?);
            }
            (Some(size), None) => self.truncate(who, id, size).await?,
            (None, _) => {}
        }

        if change.attributes == AttributeChange::default() {
            return self.getattr(id).await;
        }
        if let Some(node) = self.files.nodes.get(id)
            && self
                .files
                .set_attributes(who, &node, change.attributes)
                .await?
        {
            return self.getattr(id).await;
        }
        let inode = to_inode(id)?;
        // The kernel next asks the shard for the ACL, whose mask follows the mode.
        let may_wait = change.attributes.mode.is_none() || self.lacks_acl(id, AclKind::Access);
        if may_wait
            && self
                .setattr_delegated(inode, change.attributes)
                .await
                .is_some()
        {
            return self.getattr(id).await;
        }
        let changed = self
            .mount
            .client
            .set_attributes(inode, change.attributes)
            .await?;
        let seen = match id == to_node(inode) && self.files.nodes.get(id).is_none() {
            true => SeenAttributes::closed(changed),
            false => SeenAttributes::open(id, changed),
        };
        self.mount.names.lock().note_attributes(&seen);
        Ok(seen)
    }

    /// `truncate(2)` is an open, a change and a close in one.
    async fn truncate(self: &Arc<Self>, who: Caller, id: INodeNo, size: u64) -> FsResult<()> {
        if to_inode(id)?.kind() != InodeKind::File {
            return Err(Errno::INVAL);
        }
        let handle = self.open(who, id, libc::O_WRONLY).await?.handle;
        let truncated = async {
            let node = &self.files.handles.file(handle)?.node.clone();
            let new = NewSize::Exactly { handle, size };
            let mut file = self.resize(who, node, node.lock().await?, new).await?;
            if file.core.has_one_writer() {
                file.core.make_visible();
            } else {
                file.core.make_durable();
            }
            self.files.run_due_steps(node, file).await.map(drop)
        };
        let truncated = truncated.await;
        self.release(handle).await;
        truncated
    }
}
