//! Symlinks.

use eggs_proto::shard::{CreateSymlink, ReadLink, SymlinkTarget};
use eggs_proto::{Attributes, InodeId, Name, NewAttributes, SpecialKind};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Creates a symlink and returns its inode. The target may have up to 4,095 bytes.
    ///
    /// # Errors
    /// `Exists` if the name is taken, `NotFound` or `NotDirectory` for `dir`, `Invalid` for an
    /// empty or longer target, `QuotaExceeded`. Also the [common errors](crate#errors). A retry is
    /// safe, but fails with `Exists` if the first attempt succeeded.
    pub async fn symlink(
        &self,
        dir: InodeId,
        name: &Name,
        target: &[u8],
        attributes: NewAttributes,
    ) -> Result<InodeId, ClientError> {
        let change = CreateSymlink {
            dir,
            name: name.clone(),
            target: target.to_vec(),
            attributes,
        };
        Ok(self.shard_change(dir.shard(), change).await?.inode)
    }

    /// Returns what [`Client::symlink`] takes to make a copy of a symlink or special file.
    ///
    /// # Errors
    /// As [`Client::read_link`]. A retry is safe.
    pub async fn read_target(&self, of: &Attributes) -> Result<Vec<u8>, ClientError> {
        match SpecialKind::of_mode(of.mode) {
            Some(_) => Ok(of.size.to_string().into_bytes()), // the number of the device
            None => self.read_link(of.inode).await,
        }
    }

    /// Returns the target of a symlink.
    ///
    /// # Errors
    /// `NotFound`, `IsDirectory`, `Invalid` for a regular or special file. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn read_link(&self, inode: InodeId) -> Result<Vec<u8>, ClientError> {
        let query = ReadLink { inode };
        let reply = self
            .inner
            .metadata
            .query_cached(inode, query, self.deadline());
        let SymlinkTarget(target) = reply.await?;
        self.inner.read_reports.report_use(inode).await;
        Ok(target)
    }
}
