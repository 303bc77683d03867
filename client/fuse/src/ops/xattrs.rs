//! `getxattr`, `setxattr`, `listxattr`, `removexattr`.

use std::sync::Arc;

use eggs_proto::{AclKind, PosixAcl, Xattr, XattrMode, XattrName};
use fuser::INodeNo;

use super::SetattrRequest;
use crate::file_system::FileSystem;
use crate::files::node::LockedFile;
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};
use crate::kernel::xattrs::{self, encode_list};

impl FileSystem {
    /// The value of an extended attribute.
    pub(crate) async fn get_xattr(&self, id: INodeNo, name: &XattrName) -> FsResult<Vec<u8>> {
        let client = &self.mount.client;
        match self.keeper_of_xattrs(id).await {
            // The shard adapts the ACL to a `chmod` when it gets both.
            Some(file) if *name == AclKind::Access.to_name() => {
                let acl = file.xattrs.get(name).and_then(|it| {
                    PosixAcl::decode(it)?
                        .with_mode(file.attributes().mode)
                        .to_xattr(AclKind::Access)
                });
                acl.map(|it| it.value).ok_or(Errno::NODATA)
            }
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
        let all = self.mount.client.xattrs(self.inode_of(id)?).await?;
        Ok(encode_list(all.iter().map(|one| &one.name), uid))
    }

    pub(crate) async fn set_xattr(
        &self,
        id: INodeNo,
        xattr: Xattr,
        mode: XattrMode,
    ) -> FsResult<()> {
        self.check_node_changeable(id)?;
        let client = &self.mount.client;
        match self.keeper_of_xattrs(id).await {
            Some(mut file) => xattrs::set_local(&mut file.xattrs, xattr, mode),
            None => Ok(client.set_xattr(self.inode_of(id)?, xattr, mode).await?),
        }
    }

    /// Returns true if the attributes that the kernel has show no such ACL. It forgets the answer
    /// with them.
    pub(crate) fn lacks_acl(&self, id: INodeNo, kind: AclKind) -> bool {
        let known = self.mount.names.lock().last_attributes(id);
        let known = known.or_else(|| self.files.nodes.get(id)?.attributes());
        known.is_some_and(|it| !kind.is_in(it.mode))
    }

    /// Sets or removes an ACL.
    pub(crate) async fn set_acl(
        self: &Arc<Self>,
        who: Caller,
        id: INodeNo,
        kind: AclKind,
        acl: Option<PosixAcl>,
    ) -> FsResult<()> {
        self.check_node_changeable(id)?;
        let (before, xattr) = (
            self.getattr(id).await?.attributes,
            acl.as_ref().and_then(|it| it.to_xattr(kind)),
        );
        let access = acl.filter(|_| kind == AclKind::Access);
        if let Some(acl) = &access {
            // `cp -a` and `tar` set each mode in this way.
            let mut mode = if xattr.is_none() {
                acl.apply_to(before.mode)
            } else {
                before.mode
            };
            if mode & libc::S_ISGID != 0 && !who.identified().may_keep_setgid(before.gid) {
                mode &= !libc::S_ISGID;
            }
            if mode != before.mode {
                let mut change = SetattrRequest::default();
                change.attributes.mode = Some(mode & eggs_proto::MODE_MASK);
                self.setattr(who, id, change).await?;
            }
        }
        match xattr {
            Some(xattr) => self.set_xattr(id, xattr, XattrMode::Set).await?,
            None if kind.is_in(before.mode) => match self.remove_xattr(id, &kind.to_name()).await {
                Err(Errno::NODATA) => {}
                removed => removed?,
            },
            None => return Ok(()),
        }
        if let Some(own) = self
            .files
            .nodes
            .get(id)
            .and_then(|node| node.shared_attributes())
        {
            let mut own = own.lock();
            let mode = own.stored_mode() & !kind.mode_bit();
            own.on_acl(access.map_or(mode, |it| it.apply_to(mode)));
        }
        self.getattr(id).await.map(drop)
    }

    pub(crate) async fn remove_xattr(&self, id: INodeNo, name: &XattrName) -> FsResult<()> {
        self.check_node_changeable(id)?;
        let client = &self.mount.client;
        match self.keeper_of_xattrs(id).await {
            Some(mut file) => file.xattrs.remove(name).map(drop).ok_or(Errno::NODATA),
            None => Ok(client.remove_xattr(self.inode_of(id)?, name).await?),
        }
    }

    /// The open file, if the cluster has no inode for its attributes yet.
    async fn keeper_of_xattrs(&self, id: INodeNo) -> Option<LockedFile> {
        let file = self.files.nodes.get(id)?.lock().await.ok()?;
        file.keeps_attributes().then_some(file)
    }
}
