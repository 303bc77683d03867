//! Directories with their current names and old versions.

use std::collections::BTreeMap;

use eggs_proto::shard::{NameScope, VersionKind};
use eggs_proto::{InodeId, Name};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory {
    pub entries: BTreeMap<Name, InodeId>,
    /// Names that are reserved for transient files.
    pub reserved: BTreeMap<Name, InodeId>,
    /// Old versions, oldest first.
    pub old: Vec<ModelVersion>,
    /// Whether the directory was removed, and is only an old version.
    pub removed: bool,
}

impl Directory {
    /// The sort keys of a sorted listing, each with its current inode.
    pub fn sort_keys(&self, scope: NameScope) -> BTreeMap<Vec<u8>, Option<InodeId>> {
        let mut keys = BTreeMap::new();
        for old in &self.old {
            if scope == NameScope::WithOld && !old.inode.is_directory() {
                keys.insert(old.name.as_bytes().to_vec(), None);
            }
        }
        for (name, inode) in &self.entries {
            let mut key = name.as_bytes().to_vec();
            key.extend(inode.is_directory().then_some(b'/'));
            keys.insert(key, Some(*inode));
        }
        keys
    }
}

/// An old version of a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ModelVersion {
    pub name: Name,
    pub inode: InodeId,
    /// Whether it keeps the inode alive.
    pub owned: bool,
    /// Whether it is a version, a discarded version or a delete marker.
    pub kind: VersionKind,
    /// Whether it once had the name. False for markers and for drafts that were set aside.
    pub shown: bool,
}

impl ModelVersion {
    /// What a name stood for, as the owner of the inode.
    pub(crate) fn new(name: &Name, inode: InodeId) -> Self {
        Self {
            name: name.clone(),
            inode,
            owned: true,
            kind: VersionKind::Version,
            shown: true,
        }
    }
}
