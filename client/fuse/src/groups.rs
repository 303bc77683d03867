//! Directories that pass their group on: with the setgid bit, what is made in them belongs to their
//! group, and new directories get the bit as well.
//!
//! **Invariant:** an entry lives as long as the kernel remembers the directory.

use std::collections::HashMap;

use eggs_proto::{Attributes, InodeId};
use parking_lot::Mutex;

use crate::cluster::Cluster;
use crate::errno::FsResult;

/// The group that each known directory passes on, if it does.
#[derive(Default)]
pub struct InheritedGroups(Mutex<HashMap<InodeId, Option<u32>>>);

impl InheritedGroups {
    /// Records the group of a directory whose attributes the kernel receives. Ignores other inodes.
    pub fn record_directory(&self, attributes: &Attributes) {
        if attributes.inode.is_directory() {
            let group = (attributes.mode & libc::S_ISGID != 0).then_some(attributes.gid);
            self.0.lock().insert(attributes.inode, group);
        }
    }

    /// The kernel forgot an inode.
    pub fn forget_inode(&self, inode: InodeId) {
        if inode.is_directory() {
            self.0.lock().remove(&inode);
        }
    }

    /// Returns the group that a directory passes on, if it does.
    pub async fn find_group(&self, cluster: &Cluster, dir: InodeId) -> FsResult<Option<u32>> {
        if !self.0.lock().contains_key(&dir) {
            self.record_directory(&cluster.stat(dir).await?);
        }
        Ok(self.0.lock().get(&dir).copied().flatten())
    }
}
