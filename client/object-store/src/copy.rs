//! Copying and renaming.

use eggs_client::{ClientError, RenameEntry};
use eggs_proto::Refusal;
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use object_store::Attributes;

use crate::object_error::{failed, leads_nowhere};
use crate::object_writer::is_taken;
use crate::{FoundObject, ObjectError, ObjectKey, ObjectTree, PutCondition};

/// The attributes of a copy.
#[derive(Clone, Debug)]
pub enum CopyProperties {
    /// Those of the original.
    Kept,
    /// These.
    Replaced(Attributes),
}

impl ObjectTree {
    /// Writes the content of an object, of this tree or another one of the cluster, once more under
    /// a key of this tree. Within a directory, and wherever both directories are on one shard,
    /// large extents that follow the policies of the target are shared instead of copied.
    pub async fn copy(
        &self,
        from: &FoundObject,
        to: &ObjectKey,
        condition: PutCondition,
        properties: CopyProperties,
    ) -> Result<FoundObject, ObjectError> {
        let attributes = match properties {
            CopyProperties::Kept => self.properties(from).await?,
            CopyProperties::Replaced(attributes) => attributes,
        };
        let reader = self.read(from).await?;
        let mut writer = self.begin(to, &attributes).await?;
        let whole = 0..from.version.size;
        let copied = writer.writer.append_from(&reader, whole).await;
        copied.map_err(failed(&from.key))?;
        writer.finish(condition).await
    }

    /// Gives an object another key, in one step: readers see it under exactly one of them.
    /// `Replace::Never` refuses a key that is taken.
    pub async fn rename(
        &self,
        from: &ObjectKey,
        to: &ObjectKey,
        replace: Replace,
    ) -> Result<(), ObjectError> {
        // Directories have names as well, but are no objects.
        self.find(from).await?;
        let missing = || ObjectError::NotFound {
            key: from.to_string(),
        };
        let dir = self.directory(from.directories()).await;
        let source = EntryName {
            dir: dir.map_err(failed(from))?.ok_or_else(missing)?,
            name: from.name().clone(),
        };
        let target = EntryName {
            dir: self.directory_for(to).await?,
            name: to.name().clone(),
        };
        if source == target && replace != Replace::Never {
            return Ok(());
        }
        let dir = target.dir;
        let entry = RenameEntry { source, target };
        let mut renamed = self.client.rename(entry.clone(), replace).await;
        if is_taken(&renamed) && self.make_room(dir, to).await? {
            renamed = self.client.rename(entry, replace).await;
        }
        let key = to.to_string();
        match renamed {
            Err(ClientError::Refused(Refusal::Exists)) => Err(ObjectError::Exists { key }),
            Err(ClientError::Refused(Refusal::IsDirectory)) => Err(ObjectError::InTheWay { key }),
            Err(error) if leads_nowhere(&error) => Err(missing()),
            renamed => renamed.map_err(failed(from)),
        }
    }
}
