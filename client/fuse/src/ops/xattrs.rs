//! `getxattr`, `setxattr`, `listxattr`, `removexattr`.

use std::sync::Arc;

use eggs_proto::{AttributeChange, Xattr, XattrMode, XattrName};
use fuser::INodeNo;

use super::SetattrRequest;
use crate::attr::to_inode;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::node::LockedFile;
use crate::xattrs::{self, encode_list};

impl FileSystem {
    /// The value of an extended attribute.
    pub(crate) async fn get_xattr(&self, id: INodeNo, name: &XattrName) -> FsResult<Vec<u8>> {
        let client = &self.cluster.client;
        match self.keeper_of_xattrs(id).await {
            Some(file) => file.xattrs.get(name).cloned().ok_or(Errno::NODATA),
            None => Ok(client.xattr(self.xattr_holder(id)?, name).await?),
        }
    }

    /// The names of all extended attributes, each ended by NUL.
    pub(crate) async fn list_xattrs(&self, who: Caller, id: INodeNo) -> FsResult<Vec<u8>> {
        if let Some(file) = self.keeper_of_xattrs(id).await {
            return Ok(encode_list(file.xattrs.keys(), who.identified().uid));
        }
        let all = self.cluster.client.xattrs(self.xattr_holder(id)?).await?;
        Ok(encode_list(
            all.iter().map(|one| &one.name),
            who.identified().uid,
        ))
    }

    /// Sets an extended attribute.
    pub(crate) async fn set_xattr(
        &self,
        id: INodeNo,
        xattr: Xattr,
        mode: XattrMode,
    ) -> FsResult<()> {
        self.cluster.check_changeable(to_inode(id)?)?;
        self.refuse_lost(id)?;
        let client = &self.cluster.client;
        match self.keeper_of_xattrs(id).await {
            Some(mut file) => xattrs::set_local(&mut file.xattrs, xattr, mode),
            None => Ok(client
                .set_xattr(self.xattr_holder(id)?, xattr, mode)
                .await?),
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
        let attributes = AttributeChange {
            mode: Some(mode & !0o777 | permissions),
            ..AttributeChange::default()
        };
        let change = SetattrRequest {
            attributes,
            ..SetattrRequest::default()
        };
        self.setattr(who, id, change).await?;
        self.drop_attributes(id); // the kernel does not expect another mode after `setxattr`
        Ok(())
    }

    /// Removes an extended attribute.
    pub(crate) async fn remove_xattr(&self, id: INodeNo, name: &XattrName) -> FsResult<()> {
        self.cluster.check_changeable(to_inode(id)?)?;
        self.refuse_lost(id)?;
        let client = &self.cluster.client;
        match self.keeper_of_xattrs(id).await {
            Some(mut file) => file.xattrs.remove(name).map(drop).ok_or(Errno::NODATA),
            None => Ok(client.remove_xattr(self.xattr_holder(id)?, name).await?),
        }
    }

    /// The open file, if the cluster has no inode for its attributes yet.
    async fn keeper_of_xattrs(&self, id: INodeNo) -> Option<LockedFile> {
        let file = self.files.get(id)?.lock().await.ok()?;
        file.keeps_attributes().then_some(file)
    }

    fn xattr_holder(&self, id: INodeNo) -> FsResult<eggs_proto::InodeId> {
        Ok(self.cluster.to_cluster(self.inode_of(id)?))
    }
}
