//! `getxattr`, `setxattr`, `listxattr`, `removexattr`.

use std::sync::Arc;

use eggs_proto::{AttributeChange, InodeId, Xattr, XattrMode, XattrName};

use super::SetattrRequest;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::xattrs::{Xattrs, list};

impl FileSystem {
    /// The value of an extended attribute.
    pub async fn get_xattr(&self, inode: InodeId, name: &XattrName) -> FsResult<Vec<u8>> {
        match self.xattrs_at(inode) {
            Err(all) => all.get(name).cloned().ok_or(Errno::NODATA),
            Ok(inode) => self.backend.xattr(inode, name).await,
        }
    }

    /// The names of all extended attributes, each ended by NUL.
    pub async fn list_xattrs(&self, who: Caller, inode: InodeId) -> FsResult<Vec<u8>> {
        match self.xattrs_at(inode) {
            Err(all) => Ok(list(all.keys(), who.uid)),
            Ok(inode) => {
                let all = self.backend.xattrs(inode).await?;
                Ok(list(all.iter().map(|one| &one.name), who.uid))
            }
        }
    }

    /// Sets an extended attribute.
    pub async fn set_xattr(&self, inode: InodeId, xattr: Xattr, mode: XattrMode) -> FsResult<()> {
        if let Some(file) = self.files.get(inode) {
            return file.set_xattr(self.backend.as_ref(), xattr, mode).await;
        }
        self.backend.set_xattr(inode, xattr, mode).await
    }

    /// Sets the permission bits alone.
    pub async fn set_permissions(
        self: &Arc<Self>,
        who: Caller,
        inode: InodeId,
        permissions: u32,
    ) -> FsResult<()> {
        let mode = self.getattr(who, inode).await?.attributes.mode & eggs_proto::MODE_MASK;
        let attributes = AttributeChange {
            mode: Some(mode & !0o777 | permissions),
            ..AttributeChange::default()
        };
        let change = SetattrRequest {
            size: None,
            handle: None,
            attributes,
        };
        self.setattr(who, inode, change).await.map(drop)
    }

    /// Removes an extended attribute.
    pub async fn remove_xattr(&self, inode: InodeId, name: &XattrName) -> FsResult<()> {
        if let Some(file) = self.files.get(inode) {
            return file.remove_xattr(self.backend.as_ref(), name).await;
        }
        self.backend.remove_xattr(inode, name).await
    }

    /// The inode that has them, or those of a file that is not visible yet.
    fn xattrs_at(&self, inode: InodeId) -> Result<InodeId, Xattrs> {
        match self.files.get(inode) {
            Some(file) => file.xattrs(),
            None => Ok(inode),
        }
    }
}
