//! A directory of EggsFS whose files are objects.

use std::fmt;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::Arc;

use derive_more::Display;
use eggs_client::{
    Client, ClientError, FileTime, FollowLast, InodeId, NewAttributes, Refusal, Resolved,
};

use crate::object_error::{is_missing_path, key_error};
use crate::route::KeyRoute;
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
    /// The latest time at which a name on the path to it has got its inode.
    pub(crate) named: FileTime,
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
            named: find_named(&client, path).await.map_err(key_error(&path))?,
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
        let (names, top) = (key.names(), self.top_route());
        let found = match self.client.lookup_each(self.root, &names).await {
            Err(error) if is_missing_path(&error) => return Err(key.not_found()),
            found => found.map_err(key_error(key))?,
        };
        // A symlink is no subtree, because it could lead from one into another.
        if !found.iter().all(|it| it.inode.is_directory()) {
            return Err(key.not_found());
        }
        let route = found.into_iter().fold(top, KeyRoute::push_entry);
        Ok(Self {
            root: route.dir(),
            named: route.named,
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

/// The latest time at which a name of a path has got its inode. A rename there gives all keys other
/// content. Leaves out the names that the client's identity does not see.
async fn find_named(client: &Client, path: &str) -> Result<FileTime, ClientError> {
    let mut named = FileTime(0);
    for part in Path::new(path).ancestors() {
        let found = async {
            let found = client.resolve(part.as_os_str().as_bytes(), FollowLast::No);
            let Resolved { parent, name, .. } = found.await?;
            client.lookup(parent, &name.ok_or(Refusal::NotFound)?).await
        };
        match found.await {
            Ok(dentry) => named = named.max(dentry.created.into()),
            Err(error) if error.is_retryable() => return Err(error),
            Err(_) => {}
        }
    }
    Ok(named)
}

impl fmt::Debug for ObjectTree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
