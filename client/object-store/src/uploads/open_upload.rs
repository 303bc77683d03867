//! Beginning and ending an upload.

use std::collections::BTreeMap;

use eggs_client::{AttributeChange, ClientError, InodeId, Replace};
use futures::future::try_join_all;

use super::{IN_FLIGHT, UploadId, UploadTarget, parse_name};
use crate::object_error::key_error;
use crate::properties::to_json;
use crate::{
    BadKey, ChecksumMethod, FoundObject, KeyVersion, ObjectError, ObjectKey, ObjectProperties,
    ObjectTree, ObjectWriter,
};

/// The newest versions of a key that are searched for the object of an upload.
const SEARCHED_MAX: usize = 16;

/// An upload that was neither completed nor given up when it was found.
pub struct OpenUpload {
    pub(super) tree: ObjectTree,
    pub(super) key: ObjectKey,
    pub(super) id: UploadId,
    /// The directory of its parts.
    pub(super) spool: InodeId,
    intent: UploadTarget,
}

impl ObjectTree {
    /// Begins an upload of an object that is going to have these properties and this kind of
    /// checksum.
    ///
    /// # Errors
    /// `BadKey` if the key ends with `/`, `BadAttribute`. Also the [common errors](crate#errors). A
    /// retry is safe, but may leave an unused upload until [`ObjectTree::expire_uploads`].
    pub async fn begin_upload(
        &self,
        key: &ObjectKey,
        properties: &ObjectProperties,
        checksum: Option<ChecksumMethod>,
    ) -> Result<UploadId, ObjectError> {
        if key.is_directory() {
            return Err(key.bad_key(BadKey::Directory));
        }
        let intent = UploadTarget {
            tree: self.root.get(),
            key: key.to_string(),
            xattrs: properties.to_xattrs(key)?,
            checksum,
        };
        let shard = self.ensure_directory(key).await?.shard();
        let spool = self.ensure_spool(shard).await.map_err(key_error(key))?;
        let id = UploadId::new(shard);
        let name = id.intent_name()?;
        let mut writer = self
            .client
            .create(spool, self.owner.of_file(), key.as_str());
        writer
            .write(&to_json(&intent))
            .await
            .map_err(key_error(key))?;
        let published = writer.publish_as(&name, Replace::Never, AttributeChange::default());
        let published = published.await;
        // A person removed the directory. The next attempt makes another one.
        if published.as_ref().is_err_and(ClientError::is_not_found) {
            self.spools.forget_shard(shard);
        }
        published.map_err(key_error(key))?;
        Ok(id)
    }

    /// Finds an upload of a key.
    ///
    /// # Errors
    /// `NoUpload` if it has ended, or belongs to another key. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn find_upload(
        &self,
        key: &ObjectKey,
        id: UploadId,
    ) -> Result<OpenUpload, ObjectError> {
        let missing = || id.not_found(key);
        let spool = self.known_spool(id.shard).await;
        let spool = spool.map_err(key_error(key))?.ok_or_else(missing)?;
        let found = match self.client.lookup(spool, &id.intent_name()?).await {
            Err(error) if error.is_not_found() => return Err(missing()),
            found => found.map_err(key_error(key))?,
        };
        let intent = self.read_intent(found.inode).await;
        let intent = intent.map_err(key_error(key))?.ok_or_else(missing)?;
        // The id is no permission for another key.
        if intent.tree != self.root.get() || intent.key != key.as_str() {
            return Err(missing());
        }
        Ok(OpenUpload {
            tree: self.clone(),
            key: key.clone(),
            id,
            spool,
            intent,
        })
    }

    /// The object that an upload has become, if it has a record and is among the 16 newest versions
    /// of its key that are kept.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn completed_object(
        &self,
        key: &ObjectKey,
        id: UploadId,
    ) -> Result<Option<FoundObject>, ObjectError> {
        let mut entries = self.history(key).await?.entries;
        entries.truncate(SEARCHED_MAX);
        let versions = self.resolve_entries(key.as_str(), &entries).await?;
        Ok(versions.into_iter().find_map(|version| match version {
            KeyVersion::Object(object) => {
                (object.record.as_ref()?.upload == Some(id)).then_some(object)
            }
            KeyVersion::Marker { .. } => None,
        }))
    }
}

impl OpenUpload {
    /// The kind of checksum that the object is going to have.
    pub const fn checksum(&self) -> Option<ChecksumMethod> {
        self.intent.checksum
    }

    /// The parts that were uploaded, by their numbers, with their records.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn list_parts(&self) -> Result<BTreeMap<u32, FoundObject>, ObjectError> {
        let prefix = format!("{}.", self.id);
        let files = self.tree.list_spool(self.spool, &prefix).await;
        let files = files.map_err(key_error(&self.key))?.into_iter();
        let parts = files.filter_map(|entry| {
            let number = parse_name(&entry.name)?.1?;
            let (key, record) = (self.key.to_string(), entry.xattr.as_deref());
            Some((number, FoundObject::of_file(key, &entry.dentry?, record)?))
        });
        Ok(parts.collect())
    }

    /// Puts parts together, in the order given. The caller finishes the object, and then calls
    /// [`OpenUpload::clean_up`].
    ///
    /// # Errors
    /// `Contended` if a part is replaced or removed meanwhile, and the errors of
    /// [`ObjectWriter::write`]. Also the [common errors](crate#errors). A retry is safe.
    pub async fn assemble_parts(&self, parts: &[FoundObject]) -> Result<ObjectWriter, ObjectError> {
        let properties = ObjectProperties::from_xattrs(&self.intent.xattrs);
        let mut writer = self.tree.begin_object(&self.key, &properties).await?;
        writer.upload = Some(self.id);
        let append_all = async {
            for some in parts.chunks(IN_FLIGHT) {
                let readers = some.iter().map(|part| self.tree.open_reader(part));
                for (part, reader) in some.iter().zip(try_join_all(readers).await?) {
                    let whole = 0..part.version.size;
                    writer.append_opened(&part.key, &reader, whole).await?;
                }
            }
            Ok(())
        };
        match append_all.await {
            // A part has arrived once more, or the upload has ended.
            Err(ObjectError::NotFound { key }) => Err(ObjectError::Contended { key }),
            appended => appended.map(|()| writer),
        }
    }

    /// Removes the parts of a completed upload. After a failure they stay until uploads expire.
    pub async fn clean_up(&self) {
        if let Err(error) = self.remove_files().await {
            tracing::debug!(key = %self.key, upload = %self.id, %error, "parts are left");
        }
    }

    /// Gives the upload up. Parts that are being written at the same time may stay until uploads
    /// expire.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn abort(&self) -> Result<(), ObjectError> {
        self.remove_files().await.map_err(key_error(&self.key))?;
        self.tree.prune_directories(self.key.directories()).await;
        Ok(())
    }

    async fn remove_files(&self) -> Result<(), ClientError> {
        let files = self
            .tree
            .list_spool(self.spool, &self.id.to_string())
            .await?;
        self.tree.unlink_all(self.spool, files).await
    }
}
