//! Directories that pass their group on: with the setgid bit, what is made in them belongs to their
//! group, and new directories get the bit as well.
//!
//! **Invariant:** an entry lives as long as the kernel remembers the directory.

use std::collections::HashMap;

use eggs_proto::{Attributes, InodeId, NewAttributes};
use parking_lot::Mutex;

use crate::errno::FsResult;
use crate::file_system::{Caller, FileSystem};

const SET_GID: u32 = 0o2000;

/// The group that each known directory passes on, if it does.
#[derive(Default)]
pub struct InheritedGroups(Mutex<HashMap<InodeId, Option<u32>>>);

impl InheritedGroups {
    /// The kernel was told attributes. Ignores what is no directory.
    pub fn note(&self, attributes: &Attributes) {
        if attributes.inode.is_directory() {
            let group = (attributes.mode & SET_GID != 0).then_some(attributes.gid);
            self.0.lock().insert(attributes.inode, group);
        }
    }

    /// The kernel forgot an inode.
    pub fn forget(&self, inode: InodeId) {
        if inode.is_directory() {
            self.0.lock().remove(&inode);
        }
    }

    fn get(&self, dir: InodeId) -> Option<Option<u32>> {
        self.0.lock().get(&dir).copied()
    }
}

impl FileSystem {
    /// Attributes of a file or symlink that the caller makes in a directory.
    pub(crate) async fn owned(
        &self,
        who: Caller,
        dir: InodeId,
        mode: u32,
    ) -> FsResult<NewAttributes> {
        let group = match self.groups.get(dir) {
            Some(group) => group,
            None => {
                self.groups.note(&self.cluster.stat(dir).await?);
                self.groups.get(dir).flatten()
            }
        };
        Ok(NewAttributes {
            mode: mode & eggs_proto::MODE_MASK,
            uid: who.uid,
            gid: group.unwrap_or(who.gid),
            mtime: None,
            atime: None,
        })
    }

    /// Attributes of a directory that the caller makes in another one.
    pub(crate) async fn owned_directory(
        &self,
        who: Caller,
        dir: InodeId,
        mode: u32,
    ) -> FsResult<NewAttributes> {
        let mut new = self.owned(who, dir, mode).await?;
        if self.groups.get(dir).flatten().is_some() {
            new.mode |= SET_GID;
        }
        Ok(new)
    }
}
