//! Caches `.snapshots` and the names in it, under the lease of their directory.
//!
//! Each path into a snapshot passes both. Only names that exist are cached, because a snapshot can
//! also be named by a digest that it gets later.

use std::time::Duration;

use eggs_proto::shard::Dentry;
use eggs_proto::{Attributes, InodeId, Name};

use super::{DirectoryCache, QueryStamp};

/// The directory whose lease covers a name as a part of its catalog, and the key of the name there.
fn catalog_key(dir: InodeId, name: &Name) -> Option<(InodeId, Option<Name>)> {
    match dir.catalog_owner() {
        Some(tree) => Some((tree, Some(name.clone()))),
        None => name.is_catalog().then_some((dir, None)),
    }
}

impl DirectoryCache {
    /// The dentry of `.snapshots`, or of a name in it.
    pub(crate) fn catalog_dentry(
        &self,
        now: Duration,
        dir: InodeId,
        name: &Name,
    ) -> Option<Dentry> {
        let (tree, key) = catalog_key(dir, name)?;
        self.cached_dentry(now, tree, &key)
    }

    pub(crate) fn catalog_attributes(&self, now: Duration, tree: InodeId) -> Option<Attributes> {
        self.cached_dentry(now, tree, &None)?.attributes
    }

    fn cached_dentry(&self, now: Duration, tree: InodeId, key: &Option<Name>) -> Option<Dentry> {
        // A delegation does not keep other clients from taking snapshots.
        let directory = self.directories.get(&tree).filter(|it| now < it.until)?;
        directory.catalog.get(key).copied()
    }

    /// Caches the answer to a lookup, if it belongs to a catalog.
    pub(crate) fn learn_catalog(
        &mut self,
        now: Duration,
        (dir, name): (InodeId, &Name),
        query_stamp: QueryStamp,
        dentry: Dentry,
    ) {
        if let Some((tree, key)) = catalog_key(dir, name)
            && dentry.inode.is_read_only()
            && let Some(directory) = self.directories.get_mut(&tree)
            && now < directory.until
            && directory.changes == 0
            && directory.since.max(directory.changed) < query_stamp.0
        {
            directory.catalog.insert(key, dentry);
        }
    }
}
