//! Snapshots: complete copies of trees.

use std::collections::BTreeMap;

use eggs_proto::snapshot::SnapshotId;
use eggs_proto::{InodeId, Name, Refusal, XattrName};

use crate::{File, Mode, Model};

/// A snapshot in the catalog of its directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelSnapshot {
    pub name: Name,
    /// Whether clients can see it.
    pub is_published: bool,
    /// The directory and all inodes below it, by their own numbers.
    pub inodes: BTreeMap<InodeId, InodeCopy>,
}

/// An inode at the moment of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InodeCopy {
    pub entries: BTreeMap<Name, InodeId>,
    /// The content of a file or symlink.
    pub file: Option<File>,
    /// Permissions and owners, if they are not the first ones.
    pub mode: Option<Mode>,
    pub xattrs: BTreeMap<XattrName, Vec<u8>>,
}

impl Model {
    /// The snapshots of a directory, complete or not.
    pub fn catalog(&self, tree: InodeId) -> impl Iterator<Item = (&SnapshotId, &ModelSnapshot)> {
        self.snapshots.iter().filter(move |(id, _)| id.tree == tree)
    }

    /// Checks whether a snapshot may begin. If so, call [`Self::begun_snapshot`] with its id.
    pub fn may_begin_snapshot(&mut self, tree: InodeId, name: &Name) -> Result<(), Refusal> {
        self.attached(tree)?;
        if (self.catalog(tree)).any(|(_, known)| known.is_published && known.name == *name) {
            return Err(Refusal::Exists);
        }
        if self.catalog(tree).any(|(_, known)| !known.is_published) {
            return Err(Refusal::SnapshotBusy);
        }
        Ok(())
    }

    /// Adds an unfinished snapshot with the tree as it is now.
    pub fn begun_snapshot(&mut self, id: SnapshotId, name: Name) {
        let mut inodes = BTreeMap::new();
        let mut open = vec![id.tree];
        while let Some(inode) = open.pop() {
            let directory = self.directories.get(&inode);
            let copy = InodeCopy {
                entries: directory.map(|of| of.entries.clone()).unwrap_or_default(),
                file: self.files.get(&inode).cloned(),
                mode: self.modes.get(&inode).copied(),
                xattrs: self.xattrs.get(&inode).cloned().unwrap_or_default(),
            };
            open.extend(copy.entries.values());
            inodes.insert(inode, copy);
        }
        let snapshot = ModelSnapshot {
            name,
            is_published: false,
            inodes,
        };
        self.snapshots.insert(id, snapshot);
    }

    pub fn publish_snapshot(&mut self, id: SnapshotId) -> Result<(), Refusal> {
        let snapshot = self.snapshots.get_mut(&id).ok_or(Refusal::NoSnapshot)?;
        snapshot.is_published = true;
        Ok(())
    }

    /// Removes a snapshot, complete or not.
    pub fn delete_snapshot(&mut self, id: SnapshotId) -> Result<(), Refusal> {
        let deleted = self.snapshots.remove(&id);
        deleted.map(drop).ok_or(Refusal::NoSnapshot)
    }
}
