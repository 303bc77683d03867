//! Changing attributes.

use eggs_proto::shard::SetAttributes;
use eggs_proto::{AttributeChange, Attributes, InodeId, NewAttributes};
use rustix::process::{getegid, geteuid};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Changes mode, owner or times of an inode and returns its new attributes.
    ///
    /// # Errors
    /// `NotFound` if the inode does not exist. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn set_attributes(
        &self,
        inode: InodeId,
        change: AttributeChange,
    ) -> Result<Attributes, ClientError> {
        let change = SetAttributes { inode, change };
        self.shard_change(inode.shard(), change).await
    }
}

/// Returns the attributes for a new inode that belongs to the user of this process. It inherits
/// from its directory, and has no umask.
pub fn own_attributes(mode: u32) -> NewAttributes {
    NewAttributes {
        umask: Some(0),
        ..NewAttributes::new(mode, geteuid().as_raw(), getegid().as_raw())
    }
}
