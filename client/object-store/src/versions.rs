//! Old versions of objects: the snapshots of their names.

use eggs_client::ClientError;
use eggs_proto::shard::{Replace, Snapshot};
use eggs_proto::{FileTime, InodeId, InodeKind, Refusal};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::object_error::failed;
use crate::{FoundObject, ObjectError, ObjectKey, ObjectTree, ObjectVersion};

/// Versions whose sizes are fetched at the same time.
const IN_FLIGHT: usize = 16;

/// All versions of a key that are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectHistory {
    /// When the newest version lost the key; `None` if it has it still.
    pub deleted: Option<FileTime>,
    /// The newest one first.
    pub versions: Vec<FoundObject>,
}

/// Returns true if the snapshot is a file that can be read and restored.
pub(crate) fn is_kept_object(old: &Snapshot) -> bool {
    old.owned && !old.collecting && old.inode.kind() == InodeKind::File
}

impl ObjectTree {
    /// The object that has a key, or had it and is still kept. `NotFound` for a version of another
    /// key. If its file has grown since, the object is the beginning of the file.
    pub async fn find_version(
        &self,
        key: &ObjectKey,
        version: ObjectVersion,
    ) -> Result<FoundObject, ObjectError> {
        if let Some(current) = self.current(key).await?
            && let Some(found) = self.as_version(current, version).await?
        {
            return Ok(found);
        }
        let (_, old) = self.old_versions(key).await?;
        // A version keeps its id when it moves to another inode, so the inode is only a hint.
        let (likely, others): (Vec<_>, Vec<_>) =
            old.into_iter().partition(|old| old.inode == version.id);
        let all = stream::iter(likely.into_iter().rev().chain(others));
        let mut all = all.map(|old| self.old_object(key, old)).buffered(IN_FLIGHT);
        while let Some(old) = all.try_next().await? {
            if let Some(old) = old
                && let Some(found) = self.as_version(old, version).await?
            {
                return Ok(found);
            }
        }
        Err(missing(key))
    }

    /// The versions of a key. Of more than 65,536 old ones, the oldest are returned.
    pub async fn history(&self, key: &ObjectKey) -> Result<ObjectHistory, ObjectError> {
        let current = self.current(key).await?;
        let (_, mut old) = self.old_versions(key).await?;
        if let Some(current) = &current {
            old.retain(|old| old.inode != current.inode);
        }
        let deleted = old
            .last()
            .filter(|_| current.is_none())
            .map(|last| last.removed.into());
        let old = stream::iter(old.into_iter().rev()).map(|old| self.old_object(key, old));
        let old: Vec<_> = old.buffered(IN_FLIGHT).try_collect().await?;
        let versions = std::iter::once(current).chain(old).flatten().collect();
        Ok(ObjectHistory { deleted, versions })
    }

    /// Undoes the deletion of a version. Fails with `NotFound` if a later version was deleted
    /// since, and with `Exists` if the key is taken.
    pub async fn restore(
        &self,
        key: &ObjectKey,
        version: ObjectVersion,
    ) -> Result<(), ObjectError> {
        let (dir, mut all) = self.old_versions(key).await?;
        let old = all.pop().ok_or_else(|| missing(key))?;
        let found = self.old_object(key, old.clone()).await?;
        if found.is_none_or(|found| found.version != version) {
            return Err(missing(key));
        }
        match self
            .client
            .undelete(dir, &old, key.name(), Replace::Never)
            .await
        {
            Err(ClientError::Refused(Refusal::Exists)) => Err(ObjectError::Exists {
                key: key.to_string(),
            }),
            Err(ClientError::Refused(Refusal::NoSnapshot)) => Err(missing(key)),
            restored => restored.map_err(failed(key)),
        }
    }

    /// The object as it was when it had this version; `None` if it never had, or that is gone.
    async fn as_version(
        &self,
        found: FoundObject,
        version: ObjectVersion,
    ) -> Result<Option<FoundObject>, ObjectError> {
        let size = found.version.size;
        let is_same = found.version.id == version.id;
        // The first content of a file has the id of the file. When it is replaced it gets another
        // one, which only the shard knows.
        let is_first = found.inode == version.id;
        let wanted = FoundObject { version, ..found };
        let size = match (is_same, is_first) {
            (true, _) => size,
            (false, false) => return Ok(None),
            (false, true) => match self.read(&wanted).await {
                Err(ObjectError::NotFound { .. }) => return Ok(None),
                reader => reader?.size(),
            },
        };
        Ok((size >= version.size).then_some(wanted))
    }

    async fn current(&self, key: &ObjectKey) -> Result<Option<FoundObject>, ObjectError> {
        match self.find(key).await {
            Err(ObjectError::NotFound { .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// The directory of a key, and its old versions, the oldest first.
    async fn old_versions(&self, key: &ObjectKey) -> Result<(InodeId, Vec<Snapshot>), ObjectError> {
        let dir = self.directory(key.directories()).await;
        let dir = dir.map_err(failed(key))?.ok_or_else(|| missing(key))?;
        let mut old = self
            .client
            .history(dir, key.name())
            .await
            .map_err(failed(key))?;
        old.retain(is_kept_object);
        Ok((dir, old))
    }

    /// `None` if it was collected meanwhile.
    async fn old_object(
        &self,
        key: &ObjectKey,
        old: Snapshot,
    ) -> Result<Option<FoundObject>, ObjectError> {
        let attributes = match self.client.stat(old.inode).await {
            Err(error) if error.is_not_found() => return Ok(None),
            found => found.map_err(failed(key))?,
        };
        Ok(Some(FoundObject {
            key: key.to_string(),
            inode: old.inode,
            version: attributes.content().into(),
            modified: old.key.created.into(),
        }))
    }
}

fn missing(key: &ObjectKey) -> ObjectError {
    ObjectError::NotFound {
        key: key.to_string(),
    }
}
