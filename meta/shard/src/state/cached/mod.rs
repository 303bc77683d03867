//! Keeps the attributes that dentries cache equal to those in the inodes.

use std::ops::ControlFlow;

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, from_bytes};
use eggs_proto::{InodeId, Name};

use super::{KeyRange, ShardState, StateReader, visit_range};
use crate::keys;
use crate::records::{
    CacheOwner, CachedAttributes, DentryRecord, FileLifecycle, FileRecord, InodeRecord,
};

/// Whether the dentry that cached the attributes of a file so far still exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FormerCacheOwner {
    /// The dentry may exist. The caller has not looked.
    MayExist,
    /// The same change has removed the dentry.
    Gone,
}

impl ShardState<'_> {
    /// Makes a dentry the cache owner of an inode. The caller is about to write the dentry with the
    /// returned attributes. Returns `None` for directories, for inodes of other shards, and for
    /// files with names in several directories.
    pub(crate) fn cache_attributes(
        &mut self,
        id: InodeId,
        cache_owner: CacheOwner,
        there: FormerCacheOwner,
    ) -> Result<Option<CachedAttributes>, Fault> {
        if id.is_directory() || id.shard() != self.shard {
            return Ok(None);
        }
        let stored = self.read().inode(id)?;
        let Some(InodeRecord::File(file)) = &stored else {
            return Ok(None);
        };
        if let FileLifecycle::CrossLinked { .. } = file.lifecycle {
            return Ok(None);
        }
        let (cached, former) = (CachedAttributes::from_file(file), file.cache_owner);
        if former != Some(cache_owner) {
            let mut file = file.clone();
            file.cache_owner = Some(cache_owner);
            if let (Some(former), FormerCacheOwner::MayExist) = (former, there)
                && !planted(Bug::CarriedTwice)
            {
                self.rewrite_cached(former, id, None)?;
            }
            self.put_over(id, stored.as_ref(), &InodeRecord::File(file))?;
        }
        Ok(Some(cached))
    }

    /// Stops caching the attributes of a file. The caller is about to write the record.
    pub(crate) fn uncache_attributes(
        &mut self,
        id: InodeId,
        file: &mut FileRecord,
    ) -> Result<(), Fault> {
        match file.cache_owner.take() {
            Some(former) => self.rewrite_cached(former, id, None),
            None => Ok(()),
        }
    }

    /// Copies new attributes of an inode to the dentry that caches them.
    pub(super) fn update_cached(
        &mut self,
        id: InodeId,
        old: Option<&InodeRecord>,
        new: &InodeRecord,
    ) -> Result<(), Fault> {
        let (Some(InodeRecord::File(old)), InodeRecord::File(new)) = (old, new) else {
            return Ok(());
        };
        let Some(cache_owner) = new
            .cache_owner
            .filter(|_| old.cache_owner == new.cache_owner)
        else {
            return Ok(());
        };
        let now = CachedAttributes::from_file(new);
        if CachedAttributes::from_file(old) == now || planted(Bug::CarrierNotUpdated) {
            return Ok(());
        }
        self.rewrite_cached(cache_owner, id, Some(now))
    }

    /// Replaces the attributes in a dentry, if it still exists. The scan covers one name hash.
    fn rewrite_cached(
        &mut self,
        cache_owner: CacheOwner,
        id: InodeId,
        cached: Option<CachedAttributes>,
    ) -> Result<(), Fault> {
        let range = KeyRange::under(
            keys::DENTRIES,
            &keys::dentry_position(cache_owner.dir, cache_owner.hash),
        );
        let mut found = None;
        visit_range(self.read().store, &range, |key, value| {
            let record: DentryRecord = from_bytes(value)?;
            if record.inode() != Some(id) || record.cached.is_none() {
                return Ok::<_, Fault>(ControlFlow::Continue(()));
            }
            found = Some((key.to_vec(), record));
            Ok(ControlFlow::Break(()))
        })?;
        if let Some((key, record)) = found {
            let record = DentryRecord { cached, ..record };
            self.put(keys::DENTRIES, &key, &record);
        }
        Ok(())
    }
}

impl StateReader<'_> {
    /// The name that caches the attributes of a file, unless it was removed.
    pub(crate) fn owning_name(self, owner: CacheOwner, id: InodeId) -> Result<Option<Name>, Fault> {
        let range = KeyRange::under(
            keys::DENTRIES,
            &keys::dentry_position(owner.dir, owner.hash),
        );
        let mut found = None;
        visit_range(self.store, &range, |key, value| {
            let record: DentryRecord = from_bytes(value)?;
            if record.inode() != Some(id) {
                return Ok::<_, Fault>(ControlFlow::Continue(()));
            }
            found = Some(keys::parse_dentry(key)?.2);
            Ok(ControlFlow::Break(()))
        })?;
        Ok(found)
    }
}

#[cfg(test)]
mod tests;
