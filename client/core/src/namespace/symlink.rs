//! Symlinks.

use eggs_proto::shard::{CreateSymlink, ShardQuery, ShardReply};
use eggs_proto::{InodeId, Name, NewAttributes};

use crate::client::Client;
use crate::error::ClientError;
use crate::raw::shard::unexpected_reply;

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

    /// Returns the target of a symlink.
    ///
    /// # Errors
    /// `NotFound`, `IsDirectory`, `Invalid` for a regular or special file. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn read_link(&self, inode: InodeId) -> Result<Vec<u8>, ClientError> {
        let query = ShardQuery::ReadLink { inode };
        let reply = self.inner.query_cached(inode, query, self.deadline());
        let ShardReply::Target(target) = reply.await? else {
            return Err(unexpected_reply(inode.shard()));
        };
        Ok(target)
    }
}
