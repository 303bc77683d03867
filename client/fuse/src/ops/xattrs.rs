//! `getxattr`, `setxattr`, `listxattr`, `removexattr`.

use std::sync::Arc;

use eggs_proto::{Xattr, XattrMode, XattrName};
use fuser::INodeNo;

use super::SetattrRequest;
use crate::caller::Caller;
use crate::errno::{Errno, FsResult};
use crate::file_system::FileSystem;
use crate::node::LockedFile;
use crate::xattrs::{self, encode_list};

impl FileSystem {
    /// The value of an extended attribute.
    pub(crate) async fn get_xattr(&self, id: INodeNo, name: &XattrName) -> FsResult<Vec<u8>> {
        let client = &self.client;
        match self.keeper_of_xattrs(id).await {
            Some(file) => file.xattrs.get(name).cloned().ok_or(Errno::NODATA),
            None => Ok(client.xattr(self.inode_of(id)?, name).await?),
        }
    }

    /// The names of all extended attributes, each ended by NUL.
    pub(crate) async fn list_xattrs(&self, who: Caller, id: INodeNo) -> FsResult<Vec<u8>> {
        let uid = who.identified().uid;
        if let Some(file) = self.keeper_of_xattrs(id).await {
            return Ok(encode_list(file.xattrs.keys(), uid));
        }
        let all = self.client.xattrs(self.inode_of(id)?).await?;
        Ok(encode_list(all.iter().map(|one| &one.name), uid))
    }

    /// Sets an extended attribute.
    pub(crate) async fn set_xattr(
        &self,
        id: INodeNo,
        xattr: Xattr,
        mode: XattrMode,
    ) -> FsResult<()> {
        self.check_node_changeable(id)?;
        let client = &self.client;
        match self.keeper_of_xattrs(id).await {
            Some(mut file) => xattrs::set_local(&mut file.xattrs, xattr, mode),
            None => Ok(client.set_xattr(self.inode_of(id)?, xattr, mode).await?),
        }
    }

    /// Sets the permission bits alone.
    pub(crate) async fn set_permissions(
        self: &Arc<Self>,
        who: Caller,
        id: INodeNo,
        permissions: u32,
    ) -> FsResult<()> {
        let mode = self.getattr(id).await?.attributes.mode & eggs_proto::MODE_MASK;
        let mut change = SetattrRequest::default();
        change.attributes.mode = Some(mode & !0o777 | permissions);
        self.setattr(who, id, change).await?;
        self.drop_attributes(id); // the kernel does not expect another mode after `setxattr`
        Ok(())
    }

    /// Removes an extended attribute.
    pub(crate) async fn remove_xattr(&self, id: INodeNo, name: &XattrName) -> FsResult<()> {
        self.check_node_changeable(id)?;
        let client = &self.client;
        match self.keeper_of_xattrs(id).await {
            Some(mut file) => file.xattrs.remove(name).map(drop).ok_or(Errno::NODATA),
            None => Ok(client.remove_xattr(self.inode_of(id)?, name).await?),
        }
    }

    /// The open file, if the cluster has no inode for its attributes yet.
    async fn keeper_of_xattrs(&self, id: INodeNo) -> Option<LockedFile> {
        let file = self.files.get(id)?.lock().await.ok()?;
        file.keeps_attributes().then_some(file)
    }
}
