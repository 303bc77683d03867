//! Creating, removing and describing directories.

use eggs_cluster::Deadline;
use eggs_proto::cdc::{CdcOperation, EntryName, RemovalCondition};
use eggs_proto::shard::{DirectoryInfo, ShardQuery};
use eggs_proto::{Feature, InodeId, LevelRange, Name, NewAttributes};

use crate::client::{Client, Inner};
use crate::error::ClientError;

impl Client {
    /// Creates an empty directory and returns its inode. Fails with `Exists` if the name is taken.
    pub async fn make_directory(
        &self,
        dir: InodeId,
        name: &Name,
        attributes: NewAttributes,
    ) -> Result<InodeId, ClientError> {
        let name = name.clone();
        let entry = EntryName { dir, name };
        let operation = CdcOperation::MakeDirectory { entry, attributes };
        self.cdc(operation).await
    }

    /// Removes an empty directory, which becomes a snapshot. Fails with `NotEmpty` if it has
    /// entries.
    pub async fn remove_directory(&self, dir: InodeId, name: &Name) -> Result<(), ClientError> {
        self.remove_directory_if(dir, name, None).await
    }

    /// Like [`Client::remove_directory`], and fails with `Changed` unless the condition holds in
    /// the step that removes the directory.
    pub async fn remove_directory_if(
        &self,
        dir: InodeId,
        name: &Name,
        condition: Option<RemovalCondition>,
    ) -> Result<(), ClientError> {
        let name = name.clone();
        let entry = EntryName { dir, name };
        self.cdc(CdcOperation::RemoveDirectory { entry, condition })
            .await
    }

    /// Returns what only directories have: parent, own policies and number of snapshots.
    pub async fn directory(&self, dir: InodeId) -> Result<DirectoryInfo, ClientError> {
        self.inner.directory(dir, self.deadline()).await
    }
}

impl Inner {
    pub(crate) async fn directory(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Result<DirectoryInfo, ClientError> {
        let query = if self.cluster.permits(&Feature::AGEING) {
            ShardQuery::DirectoryAtLevel {
                dir,
                level: LevelRange::SUPPORTED.newest,
            }
        } else {
            ShardQuery::Directory { dir }
        };
        self.query(dir.shard(), query, deadline).await
    }
}
