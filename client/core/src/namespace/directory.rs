//! Creating, removing and describing directories.
use eggs_proto::cdc::{CdcOperation, EntryName, RemovalCondition};
use eggs_proto::shard::{DirectoryInfo, MakeSubdirectory, NewTransient, RemoveSubdirectory};
use eggs_proto::{
    AclKind, EncodedAcl, InodeId, InodeKind, KEPT_SETTINGS, Name, NewAttributes, Ownership,
    Refusal, ShardId,
};

use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Creates an empty directory and returns its inode.
    ///
    /// In a tree that this client is just making, it mostly stays on the shard of its parent, which
    /// takes one commit. Other directories go to all shards in turn.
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
        let shard = self.inner.placement.choose_shard(dir);
        self.make_directory_on(shard, EntryName { dir, name }, attributes)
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
        let (parent, mut made) = (entry.dir, Err(Refusal::NeedsCoordinator.into()));
        if shard == Some(parent.shard()) {
            let change = MakeSubdirectory {
                entry: entry.clone(),
                attributes,
                reserved: None,
            };
            made = self
                .shard_change(parent.shard(), change)
                .await
                .map(|new| new.inode);
        }
        if let Err(ClientError::Refused(Refusal::NeedsCoordinator)) = made {
            let (mut attributes, mut default_acl) = (attributes, EncodedAcl::default());
            if let umask @ Some(_) = attributes.umask {
                let above = Box::pin(self.directory_info(parent)).await?.attributes;
                default_acl = self.fetch_acl(&above, AclKind::Default).await?;
                let above = Ownership::from(&above).with_acl(&default_acl.0);
                attributes = NewAttributes {
                    umask,
                    ..attributes.inherit_from(&above, InodeKind::Directory).0
                };
            }
            made = self
                .run_transaction(CdcOperation::MakeDirectory {
                    entry,
                    attributes,
                    shard,
                    default_acl,
                })
                .await;
        }
        made.inspect(|dir| self.note_new_directory(parent, *dir))
    }

    /// Reserves the number of a directory that the holder of a delegation makes in its memory.
    /// Returns `None` if the next directory in `parent` belongs on another shard.
    ///
    /// # Errors
    /// `MetadataFull`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn reserve_subdirectory(
        &self,
        parent: InodeId,
    ) -> Result<Option<NewTransient>, ClientError> {
        if self.inner.placement.choose_shard(parent) != Some(parent.shard()) {
            return Ok(None);
        }
        let (file, cookie) = self.reserved_file(parent.shard(), parent).await?;
        self.note_new_directory(parent, file.to_subdirectory());
        Ok(Some(NewTransient { file, cookie }))
    }

    /// Removes an empty directory, which becomes an old version.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`, `NotEmpty`. Without the cluster secret, `RetentionLocked` if it
    /// has a retention lock, and `Forbidden` if it has an audit. Also the
    /// [common errors](crate#errors). A retry is safe, but fails with `NotFound` if the first
    /// attempt succeeded.
    pub async fn remove_directory(&self, dir: InodeId, name: &Name) -> Result<(), ClientError> {
        self.remove_directory_if(dir, name, None).await
    }

    /// Like [`Client::remove_directory`], and checks a condition atomically with the removal.
    /// A program that tidies up gives one, so that no directory with a setting goes.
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
        // Servers of 0.3.0 do not look at the settings.
        if let Some(condition) = &condition
            && !self.map().level.permits(&KEPT_SETTINGS)
            && !Box::pin(self.directory_settings(condition.dir))
                .await?
                .is_empty()
        {
            return Err(Refusal::Changed.into());
        }
        let name = name.clone();
        let entry = EntryName { dir, name };
        let found = match self.inner.metadata.leased_inode(&entry) {
            Some(known) => Some(known),
            None => match self
                .inner
                .metadata
                .query_name(dir, &entry.name, self.deadline())
                .await
            {
                Err(ClientError::Refused(_)) => None,
                found => Some(found?.inode),
            },
        };
        if let Some(found) = found.filter(|it| it.is_subdirectory() && it.shard() == dir.shard()) {
            let change = RemoveSubdirectory {
                entry: entry.clone(),
                dir: found,
                condition: condition.clone(),
            };
            match self.shard_change(dir.shard(), change).await {
                Err(ClientError::Refused(Refusal::NeedsCoordinator)) => {}
                removed => return removed.map(drop),
            }
        }
        self.run_transaction(CdcOperation::RemoveDirectory { entry, condition })
            .await
    }

    /// Returns what only directories have: parent, own policies and number of old versions.
    ///
    /// # Errors
    /// `NotFound`, `NotDirectory`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn directory_info(&self, dir: InodeId) -> Result<DirectoryInfo, ClientError> {
        self.inner
            .metadata
            .fetch_directory(dir, self.deadline())
            .await
    }
}

impl Client {
    fn note_new_directory(&self, parent: InodeId, dir: InodeId) {
        self.inner.placement.note_directory(parent, dir);
        self.inner.metadata.policies.note_inheritance(dir, parent);
        self.inner.metadata.learn_own_directory(dir);
    }
}
