//! A directory of EggsFS whose files are objects.

use std::fmt;
use std::sync::Arc;

use derive_more::Display;
use eggs_client::{Client, FollowLast, InodeId, NewAttributes, Refusal};

use crate::object_error::key_error;
use crate::uploads::SpoolDirectories;
use crate::{KeyListing, KeyWalk, ObjectError, ObjectKey, Versioning};

/// Owner and permissions of files and directories that are made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ObjectOwner {
    pub uid: u32,
    pub gid: u32,
    /// The permission bits that new inodes lack, unless their directory has a default ACL.
    pub umask: u32,
}

impl Default for ObjectOwner {
    /// The user of this process; all users may read.
    fn default() -> Self {
        Self {
            uid: rustix::process::geteuid().as_raw(),
            gid: rustix::process::getegid().as_raw(),
            umask: 0o022,
        }
    }
}

impl ObjectOwner {
    pub(crate) const fn of_file(&self) -> NewAttributes {
        self.with_mode(0o666)
    }

    pub(crate) const fn of_directory(&self) -> NewAttributes {
        self.with_mode(0o777)
    }

    const fn with_mode(&self, mode: u32) -> NewAttributes {
        NewAttributes {
            umask: Some(self.umask),
            ..NewAttributes::new(mode, self.uid, self.gid)
        }
    }
}

/// A directory of EggsFS whose files are objects. A clone is cheap and shares the client.
#[derive(Clone, Display)]
#[display("EggsFS({path})")]
pub struct ObjectTree {
    pub(crate) client: Client,
    /// The directory that keys begin in.
    pub(crate) root: InodeId,
    /// The directory that has the one for uploads.
    pub(crate) home: InodeId,
    pub(crate) spools: Arc<SpoolDirectories>,
    pub(crate) owner: ObjectOwner,
    pub(crate) versioning: Versioning,
    pub(crate) path: String,
}

impl ObjectTree {
    /// Takes a directory, which must exist. Symlinks on the way to it are followed.
    ///
    /// # Errors
    /// `Failed` with the error of [`Client::resolve`]. Also the [common errors](crate#errors). A
    /// retry is safe.
    pub async fn open(client: Client, path: &str) -> Result<Self, ObjectError> {
        let found = client.resolve(path, FollowLast::Yes).await;
        let found = found.map_err(key_error(&path))?;
        if !found.inode.is_directory() {
            return Err(key_error(&path)(Refusal::NotDirectory.into()));
        }
        Ok(Self {
            client,
            root: found.inode,
            home: found.inode,
            spools: Arc::default(),
            owner: ObjectOwner::default(),
            versioning: Versioning::Off,
            path: format!("/{}", path.trim_matches('/')),
        })
    }

    /// The same with another owner of what is made.
    #[must_use]
    pub fn with_owner(self, owner: ObjectOwner) -> Self {
        Self { owner, ..self }
    }

    /// The tree of a directory in this one, which must exist: a bucket. Uploads are kept where
    /// those of this tree are. It has the versioning that the directory has at this moment.
    ///
    /// # Errors
    /// `NotFound` if there is no such directory. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn subtree(&self, key: &ObjectKey) -> Result<Self, ObjectError> {
        self.enter_subtree(key)
            .await?
            .with_stored_versioning()
            .await
    }

    /// Begins a listing of a subtree. This saves the request for its versioning, which does not
    /// matter to current objects.
    ///
    /// # Errors
    /// `NotFound` if there is no such directory. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn list_subtree(
        &self,
        key: &ObjectKey,
        listing: KeyListing<'_>,
    ) -> Result<KeyWalk, ObjectError> {
        self.enter_subtree(key).await?.list(listing).await
    }

    /// A subtree that still has the versioning of this tree.
    async fn enter_subtree(&self, key: &ObjectKey) -> Result<Self, ObjectError> {
        let dir = self
            .find_directory(&key.names())
            .await
            .map_err(key_error(key))?;
        Ok(Self {
            root: dir.ok_or_else(|| key.not_found())?,
            path: format!("{}/{key}", self.path.trim_end_matches('/')),
            ..self.clone()
        })
    }

    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// The directory that keys begin in.
    pub const fn root(&self) -> InodeId {
        self.root
    }
}

impl fmt::Debug for ObjectTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
