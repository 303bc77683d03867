//! Deleting objects and versions.

use eggs_client::proto::SpecialKind;
use eggs_client::{
    AttributeChange, ClientError, CommitTurn, ContentStamp, DiscardVersion, ExpectedFile, InodeId,
    InodeKind, MarkDeleted, MarkerKind, NewTime, OptionalResult as _, Refusal, Replace, Time,
    UnlinkFile,
};
use futures::future::BoxFuture;

use crate::directories::{IMPLICIT, RACES_MAX};
use crate::history::HistoryEntry;
use crate::object_error::{is_missing_path, key_error};
use crate::record::RECORD;
use crate::{FoundObject, KeyVersion, ObjectError, ObjectKey, ObjectTree, VersionId, Versioning};

impl ObjectTree {
    /// Deletes the object or the symlink that has a key; it becomes an old version.
    ///
    /// # Errors
    /// `NotFound` if there is none. Also the [common errors](crate#errors). A retry after a
    /// time-out may delete a newer object of this key.
    pub async fn remove(&self, key: &ObjectKey) -> Result<(), ObjectError> {
        for _ in 0..RACES_MAX {
            let inode = match self.find_own_entry(key).await? {
                Some(inode) if !inode.is_directory() || key.is_directory() => inode,
                Some(_) | None => return Err(key.not_found()),
            };
            match self.unlink_object(key, inode.into()).await {
                Err(ObjectError::Changed { .. }) => {}
                removed => return removed,
            }
        }
        Err(self.contention_error(key).await)
    }

    /// Deletes a key as S3 does. A key without an object is no error. With versioning, the key gets
    /// a delete marker, whose id is returned.
    ///
    /// # Errors
    /// `Changed` unless the key still has the bytes of `expected`. Also the
    /// [common errors](crate#errors). Without `expected`, a retry after a time-out may delete a
    /// newer object or add a second marker.
    pub async fn delete(
        &self,
        key: &ObjectKey,
        expected: Option<&FoundObject>,
    ) -> Result<Option<VersionId>, ObjectError> {
        let kind = match self.versioning {
            Versioning::Enabled { .. } if !key.is_directory() => MarkerKind::Numbered,
            Versioning::Suspended { .. } if !key.is_directory() => MarkerKind::Null,
            Versioning::Off | Versioning::Enabled { .. } | Versioning::Suspended { .. } => {
                let removed = match expected {
                    Some(object) => self.unlink_object(key, expect_content(object)).await,
                    None => self.remove(key).await,
                };
                return ignore_not_found(removed).map(|()| None);
            }
        };
        // The shard marks only the removal of a file.
        let link = match expected {
            Some(object) => object.link,
            None => (self.find_own_entry(key).await?).filter(|it| it.kind() == InodeKind::Symlink),
        };
        if let Some(link) = link {
            match self.unlink_object(key, link.into()).await {
                Err(ObjectError::Changed { .. }) if expected.is_none() => {}
                removed => ignore_not_found(removed)?,
            }
        }
        let change = MarkDeleted {
            dir: match self.ensure_directory(key).await {
                // A file is on the way, so the key has no object and can have no marker.
                Err(ObjectError::InTheWay { .. }) => return Ok(None),
                dir => dir?,
            },
            name: key.name().clone(),
            expected: expected.filter(|_| link.is_none()).map(expect_content),
            kind,
        };
        let turn = self.guard_content(change.dir, change.expected).await;
        let _turn = turn.map_err(|error| changed_error(key, error))?;
        let marker = self.client.mark_deleted(change).await;
        let marker = marker.map_err(|error| changed_error(key, error))?.inode;
        self.discard_older_nulls(key).await?;
        Ok(Some(match kind {
            MarkerKind::Numbered => VersionId::Marker(marker),
            MarkerKind::Null => VersionId::Null,
        }))
    }

    /// Deletes one version or delete marker. If it was the newest one, the one before takes its
    /// place. `eggscli undelete` can restore a version for another day.
    ///
    /// # Errors
    /// `Changed` if versioning is off and the key has another object by now. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub fn delete_version<'a>(
        &'a self,
        key: &'a ObjectKey,
        version: &'a KeyVersion,
    ) -> BoxFuture<'a, Result<(), ObjectError>> {
        Box::pin(async move {
            let inode = match (version, self.versioning) {
                (KeyVersion::Object(object), versioning)
                    if versioning == Versioning::Off
                        || key.is_directory()
                        || object.link.is_some() =>
                {
                    return ignore_not_found(self.unlink_object(key, expect_content(object)).await);
                }
                (KeyVersion::Object(object), _) => object.inode,
                (KeyVersion::Marker { id, inode, .. }, _) => match id {
                    VersionId::Absence(_) => return self.restore_deleted(key, *inode).await,
                    VersionId::Null | VersionId::Content(_) | VersionId::Marker(_) => *inode,
                },
            };
            let Some(dir) = self.find_own_directory(key).await? else {
                return Ok(());
            };
            // A key that a mount has deleted has no marker that would stop the shard from
            // restoring.
            let since = match self.is_absence_above(key, inode).await? {
                true => Time(u64::MAX),
                false => self.versioning.since(),
            };
            let change = DiscardVersion {
                dir,
                name: key.name().clone(),
                inode,
                since,
            };
            match self.client.discard_version(change).await {
                // Another client has deleted it.
                Err(ClientError::Refused(Refusal::NoVersion | Refusal::NotFound)) => Ok(()),
                discarded => discarded.map_err(key_error(key)),
            }
        })
    }

    /// Returns true if this file is the newest version of a key, and was deleted outside of S3.
    async fn is_absence_above(&self, key: &ObjectKey, file: InodeId) -> Result<bool, ObjectError> {
        if self.current_object(key).await?.is_some() {
            return Ok(false);
        }
        let entries = self.history(key).await?.entries;
        Ok(matches!(entries.first(), Some(HistoryEntry::Absence(old)) if old.inode == file))
    }

    /// While versioning is suspended, a new `null` version or marker replaces the one before.
    pub(crate) async fn discard_older_nulls(&self, key: &ObjectKey) -> Result<(), ObjectError> {
        if !matches!(self.versioning, Versioning::Suspended { .. }) {
            return Ok(());
        }
        let history = self.history(key).await?;
        let mut all = self.resolve_entries(&history.key, &history.entries).await?;
        all.retain(|version| version.id() == VersionId::Null);
        for older in all.iter().skip(1) {
            self.delete_version(key, older).await?;
        }
        Ok(())
    }

    /// The shard of a directory cannot see the content of a file that came from another shard. This
    /// compares it instead. All changes of the content wait until the caller drops the result.
    pub(crate) async fn guard_content(
        &self,
        dir: InodeId,
        expected: Option<ExpectedFile>,
    ) -> Result<Option<CommitTurn>, ClientError> {
        let Some(file) =
            expected.filter(|it| it.content.is_some() && it.inode.shard() != dir.shard())
        else {
            return Ok(None);
        };
        let turn = self.client.hold_content(file.inode).await?;
        if Some(self.client.stat(file.inode).await?.content()) != file.content {
            return Err(Refusal::Changed.into());
        }
        Ok(Some(turn))
    }

    /// The file, directory or symlink that a deletion of a key is about. A key that ends with `/`
    /// is about a directory, or a symlink to one.
    async fn find_own_entry(&self, key: &ObjectKey) -> Result<Option<InodeId>, ObjectError> {
        let Some(dir) = self.find_own_directory(key).await? else {
            return Ok(None);
        };
        let find = async {
            let found = self.client.lookup(dir, key.name()).await.if_found()?;
            let Some(own) = found.and_then(|it| it.attributes) else {
                return Ok(None);
            };
            let is_meant = match key.is_directory() {
                true => self.follow_to_directory(&key.names()).await?.is_some(),
                false => SpecialKind::of_mode(own.mode).is_none(),
            };
            Ok(is_meant.then_some(own.inode))
        };
        find.await.map_err(key_error(key))
    }

    /// Takes the name from the file or the symlink of an object, or unmarks its directory.
    async fn unlink_object(
        &self,
        key: &ObjectKey,
        expected: ExpectedFile,
    ) -> Result<(), ObjectError> {
        let dir = self.find_own_directory(key).await?;
        let dir = dir.ok_or_else(|| key.not_found())?;
        if expected.inode.is_directory() {
            return self.unmark_directory(key).await;
        }
        let change = UnlinkFile {
            dir,
            name: key.name().clone(),
            expected: Some(expected),
        };
        let turn = self.guard_content(dir, change.expected).await;
        let _turn = turn.map_err(|error| changed_error(key, error))?;
        match self
            .client
            .shard_change(dir.shard(), change)
            .await
            .map(drop)
        {
            Err(error) if is_missing_path(&error) => return Err(key.not_found()),
            removed => removed.map_err(|error| changed_error(key, error))?,
        }
        self.prune_directories(key.directories()).await;
        Ok(())
    }

    /// Makes the directory of a key an implicit one, which exists only for what is in it.
    async fn unmark_directory(&self, key: &ObjectKey) -> Result<(), ObjectError> {
        let (way, implicit) = (key.names(), Some(NewTime::At(IMPLICIT)));
        let unmark = async {
            let dir = self.find_directory(&way).await?.ok_or(Refusal::NotFound)?;
            let change = AttributeChange {
                atime: implicit,
                ..AttributeChange::default()
            };
            self.client.set_attributes(dir, change).await?;
            self.set_xattr(dir, RECORD, None).await?;
            self.clear_properties(dir).await
        };
        match unmark.await {
            Err(error) if error.is_not_found() => return Ok(()),
            unmarked => unmarked.map_err(key_error(key))?,
        }
        self.prune_directories(&way).await;
        Ok(())
    }

    /// Gives the key back to a file that a program outside of S3 has deleted, unless the key has
    /// changed since.
    async fn restore_deleted(&self, key: &ObjectKey, file: InodeId) -> Result<(), ObjectError> {
        let history = self.history(key).await?;
        let dir = self.find_own_directory(key).await?;
        let (Some(dir), [HistoryEntry::Absence(old), ..]) = (dir, history.entries.as_slice())
        else {
            return Ok(());
        };
        if old.inode != file {
            return Ok(());
        }
        let restored = self.client.undelete(dir, old, key.name(), Replace::Never);
        match restored.await {
            Err(ClientError::Refused(Refusal::Exists | Refusal::NoVersion)) => Ok(()),
            restored => restored.map_err(key_error(key)),
        }
    }
}

/// The file of an object with its content, or the symlink that has its key.
pub(crate) fn expect_content(object: &FoundObject) -> ExpectedFile {
    if let Some(link) = object.link {
        return link.into();
    }
    ExpectedFile {
        inode: object.inode,
        content: Some(ContentStamp {
            version: object.version.id,
            size: object.version.size,
        }),
    }
}

/// Deleting what is not there is no error.
fn ignore_not_found(removed: Result<(), ObjectError>) -> Result<(), ObjectError> {
    match removed {
        Err(ObjectError::NotFound { .. }) => Ok(()),
        removed => removed,
    }
}

fn changed_error(key: &ObjectKey, error: ClientError) -> ObjectError {
    match error {
        ClientError::Refused(Refusal::Changed) => ObjectError::Changed {
            key: key.to_string(),
        },
        other => key_error(key)(other),
    }
}
