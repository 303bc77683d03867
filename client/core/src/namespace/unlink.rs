//! Deleting files and symlinks.

use eggs_proto::shard::UnlinkFile;
use eggs_proto::{InodeId, Name};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Deletes a file or symlink, which becomes an old version.
    ///
    /// # Errors
    /// `NotFound`, `IsDirectory`, `Changed` if the name refers to another inode than `expected`.
    /// Also the [common errors](crate#errors). A retry is safe only with `expected`: otherwise it
    /// may delete a newer file of this name.
    pub async fn unlink(
        &self,
        dir: InodeId,
        name: &Name,
        expected: Option<InodeId>,
    ) -> Result<(), ClientError> {
        let change = UnlinkFile {
            dir,
            name: name.clone(),
            expected: expected.map(Into::into),
        };
        self.shard_change(dir.shard(), change).await.map(drop)
    }
}
