//! Creating, removing and describing directories.

use eggs_cluster::Deadline;
use eggs_proto::cdc::{CdcOperation, EntryName, RemovalCondition};
use eggs_proto::shard::{DirectoryInfo, ShardQuery};
use eggs_proto::{InodeId, Name, NewAttributes, ShardId};

use crate::client::{Client, Inner};
use crate::error::ClientError;

impl Client {
    /// Creates an empty directory and returns its inode.
    ///
    /// # Errors
    /// `Exists` if the name is taken, `NotFound` or `NotDirectory` for `dir`, `QuotaExceeded`. Also
    /// the [common errors](crate#errors). A retry is safe, but fails with `Exists` if the first
    /// attempt succeeded.
    pub async fn make_directory(
        &self,
        dir: InodeId,
        name: &Name,
        attributes: NewAttributes,
    ) -> Result<InodeId, ClientError> {
        let name = name.clone();
        self.make_directory_on(None, EntryName { dir, name }, attributes)
            .await
    }

    /// Like [`Client::make_directory`], on this shard. `None` lets the coordinator choose.
    ///
    /// # Errors
    /// As [`Client::make_directory`], with the same rules for a retry.
    pub async fn make_directory_on(
        &self,
        shard: Option<ShardId>,
        entry: EntryName,
        attributes: NewAttributes,
    ) -> Result<InodeId, ClientError> {
        let operation = CdcOperation::MakeDirectory {
            entry,
            attributes,
            shard,
        };
        self.run_transaction(operation).await
    }

    /// Removes an empty directory, which becomes an old version.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`, `NotEmpty`. Also the [common errors](crate#errors). A retry is
    /// safe, but fails with `NotFound` if the first attempt succeeded.
    pub async fn remove_directory(&self, dir: InodeId, name: &Name) -> Result<(), ClientError> {
        self.remove_directory_if(dir, name, None).await
    }

    /// Like [`Client::remove_directory`], and checks a condition atomically with the removal.
    ///
    /// # Errors
    /// As [`Client::remove_directory`], and `Changed` if the condition does not hold. A retry is
    /// safe.
    pub async fn remove_directory_if(
        &self,
        dir: InodeId,
        name: &Name,
        condition: Option<RemovalCondition>,
    ) -> Result<(), ClientError> {
        let name = name.clone();
        let entry = EntryName { dir, name };
        self.run_transaction(CdcOperation::RemoveDirectory { entry, condition })
            .await
    }

    /// Returns what only directories have: parent, own policies and number of old versions.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn directory_info(&self, dir: InodeId) -> Result<DirectoryInfo, ClientError> {
        self.inner.fetch_directory(dir, self.deadline()).await
    }
}

impl Inner {
    pub(crate) async fn fetch_directory(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Result<DirectoryInfo, ClientError> {
        let query = ShardQuery::Directory { dir };
        self.query(dir.shard(), query, deadline).await
    }
}
