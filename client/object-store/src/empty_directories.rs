//! Removes directories that hold no objects.
//!
//! **Invariant:** a directory that the caller has not named goes only if making it again gives the
//! same. So one with its own owner, mode, ACL, extended attributes or settings stays (ADR 137).

use eggs_client::proto::{LIST_ENTRIES_MAX, Ownership, SpecialKind};
use eggs_client::{
    AclKind, Attributes, ClientError, DirectorySetting, InodeId, InodeKind, Name,
    OptionalResult as _, Refusal, RemovalCondition,
};
use futures::future::{BoxFuture, try_join};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use crate::directories::{is_implicit, listing_of};
use crate::object_error::key_error;
use crate::properties::xattr_name;
use crate::record::RECORD;
use crate::{KeyListing, ObjectError, ObjectKey, ObjectTree, Versioning};

/// Most empty directories and symlinks that go in one request.
const EMPTY_MAX: usize = 100_000;
/// Entries that are listed, checked or removed at the same time.
const ENTRIES_PARALLEL: usize = 32;

/// Why a tree of empty directories has to go.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RemovalCause {
    /// An object needs its name.
    InTheWay,
    /// The caller has named its top directory, whose rights and settings may end. Symlinks go, too,
    /// because a client of objects cannot see those that lead nowhere.
    Requested,
}

/// A directory or symlink that is about to go.
struct SpentEntry {
    parent: InodeId,
    name: Name,
    inode: InodeId,
    /// For messages.
    path: String,
}

impl SpentEntry {
    fn kept_error(&self) -> ObjectError {
        let path = self.path.clone();
        ObjectError::Kept { path }
    }
}

/// Works on several entries at a time, and stops at the first error.
fn for_each_entry<'a, F: Future<Output = Result<(), ObjectError>> + Send + 'a>(
    entries: &'a [SpentEntry],
    work: impl FnMut(&'a SpentEntry) -> F + Send + 'a,
) -> BoxFuture<'a, Result<(), ObjectError>> {
    let entries = stream::iter(entries).map(Ok);
    Box::pin(entries.try_for_each_concurrent(ENTRIES_PARALLEL, work))
}

impl ObjectTree {
    /// Removes the implicit directories at the end of a way that have become empty. Listings hide
    /// those that stay, so a failure is no error.
    pub(crate) async fn prune_directories(&self, way: &[Name]) {
        for end in (1..=way.len()).rev() {
            match Box::pin(self.prune_last(&way[..end])).await {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => return tracing::debug!(%error, "an empty directory stays"),
            }
        }
    }

    async fn prune_last(&self, way: &[Name]) -> Result<bool, ClientError> {
        let Some((name, above)) = way.split_last() else {
            return Ok(false);
        };
        // The old versions of keys are in their directories.
        if self.versioning != Versioning::Off {
            return Ok(false);
        }
        let found = self.client.lookup_names(self.root, way).await?;
        let is_spent = |own: &Attributes| own.size == 0 && is_implicit(own);
        let Some(own) = found.attributes.filter(is_spent) else {
            return Ok(false);
        };
        let parent = self.find_directory(above).await?.ok_or(Refusal::NotFound)?;
        if !self.is_as_made(parent, &own).await? || self.keeps_for_ever(own.inode).await? {
            return Ok(false);
        }
        self.remove_unchanged(parent, name, &own).await?;
        Ok(true)
    }

    /// Returns true if a directory has just the rights and the extended attributes that it would
    /// get if this tree made it now.
    async fn is_as_made(&self, parent: InodeId, own: &Attributes) -> Result<bool, ClientError> {
        let client = &self.client;
        let (above, xattrs) = try_join(client.stat(parent), client.xattrs(own.inode)).await?;
        let default = client.fetch_acl(&above, AclKind::Default).await?;
        let above = Ownership::from(&above).with_acl(&default.0);
        let (new, acls) = (self.owner.of_directory()).inherit_from(&above, InodeKind::Directory);
        Ok((own.uid, own.gid, own.mode) == (new.uid, new.gid, new.mode) && xattrs == acls)
    }

    /// Removes an empty directory. Fails with `Changed` if it has a setting, or has changed since
    /// it had these attributes. At feature level 1, only a stored key counts as a change.
    async fn remove_unchanged(
        &self,
        parent: InodeId,
        name: &Name,
        seen: &Attributes,
    ) -> Result<(), ClientError> {
        let (dir, without) = (seen.inode, xattr_name(RECORD));
        let condition = match self.has_content_times() {
            true => RemovalCondition::of_unchanged(dir, seen.ctime),
            false => RemovalCondition { dir, without },
        };
        (self
            .client
            .remove_directory_if(parent, name, Some(condition)))
        .await
    }

    /// Returns true if the old versions in a directory never expire. They need its path.
    async fn keeps_for_ever(&self, dir: InodeId) -> Result<bool, ClientError> {
        let policy = self.client.policies(dir).await?.retention;
        Ok(policy.versioned || policy.keep_ms.is_none())
    }

    /// Removes the directory that has the name of a key, and the directories in it. Returns false
    /// if the name is no directory. Fails with `InTheWay` if it holds a file, a stored key, a
    /// version or more than 100,000 entries, and with `Kept` if an entry has to stay.
    pub(crate) fn make_room<'a>(
        &'a self,
        parent: InodeId,
        key: &'a ObjectKey,
        cause: RemovalCause,
    ) -> BoxFuture<'a, Result<bool, ObjectError>> {
        Box::pin(async move {
            let inode = match self.client.lookup(parent, key.name()).await {
                Err(error) if error.is_not_found() => return Ok(true),
                found => found.map_err(key_error(key))?.inode,
            };
            if !inode.is_directory() {
                return Ok(false);
            }
            if inode.is_read_only() {
                return Err(key_error(key)(Refusal::ReadOnly.into()));
            }
            let tree = self.subtree(key).await?;
            let versioning = tree.versioning.or(self.versioning);
            let tree = Self { versioning, ..tree };
            if tree.has_versions().await? {
                return Err(key.in_the_way());
            }
            let top = SpentEntry {
                parent,
                name: key.name().clone(),
                inode,
                path: key.to_string(),
            };
            let levels = self.find_spent(key, top).await?;
            let is_named =
                |entry: &SpentEntry| entry.inode == inode && cause == RemovalCause::Requested;
            // Nothing goes unless all can.
            let check = |entry| async move {
                let may_go = self.may_go(entry, cause, is_named(entry)).await.if_found();
                match may_go.map_err(key_error(key))? {
                    Some(false) => Err(entry.kept_error()),
                    Some(true) | None => Ok(()),
                }
            };
            let remove = |entry| async move {
                let removed = match is_named(entry) {
                    true => self.client.remove_directory(parent, &entry.name).await,
                    false => self.remove_spent(entry).await,
                };
                match removed.if_found() {
                    Err(ClientError::Refused(
                        Refusal::NotEmpty
                        | Refusal::HasSnapshots
                        | Refusal::NotDirectory
                        | Refusal::Changed,
                    )) => Err(key.in_the_way()),
                    removed => removed.map(drop).map_err(key_error(key)),
                }
            };
            for level in &levels {
                for_each_entry(level, check).await?;
            }
            for level in levels.iter().rev() {
                for_each_entry(level, remove).await?;
            }
            Ok(true)
        })
    }

    async fn has_versions(&self) -> Result<bool, ObjectError> {
        if self.versioning == Versioning::Off {
            return Ok(false);
        }
        let mut walk = self.list_versions(KeyListing::default()).await?;
        while let Some(entry) = walk.next_entry().await? {
            if !entry.key().ends_with('/') {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// All entries of a tree that has no objects, by their depth.
    async fn find_spent(
        &self,
        key: &ObjectKey,
        top: SpentEntry,
    ) -> Result<Vec<Vec<SpentEntry>>, ObjectError> {
        let (mut levels, mut level, mut count) = (Vec::new(), vec![top], 1);
        while !level.is_empty() {
            let below = Mutex::new(Vec::new());
            let list = |entry| self.list_spent(key, entry, &below, EMPTY_MAX - count);
            for_each_entry(&level, list).await?;
            levels.push(std::mem::replace(&mut level, below.into_inner()));
            count += level.len();
        }
        Ok(levels)
    }

    /// Adds the entries of a directory to `found`, which may have `room` entries.
    async fn list_spent(
        &self,
        key: &ObjectKey,
        dir: &SpentEntry,
        found: &Mutex<Vec<SpentEntry>>,
        room: usize,
    ) -> Result<(), ObjectError> {
        let mut listing = dir.inode.is_directory().then(|| listing_of(dir.inode, 16));
        while let Some(request) = &mut listing {
            let page = self.client.list_sorted(request.clone()).await;
            let (page, mut found) = (page.map_err(key_error(key))?, found.lock());
            if page.own_xattr.is_some() || found.len() + page.entries.len() > room {
                return Err(key.in_the_way());
            }
            for entry in page.entries {
                let below = entry.dentry.filter(|it| it.inode.kind() != InodeKind::File);
                request.from = entry.next_from();
                found.push(SpentEntry {
                    parent: dir.inode,
                    inode: below.ok_or_else(|| key.in_the_way())?.inode,
                    path: format!("{}/{}", dir.path, entry.name),
                    name: entry.name,
                });
            }
            request.limit = LIST_ENTRIES_MAX;
            listing.take_if(|_| !page.more);
        }
        Ok(())
    }

    async fn may_go(
        &self,
        entry: &SpentEntry,
        cause: RemovalCause,
        is_named: bool,
    ) -> Result<bool, ClientError> {
        let own = self.client.stat(entry.inode).await?;
        if !own.inode.is_directory() {
            return Ok(cause == RemovalCause::Requested && SpecialKind::of_mode(own.mode).is_none());
        }
        let settings = self.client.directory_settings(entry.inode).await?;
        if is_named {
            return match settings.refusal_for_clients() {
                Some(refusal) => Err(refusal.into()),
                None => Ok(!settings.0.contains(&DirectorySetting::Snapshots)),
            };
        }
        Ok(settings.is_empty() && self.is_as_made(entry.parent, &own).await?)
    }

    /// A directory has changed with the removal of its entries, so this looks at it again.
    async fn remove_spent(&self, entry: &SpentEntry) -> Result<(), ClientError> {
        let (parent, name) = (entry.parent, &entry.name);
        if !entry.inode.is_directory() {
            return self.client.unlink(parent, name, Some(entry.inode)).await;
        }
        let own = self.client.stat(entry.inode).await?;
        match self.is_as_made(parent, &own).await? {
            true => self.remove_unchanged(parent, name, &own).await,
            false => Err(Refusal::Changed.into()),
        }
    }
}
