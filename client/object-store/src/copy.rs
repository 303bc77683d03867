//! Copying and renaming.

use eggs_client::{ClientError, EntryName, Refusal, RenameEntry, Replace};

use crate::directories::RACES_MAX;
use crate::empty_directories::RemovalCause;
use crate::object_error::{is_missing_path, key_error};
use crate::{BadKey, FoundObject, ObjectError, ObjectKey, ObjectTree, PutCondition};

impl ObjectTree {
    /// Copies an object of this cluster to a key of this tree, with its properties and digests.
    ///
    /// # Errors
    /// As [`crate::ObjectWriter::finish`], with the same rules for a retry, and `NotFound` if the
    /// source was collected.
    pub async fn copy(
        &self,
        mut from: FoundObject,
        to: &ObjectKey,
        condition: PutCondition,
    ) -> Result<FoundObject, ObjectError> {
        let properties = self.describe_object(&mut from).await?;
        let mut writer = self.begin_object(to, &properties).await?;
        writer.copy_whole(self, &from).await?;
        if let Some(record) = &from.record {
            writer.set_digest(record.digest.clone(), &self.parts_of(&from).await?);
        }
        writer.finish(condition).await
    }

    /// Renames an object atomically: readers see it under exactly one of the keys.
    ///
    /// A symlink would lead elsewhere under another key. So its target is copied instead, and the
    /// link is deleted afterwards.
    ///
    /// # Errors
    /// `NotFound` without a source, `Exists` if the target is taken under `Replace::Never`,
    /// `BadKey` if a key ends with `/`. Also the [common errors](crate#errors). A retry is safe,
    /// but fails with `NotFound` if the first attempt succeeded.
    pub async fn rename(
        &self,
        from: &ObjectKey,
        to: &ObjectKey,
        replace: Replace,
    ) -> Result<(), ObjectError> {
        if let Some(key) = [from, to].into_iter().find(|key| key.is_directory()) {
            return Err(key.bad_key(BadKey::Directory));
        }
        for _ in 0..RACES_MAX {
            // Directories have names as well, but are no objects.
            let object = self.find_object(from).await?;
            let dir = self.find_own_directory(from).await?;
            let source = EntryName::new(dir.ok_or_else(|| from.not_found())?, from.name().clone());
            if object.link.is_some() && from != to {
                let condition = match replace {
                    Replace::Never => PutCondition::Absent,
                    Replace::Files | Replace::Exchange => PutCondition::Always,
                };
                Box::pin(self.copy(object, to, condition)).await?;
                return self.remove(from).await;
            }
            let dir = self.ensure_directory(to).await?;
            let name = to.name().clone();
            let target = EntryName { dir, name };
            if source == target && replace != Replace::Never {
                return Ok(());
            }
            let entry = RenameEntry { source, target };
            match self.client.rename(entry, replace).await {
                Ok(()) => {
                    self.prune_directories(from.directories()).await;
                    return Ok(());
                }
                Err(ClientError::Refused(Refusal::Exists | Refusal::IsDirectory)) => {
                    if !self.make_room(dir, to, RemovalCause::InTheWay).await? {
                        let key = to.to_string();
                        return Err(ObjectError::Exists { key });
                    }
                }
                // The source is gone, or the directory of the target.
                Err(error) if is_missing_path(&error) => {}
                Err(error) => return Err(key_error(from)(error)),
            }
        }
        Err(self.contention_error(to).await)
    }
}
