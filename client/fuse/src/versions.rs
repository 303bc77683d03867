//! Which inodes are versions of one file, as far as this mount has made them. Pure.
//!
//! **Invariant:** the versions of a file keep one key while the kernel remembers any of them. A
//! process may still open or lock such a version.

use std::collections::HashMap;

use eggs_proto::InodeId;

/// One of the two newest versions is the current one, because a new version may be dropped.
const NEWEST: usize = 2;

/// Files with several versions.
#[derive(Debug, Default)]
pub struct FileVersions {
    keys: HashMap<InodeId, InodeId>,
    /// By key, the newest last.
    versions: HashMap<InodeId, Vec<InodeId>>,
}

/// A file and its next version.
#[derive(Clone, Copy, Debug)]
pub struct NextVersion {
    /// The present inode.
    pub old: InodeId,
    /// The one that replaces it.
    pub new: InodeId,
}

impl FileVersions {
    /// The inode that stands for all versions of a file.
    pub fn key(&self, inode: InodeId) -> InodeId {
        self.keys.get(&inode).copied().unwrap_or(inode)
    }

    /// Notes a new version. `is_remembered` tells whether the kernel remembers an inode.
    pub fn add(&mut self, next: NextVersion, is_remembered: impl Fn(InodeId) -> bool) {
        let (key, both) = (self.key(next.old), [next.old, next.new]);
        let versions = self.versions.entry(key).or_default();
        versions.retain(|version| !both.contains(version));
        versions.extend(both);
        self.keys.extend(both.map(|version| (version, key)));
        self.prune(key, is_remembered);
    }

    /// Drops the versions of a file that no process can reach any more.
    pub fn prune(&mut self, inode: InodeId, is_remembered: impl Fn(InodeId) -> bool) {
        let key = self.key(inode);
        let Some(versions) = self.versions.get_mut(&key) else {
            return;
        };
        let is_in_use = versions.iter().copied().any(&is_remembered);
        let older = ..versions.len() - if is_in_use { NEWEST } else { 0 };
        for gone in versions.extract_if(older, |version| !is_remembered(*version)) {
            self.keys.remove(&gone);
        }
        if !is_in_use {
            self.versions.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    fn inode(counter: u64) -> InodeId {
        InodeId::new(InodeKind::File, ShardId(1), counter)
    }

    #[test]
    fn one_open_version_keeps_the_key_for_the_newest_and_little_else() {
        let mut versions = FileVersions::default();
        let only_first = |version| version == inode(0);
        for counter in 0..100 {
            let (old, new) = (inode(counter), inode(counter + 1));
            versions.add(NextVersion { old, new }, only_first);
            versions.prune(new, only_first);
            assert_eq!([old, new].map(|at| versions.key(at)), [inode(0); 2]);
            assert!(versions.keys.len() <= 1 + NEWEST);
        }
        versions.prune(inode(0), |version| version == inode(100));
        assert_eq!(versions.key(inode(100)), inode(0), "it may be locked");
        versions.prune(inode(100), |_| false);
        assert!(versions.keys.is_empty() && versions.versions.is_empty());
    }
}
