//! Extended attributes.

use eggs_proto::shard::{GetXattr, ListXattrs, RemoveXattr, SetXattr};
use eggs_proto::{AclKind, Attributes, EncodedAcl, InodeId, Refusal, Xattr, XattrMode, XattrName};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Returns the value of an extended attribute.
    ///
    /// # Errors
    /// `NotFound`, `NoAttribute`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn xattr(&self, inode: InodeId, name: &XattrName) -> Result<Vec<u8>, ClientError> {
        let name = name.clone();
        let query = GetXattr { inode, name };
        let reply = self
            .inner
            .metadata
            .query_cached(inode, query, self.deadline());
        Ok(reply.await?.0)
    }

    /// Returns an ACL of an inode with these attributes. That takes a request only if it has one.
    ///
    /// # Errors
    /// `NotFound`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn fetch_acl(
        &self,
        of: &Attributes,
        kind: AclKind,
    ) -> Result<EncodedAcl, ClientError> {
        if !kind.is_in(of.mode) {
            return Ok(EncodedAcl::default());
        }
        match Box::pin(self.xattr(of.inode, &kind.to_name())).await {
            Err(ClientError::Refused(Refusal::NoAttribute)) => Ok(EncodedAcl::default()),
            value => value.map(EncodedAcl),
        }
    }

    /// Returns all extended attributes of an inode, ordered by name.
    ///
    /// # Errors
    /// `NotFound` if the inode does not exist. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn xattrs(&self, inode: InodeId) -> Result<Vec<Xattr>, ClientError> {
        let query = ListXattrs { inode };
        self.inner
            .metadata
            .query_cached(inode, query, self.deadline())
            .await
    }

    /// Sets an extended attribute of a file, directory or symlink. The file may still be transient.
    ///
    /// A value has at most 64 KiB. The names of [`AclKind`] set ACLs, and with them the mode.
    ///
    /// # Errors
    /// `NotFound`, `Exists` or `NoAttribute` as `mode` demands, `Invalid` for a larger value,
    /// `AttributesFull` beyond 128 attributes or 256 KiB per inode. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn set_xattr(
        &self,
        inode: InodeId,
        xattr: Xattr,
        mode: XattrMode,
    ) -> Result<(), ClientError> {
        let Xattr { name, value } = xattr;
        let change = SetXattr {
            inode,
            name,
            value,
            mode,
        };
        self.shard_change(inode.shard(), change).await
    }

    /// Removes an extended attribute.
    ///
    /// # Errors
    /// `NotFound`, `NoAttribute`. Also the [common errors](crate#errors). A retry is safe, but
    /// fails with `NoAttribute` if the first attempt succeeded.
    pub async fn remove_xattr(&self, inode: InodeId, name: &XattrName) -> Result<(), ClientError> {
        let name = name.clone();
        let change = RemoveXattr { inode, name };
        self.shard_change(inode.shard(), change).await
    }
}
