//! Looking up names and attributes.
use eggs_proto::shard::Dentry;
use eggs_proto::{Attributes, InodeId, Name};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Returns the dentry of a name, always with attributes.
    ///
    /// # Errors
    /// `NotFound` if the name is free or `dir` does not exist, `NotDirectory`. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn lookup(&self, dir: InodeId, name: &Name) -> Result<Dentry, ClientError> {
        self.inner.metadata.lookup(dir, name, self.deadline()).await
    }

    /// Returns the attributes of an inode.
    ///
    /// # Errors
    /// `NotFound` if the inode does not exist. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn stat(&self, inode: InodeId) -> Result<Attributes, ClientError> {
        self.inner.metadata.stat(inode, self.deadline()).await
    }
}
