//! From a path to an inode.

use eggs_cluster::Deadline;
use eggs_proto::{Attributes, InodeId, InodeKind, Name, Refusal};

use super::walk::{PathStep, PathWalk, SYMLINKS_MAX};
use crate::client::Client;
use crate::error::ClientError;

/// How to treat a symlink at the end of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowLast {
    /// Follow it.
    Yes,
    /// Return the symlink itself, unless the path ends with `/`.
    No,
}

/// Result of [`Client::resolve`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved {
    /// The inode.
    pub inode: InodeId,
    /// Its attributes.
    pub attributes: Attributes,
    /// The directory that contains it. The root is its own parent.
    pub parent: InodeId,
    /// Its name in `parent`; `None` for the root and for paths that end with `..`.
    pub name: Option<Name>,
}

/// Parent directory and name of an entry to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEntry {
    /// The existing directory.
    pub dir: InodeId,
    /// The name, which may be taken.
    pub name: Name,
    /// True if the path ends with `/`, so that only a directory may be created.
    pub must_be_directory: bool,
}

impl Client {
    /// Resolves a path, following symlinks on the way. The leading `/` is optional.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`, [`ClientError::Name`], [`ClientError::TooManyLinks`], `Changed`
    /// if an inode of another kind takes the last name during the call. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn resolve(
        &self,
        path: impl AsRef<[u8]>,
        follow: FollowLast,
    ) -> Result<Resolved, ClientError> {
        let mut walk = PathWalk::new(path.as_ref())?;
        self.walk_path(&mut walk, follow).await
    }

    /// Resolves the parent directory of an entry to create. Does not follow a symlink at the end.
    ///
    /// # Errors
    /// As [`Client::resolve`], and `Exists` if the path has no last name, like `/` or `a/..`. A
    /// retry is safe.
    pub async fn parent_of(&self, path: impl AsRef<[u8]>) -> Result<NewEntry, ClientError> {
        let mut walk = PathWalk::new(path.as_ref())?;
        let must_be_directory = walk.directory;
        let name = walk.split_last().ok_or(Refusal::Exists)?;
        walk.directory = true;
        let parent = self.walk_path(&mut walk, FollowLast::Yes).await?;
        Ok(NewEntry {
            dir: parent.inode,
            name,
            must_be_directory,
        })
    }

    async fn walk_path(
        &self,
        walk: &mut PathWalk,
        follow: FollowLast,
    ) -> Result<Resolved, ClientError> {
        let deadline = self.deadline();
        let mut symlinks = 0;
        let mut at = WalkPosition::at_inode(self.inner.start.enter_root(walk)?);
        loop {
            let names = walk.peek_names();
            if names.is_empty() {
                match walk.next_step() {
                    Some(_up) => {
                        at = WalkPosition::at_inode(
                            self.inner
                                .metadata
                                .fetch_directory(at.inode, deadline)
                                .await?
                                .parent,
                        )
                    }
                    None => break,
                }
                continue;
            }
            if !at.inode.is_directory() {
                return Err(Refusal::NotDirectory.into());
            }
            for dentry in self
                .inner
                .metadata
                .walk_names(at.inode, names, deadline)
                .await?
            {
                let Some(PathStep::Down(name)) = walk.next_step() else {
                    break; // unreachable: the shard returns at most one dentry per name
                };
                let last = walk.is_last() && follow == FollowLast::No && !walk.directory;
                if dentry.inode.kind() == InodeKind::Symlink && !last {
                    symlinks += 1;
                    if symlinks > SYMLINKS_MAX {
                        return Err(ClientError::TooManyLinks);
                    }
                    let target = self.read_link(dentry.inode).await?;
                    walk.insert(PathWalk::new(&target)?);
                    if target.first() == Some(&b'/') {
                        at = WalkPosition::at_inode(self.inner.start.enter_root(walk)?);
                    }
                    break; // the shard stops at symlinks, too
                }
                at = WalkPosition {
                    inode: dentry.inode,
                    found: Some((at.inode, name, dentry.attributes)),
                };
            }
        }
        if walk.directory && !at.inode.is_directory() {
            return Err(Refusal::NotDirectory.into());
        }
        self.describe_position(at, deadline).await
    }

    /// Completes the result with attributes and parent that the walk did not return.
    async fn describe_position(
        &self,
        at: WalkPosition,
        deadline: Deadline,
    ) -> Result<Resolved, ClientError> {
        let Some((parent, name, attributes)) = at.found else {
            let info = self
                .inner
                .metadata
                .fetch_directory(at.inode, deadline)
                .await?;
            return Ok(Resolved {
                inode: at.inode,
                attributes: info.attributes,
                parent: info.parent,
                name: None,
            });
        };
        let (inode, attributes) = match attributes {
            Some(attributes) => (at.inode, attributes),
            None => match self.inner.metadata.stat(at.inode, deadline).await {
                Ok(attributes) => (at.inode, attributes),
                // Removed after the walk passed it. The name may now refer to another inode.
                Err(error) if error.is_not_found() => {
                    let dentry = self.inner.metadata.lookup(parent, &name, deadline).await?;
                    if dentry.inode.kind() != at.inode.kind() {
                        return Err(Refusal::Changed.into()); // the new inode may be a symlink
                    }
                    (dentry.inode, dentry.attributes.ok_or(Refusal::NotFound)?)
                }
                Err(error) => return Err(error),
            },
        };
        Ok(Resolved {
            inode,
            attributes,
            parent,
            name: Some(name),
        })
    }
}

struct WalkPosition {
    inode: InodeId,
    /// Parent, name and known attributes. `None` for the root and after `..`.
    found: Option<(InodeId, Name, Option<Attributes>)>,
}

impl WalkPosition {
    const fn at_inode(inode: InodeId) -> Self {
        Self { inode, found: None }
    }
}
