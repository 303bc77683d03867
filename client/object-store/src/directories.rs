//! Directories, and what they are to an object store.
//!
//! | directory | made by | is the object `dir/` | goes away |
//! |---|---|---|---|
//! | implicit | a writer, on the way to a key | no | with its last entry |
//! | with a record | a writer of the key `dir/` | yes | when that key and all below are deleted |
//! | any other | `mkdir` | while it is empty | when that key and all below are deleted |
//!
//! A directory on which a person has set anything stays in any case: see `empty_directories`.
//!
//! An implicit directory has the access time 0. The mark is an attribute because the coordinator
//! sets those in the step that makes the directory.
use eggs_client::proto::shard::LookupName;
use eggs_client::{
    Attributes, ClientError, Dentry, FileTime, InodeId, InodeKind, Name, NameScope, NewAttributes,
    OptionalResult as _, Refusal, SortedListing,
};

use crate::object_error::{is_missing_path, key_error};
use crate::properties::xattr_name;
use crate::record::RECORD;
use crate::{ObjectError, ObjectKey, ObjectTree};

/// The access time of implicit directories.
pub(crate) const IMPLICIT: FileTime = FileTime(0);
/// How often an operation begins again because other clients have changed a key or removed its
/// directory.
pub(crate) const RACES_MAX: u32 = 32;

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

impl ObjectTree {
    /// The directory at the end of a way without symlinks; `None` if there is none.
    pub(crate) async fn find_directory(
        &self,
        names: &[Name],
    ) -> Result<Option<InodeId>, ClientError> {
        Ok(self.find_end(names).await?.filter(|it| it.is_directory()))
    }

    /// The inode at the end of a way, or the file or symlink at which the way ends early.
    async fn find_end(&self, names: &[Name]) -> Result<Option<InodeId>, ClientError> {
        match self.client.lookup_each(self.root, names).await {
            Ok(found) => Ok(Some(found.last().map_or(self.root, |it| it.inode))),
            Err(error) if is_missing_path(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The directory in which a change of a key takes place, if there is one.
    pub(crate) async fn find_own_directory(
        &self,
        key: &ObjectKey,
    ) -> Result<Option<InodeId>, ObjectError> {
        self.find_unlinked(key, key.directories()).await
    }

    /// Fails with `Linked` if a way leads through a symlink to a directory.
    async fn find_unlinked(
        &self,
        key: &ObjectKey,
        names: &[Name],
    ) -> Result<Option<InodeId>, ObjectError> {
        let end = self.find_end(names).await.map_err(key_error(key))?;
        if end.is_some_and(|it| it.kind() == InodeKind::Symlink) {
            for count in 1..=names.len() {
                let route = self.follow_to_directory(&names[..count]).await;
                match route.map_err(key_error(key))? {
                    Some(route) if route.is_linked() => return Err(key.linked_error()),
                    Some(_) => {}
                    None => break,
                }
            }
        }
        Ok(end.filter(|it| it.is_directory()))
    }

    /// Looks a name up without asking for a lease, which the next change would have to recall.
    pub(crate) async fn find_entry(
        &self,
        dir: InodeId,
        name: &Name,
    ) -> Result<Option<Dentry>, ClientError> {
        let name = name.clone();
        let query = LookupName { dir, name };
        self.client.shard_query(dir.shard(), query).await.if_found()
    }

    /// The directory that an object is going to be in. Missing directories are made as implicit
    /// ones. For a key that ends with `/`, it is the directory of that name.
    pub(crate) async fn ensure_directory(&self, key: &ObjectKey) -> Result<InodeId, ObjectError> {
        let names = match key.is_directory() {
            true => key.names(),
            false => key.directories().to_vec(),
        };
        if let Some(dir) = self.find_unlinked(key, &names).await? {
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
}
