//! Operations on paths other than reading and writing files.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{Name, Refusal};

use super::client::BlockingClient;
use super::error::BlockingError;
use super::writer::usual_attributes;
use crate::namespace::RenameEntry;
use crate::path::{FollowLast, Resolved};
use crate::tree::EntryPath;

impl BlockingClient {
    /// Removes a directory with everything below it. See [`crate::Client::remove_tree`].
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`, or the first failure below the directory. A retry is safe.
    pub fn remove_tree(&self, path: impl AsRef<[u8]>) -> Result<(), BlockingError> {
        self.wait(async |client| {
            let found = client.resolve(path, FollowLast::No).await?;
            if !found.inode.is_directory() {
                return Err(Refusal::NotDirectory.into());
            }
            let top = EntryPath {
                dir: found.parent,
                name: found.name.ok_or(Refusal::Locked)?, // the root, or reached by `..`
                path: Default::default(),
            };
            let removal = client.remove_tree(&top, found.inode, |_, error| Err(error));
            removal.await.map(drop)
        })
    }

    /// Resolves a path to its inode and attributes.
    ///
    /// # Errors
    /// Only the [common errors](crate::blocking#errors). A retry is safe.
    pub fn resolve(
        &self,
        path: impl AsRef<[u8]>,
        follow: FollowLast,
    ) -> Result<Resolved, BlockingError> {
        self.wait(async |client| client.resolve(path, follow).await)
    }

    /// The target of a symlink.
    ///
    /// # Errors
    /// As [`crate::Client::read_link`]. A retry is safe.
    pub fn read_link(&self, path: impl AsRef<[u8]>) -> Result<Vec<u8>, BlockingError> {
        self.wait(async |client| {
            let found = client.resolve(path, FollowLast::No).await?;
            client.read_link(found.inode).await
        })
    }

    /// Makes an empty directory that belongs to this process's user. The directory above must
    /// exist.
    ///
    /// # Errors
    /// `Exists`, `QuotaExceeded`. Also the [common errors](crate::blocking#errors). A retry is
    /// safe, but fails with `Exists` if the first attempt succeeded.
    pub fn make_directory(
        &self,
        path: impl AsRef<[u8]>,
        mode: impl Into<Option<u32>>,
    ) -> Result<(), BlockingError> {
        self.wait(async |client| {
            let new = client.parent_of(path).await?;
            client
                .make_directory(new.dir, &new.name, usual_attributes(mode.into(), 0o777))
                .await?;
            Ok(())
        })
    }

    /// Deletes a file or symlink, which becomes an old version.
    ///
    /// # Errors
    /// `IsDirectory`. Also the [common errors](crate::blocking#errors). A retry after a time-out
    /// may delete a newer file of this name.
    pub fn remove_file(&self, path: impl AsRef<[u8]>) -> Result<(), BlockingError> {
        self.wait(async |client| {
            let entry = client.parent_of(path).await?;
            if entry.must_be_directory {
                return Err(Refusal::IsDirectory.into());
            }
            client.unlink(entry.dir, &entry.name, None).await
        })
    }

    /// Removes an empty directory, which becomes an old version.
    ///
    /// # Errors
    /// `NotEmpty`. Also the [common errors](crate::blocking#errors). A retry is safe, but fails
    /// with `NotFound` if the first attempt succeeded.
    pub fn remove_directory(&self, path: impl AsRef<[u8]>) -> Result<(), BlockingError> {
        self.wait(async |client| {
            let new = client.parent_of(path).await?;
            client.remove_directory(new.dir, &new.name).await
        })
    }

    /// Renames `source` to `target`, atomically for all clients.
    ///
    /// # Errors
    /// As [`crate::Client::rename`]. After a time-out, look both paths up before a retry.
    pub fn rename(
        &self,
        source: impl AsRef<[u8]>,
        target: impl AsRef<[u8]>,
        replace: Replace,
    ) -> Result<(), BlockingError> {
        self.wait(async |client| {
            let source = client.parent_of(source).await?;
            let target = client.parent_of(target).await?;
            let named = |dir, name: Name| EntryName { dir, name };
            let entry = RenameEntry {
                source: named(source.dir, source.name),
                target: named(target.dir, target.name),
            };
            client.rename(entry, replace).await
        })
    }
}
