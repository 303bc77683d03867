//! Directories, and what they are to an object store.
//!
//! | directory | made by | is the object `dir/` | goes away |
//! |---|---|---|---|
//! | implicit | a writer, on the way to a key | no | with its last entry |
//! | with a record | a writer of the key `dir/` | yes | when that key and all below are deleted |
//! | any other | `mkdir` | while it is empty | when that key and all below are deleted |
//!
//! A directory with a setting stays in any case, because the shard refuses to remove it.
//!
//! An implicit directory has the access time 0. The mark is an attribute because the coordinator
//! sets those in the step that makes the directory.

use eggs_client::proto::LIST_ENTRIES_MAX;
use eggs_client::{
    Attributes, ClientError, FileTime, InodeId, Name, NameScope, NewAttributes, Refusal,
    RemovalCondition, SortedEntry, SortedListing,
};
use futures::future::BoxFuture;

use crate::object_error::{is_missing_path, key_error};
use crate::properties::xattr_name;
use crate::record::RECORD;
use crate::{KeyListing, ObjectError, ObjectKey, ObjectTree, Versioning};

/// The access time of implicit directories.
pub(crate) const IMPLICIT: FileTime = FileTime(0);
/// How often an operation begins again because other clients have changed a key or removed its
/// directory.
pub(crate) const RACES_MAX: u32 = 32;
/// Most empty directories that make room for one object.
const EMPTY_MAX: usize = 100_000;

/// Why a tree of empty directories has to go.
#[derive(Clone, Copy)]
pub(crate) enum RemovalCause {
    /// An object needs its name.
    InTheWay,
    /// The caller has named its top directory, whose settings may end.
    Requested,
}

pub(crate) fn is_implicit(directory: &Attributes) -> bool {
    directory.atime == IMPLICIT
}

/// A request for the first names of a directory, with the records of their objects.
pub(crate) fn listing_of(dir: InodeId, limit: u32) -> SortedListing {
    SortedListing {
        dir,
        prefix: Vec::new(),
        from: Vec::new(),
        scope: NameScope::Current,
        xattr: xattr_name(RECORD),
        limit,
    }
}

pub(crate) fn is_directory(entry: &SortedEntry) -> bool {
    entry.dentry.is_some_and(|found| found.inode.is_directory())
}

impl ObjectTree {
    /// The directory at the end of a way; `None` if there is none.
    pub(crate) async fn find_directory(
        &self,
        names: &[Name],
    ) -> Result<Option<InodeId>, ClientError> {
        if names.is_empty() {
            return Ok(Some(self.root));
        }
        match self.client.lookup_names(self.root, names).await {
            Ok(dentry) => Ok(Some(dentry.inode).filter(|inode| inode.is_directory())),
            Err(error) if is_missing_path(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The directory that an object is going to be in. Missing directories are made as implicit
    /// ones. For a key that ends with `/`, it is the directory of that name.
    pub(crate) async fn ensure_directory(&self, key: &ObjectKey) -> Result<InodeId, ObjectError> {
        let names = match key.is_directory() {
            true => key.names(),
            false => key.directories().to_vec(),
        };
        if let Some(dir) = self.find_directory(&names).await.map_err(key_error(key))? {
            // The shard would refuse only the finished object.
            if dir.is_read_only() {
                return Err(key_error(key)(Refusal::ReadOnly.into()));
            }
            return Ok(dir);
        }
        let implicit = NewAttributes {
            atime: Some(IMPLICIT),
            ..self.owner.of_directory()
        };
        'attempts: for _ in 0..RACES_MAX {
            let mut dir = self.root;
            for name in &names {
                dir = match self.make_directory(dir, name, implicit).await {
                    Err(ClientError::Refused(Refusal::NotDirectory)) => {
                        return Err(key.in_the_way());
                    }
                    // Another client has removed a directory on the way.
                    Err(error) if error.is_not_found() => continue 'attempts,
                    made => made.map_err(key_error(key))?,
                };
            }
            return Ok(dir);
        }
        Err(self.contention_error(key).await)
    }

    /// Says why a writer has never found its directory in place.
    pub(crate) async fn contention_error(&self, key: &ObjectKey) -> ObjectError {
        let (tree, key) = (self.to_string(), key.to_string());
        let root = Self::open(self.client.clone(), &self.path).await;
        match root.is_ok_and(|now| now.root == self.root) {
            true => ObjectError::Contended { key },
            false => ObjectError::NoTree { tree },
        }
    }

    /// The directory with a name, which is made unless it is there.
    pub(crate) async fn make_directory(
        &self,
        dir: InodeId,
        name: &Name,
        attributes: NewAttributes,
    ) -> Result<InodeId, ClientError> {
        let found = match self.client.lookup(dir, name).await {
            Err(error) if error.is_not_found() => {
                match self.client.make_directory(dir, name, attributes).await {
                    // Another client has made it meanwhile.
                    Err(ClientError::Refused(Refusal::Exists)) => {
                        self.client.lookup(dir, name).await?.inode
                    }
                    made => made?,
                }
            }
            found => found?.inode,
        };
        if found.is_directory() {
            Ok(found)
        } else {
            Err(Refusal::NotDirectory.into())
        }
    }

    /// Removes the implicit directories at the end of a way that have become empty. Listings hide
    /// those that stay, so a failure is no error.
    pub(crate) async fn prune_directories(&self, way: &[Name]) {
        for end in (1..=way.len()).rev() {
            match self.prune_last(&way[..end]).await {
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
        if !found.attributes.as_ref().is_some_and(is_spent)
            || !self.is_unwanted(found.inode).await?
            || self.keeps_for_ever(found.inode).await?
        {
            return Ok(false);
        }
        let parent = self.find_directory(above).await?.ok_or(Refusal::NotFound)?;
        self.remove_unstored(parent, name, found.inode).await?;
        Ok(true)
    }

    /// Removes an empty directory. Fails with `Changed` if another client has stored its key or
    /// has made another directory of this name, and if the directory has a setting.
    async fn remove_unstored(
        &self,
        parent: InodeId,
        name: &Name,
        dir: InodeId,
    ) -> Result<(), ClientError> {
        let without = xattr_name(RECORD);
        let condition = Some(RemovalCondition { dir, without });
        self.client
            .remove_directory_if(parent, name, condition)
            .await
    }

    /// Returns true if the old versions in a directory never expire. They need its path.
    async fn keeps_for_ever(&self, dir: InodeId) -> Result<bool, ClientError> {
        let policy = self.client.policies(dir).await?.retention;
        Ok(policy.versioned || policy.keep_ms.is_none())
    }

    /// Returns true for an implicit directory without a record.
    async fn is_unwanted(&self, dir: InodeId) -> Result<bool, ClientError> {
        let page = self.client.list_sorted(listing_of(dir, 1)).await?;
        Ok(is_implicit(&page.own) && page.own_xattr.is_none())
    }

    /// Removes the directory that has the name of a key, and the directories in it. Returns false
    /// if the name is no directory. Fails with `InTheWay` if it holds a file, a stored key, a
    /// version, a directory with a setting, or more than 100,000 directories.
    pub(crate) fn make_room<'a>(
        &'a self,
        dir: InodeId,
        key: &'a ObjectKey,
        cause: RemovalCause,
    ) -> BoxFuture<'a, Result<bool, ObjectError>> {
        Box::pin(async move {
            let top = match self.client.lookup(dir, key.name()).await {
                Err(error) if error.is_not_found() => return Ok(true),
                found => found.map_err(key_error(key))?.inode,
            };
            if !top.is_directory() {
                return Ok(false);
            }
            if top.is_read_only() {
                return Err(key_error(key)(Refusal::ReadOnly.into()));
            }
            let tree = self.subtree(key).await?;
            let versioning = tree.versioning.or(self.versioning);
            let tree = Self { versioning, ..tree };
            if tree.has_versions().await? {
                return Err(key.in_the_way());
            }
            let found = vec![(dir, key.name().clone(), top)];
            match self
                .remove_empty(found, cause)
                .await
                .map_err(key_error(key))?
            {
                true => Ok(true),
                false => Err(key.in_the_way()),
            }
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

    /// Removes a tree of directories, given as parent, name and inode of its top.
    async fn remove_empty(
        &self,
        mut found: Vec<(InodeId, Name, InodeId)>,
        cause: RemovalCause,
    ) -> Result<bool, ClientError> {
        let mut next = 0;
        while let Some((_, _, dir)) = found.get(next).cloned() {
            next += 1;
            let mut listing = listing_of(dir, 16);
            loop {
                let page = self.client.list_sorted(listing.clone()).await?;
                if page.own_xattr.is_some() || found.len() > EMPTY_MAX {
                    return Ok(false);
                }
                for entry in page.entries {
                    let Some(below) = entry.dentry.filter(|found| found.inode.is_directory())
                    else {
                        return Ok(false);
                    };
                    listing.from = entry.next_from();
                    found.push((dir, entry.name, below.inode));
                }
                if !page.more {
                    break;
                }
                listing.limit = LIST_ENTRIES_MAX;
            }
        }
        for (at, (parent, name, dir)) in found.iter().enumerate().rev() {
            let removed = match (at, cause) {
                (0, RemovalCause::Requested) => self.client.remove_directory(*parent, name).await,
                (_, RemovalCause::Requested | RemovalCause::InTheWay) => {
                    self.remove_unstored(*parent, name, *dir).await
                }
            };
            match removed {
                Ok(()) => {}
                Err(error) if error.is_not_found() => {}
                Err(ClientError::Refused(
                    Refusal::NotEmpty
                    | Refusal::HasSnapshots
                    | Refusal::NotDirectory
                    | Refusal::Changed,
                )) => {
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}
