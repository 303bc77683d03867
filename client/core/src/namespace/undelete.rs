//! Restoring old versions.

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{OldVersion, Replace, UndeleteFile};
use eggs_proto::{InodeId, Name, Refusal};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Restores an old version from `dir` under `name` in the same directory.
    ///
    /// A directory comes back with its policies and its own old versions, but without entries; see
    /// [`Client::undelete_tree`]. It never replaces an existing name.
    ///
    /// # Errors
    /// `NoVersion` if the version is gone or being collected, `Exists` or `IsDirectory` if the
    /// name cannot be replaced, `NotFound` for `dir`, `QuotaExceeded`. Also the
    /// [common errors](crate#errors). A retry is safe, but is refused if the first attempt
    /// succeeded.
    pub async fn undelete(
        &self,
        dir: InodeId,
        version: &OldVersion,
        name: &Name,
        replace: Replace,
    ) -> Result<(), ClientError> {
        let (key, inode, name) = (version.key.clone(), version.inode, name.clone());
        if !inode.is_directory() {
            let change = UndeleteFile {
                dir,
                key,
                inode,
                name,
                replace,
            };
            self.shard_change(dir.shard(), change).await?;
            return Ok(());
        }
        let entry = EntryName { dir, name };
        match self
            .run_transaction(CdcOperation::UndeleteDirectory { entry, key, inode })
            .await
        {
            // The directory itself is gone. The collector is about to remove its old version, too.
            Err(ClientError::Refused(Refusal::NotFound)) => {
                match self.directory_info(inode).await {
                    Err(error) if error.is_not_found() => Err(Refusal::NoVersion.into()),
                    Ok(_) | Err(_) => Err(Refusal::NotFound.into()),
                }
            }
            answer => answer,
        }
    }
}
