//! Beginning and ending uploads.

use std::collections::BTreeMap;

use eggs_client::ClientError;
use eggs_proto::shard::{ListEntry, Replace};
use eggs_proto::{AttributeChange, InodeId, InodeKind, LIST_ENTRIES_MAX, Name, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use object_store::Attributes;

use super::{OpenUpload, UploadId, UploadIntent, UploadedPart, parse_name};
use crate::object_error::failed;
use crate::properties::{attributes_of, xattrs_of};
use crate::{FoundObject, ObjectError, ObjectKey, ObjectTree, PutCondition};

/// Parts looked up or removed at the same time.
const IN_FLIGHT: usize = 32;
/// Largest description of an upload, in bytes.
const INTENT_BYTES_MAX: usize = 1 << 20;

impl ObjectTree {
    /// Begins an upload of an object that is going to have these attributes.
    pub async fn begin_upload(
        &self,
        key: &ObjectKey,
        attributes: &Attributes,
    ) -> Result<UploadId, ObjectError> {
        let xattrs = xattrs_of(key, attributes)?.into_iter();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let intent = UploadIntent {
            tree: self.root.get(),
            key: key.to_string(),
            xattrs: xattrs
                .map(|xattr| (text(xattr.name.as_bytes()), text(&xattr.value)))
                .collect(),
        };
        let shard = self.directory_for(key).await?.shard();
        let spool = self.spool(shard).await.map_err(failed(key))?;
        let id = UploadId::new(shard);
        let name = id.name()?;
        let described = serde_json::to_vec(&intent).unwrap_or_default(); // text and numbers only
        let mut writer = self
            .client
            .create(spool, self.owner.of_file(), key.as_str());
        writer.write(&described).await.map_err(failed(key))?;
        let linked = writer.link(&name, Replace::Never, AttributeChange::default());
        let linked = linked.await;
        // A person removed the directory. The next attempt makes another one.
        if linked.as_ref().is_err_and(ClientError::is_not_found) {
            self.spools.forget(shard);
        }
        linked.map_err(failed(key))?;
        Ok(id)
    }

    /// Puts parts together, in the order given, and makes the object visible if the condition
    /// holds. Then the upload is gone; after an error it is still there. `NoPart` if a part is not
    /// the one that was uploaded.
    pub async fn complete_upload(
        &self,
        key: &ObjectKey,
        id: UploadId,
        parts: &[UploadedPart],
        condition: PutCondition,
    ) -> Result<FoundObject, ObjectError> {
        let (spool, attributes) = self.upload(key, id).await?;
        let checks = parts.iter().copied();
        let checks = checks.map(|part| self.check_part(key, (spool, id), part));
        let checks = stream::iter(checks).buffered(IN_FLIGHT);
        let files: Vec<InodeId> = checks.try_collect().await?;
        let mut writer = self.begin(key, &attributes).await?;
        for (file, UploadedPart { version, .. }) in files.into_iter().zip(parts) {
            let reader = self.client.open_version(file, version.id).await;
            let reader = reader.map_err(failed(key))?;
            let appended = writer.writer.append_from(&reader, 0..version.size);
            appended.await.map_err(failed(key))?;
        }
        let object = writer.finish(condition).await?;
        if let Err(error) = self.remove_upload((spool, id)).await {
            tracing::debug!(%key, upload = %id, %error, "parts are left until uploads expire");
        }
        Ok(object)
    }

    /// Gives an upload up. Parts that are being written at the same time may stay until uploads
    /// expire.
    pub async fn abort_upload(&self, key: &ObjectKey, id: UploadId) -> Result<(), ObjectError> {
        let (spool, _) = self.upload(key, id).await?;
        let removed = self.remove_upload((spool, id)).await;
        removed.map_err(failed(key))
    }

    /// The parts that were uploaded, in order, and when.
    pub async fn parts(
        &self,
        key: &ObjectKey,
        id: UploadId,
    ) -> Result<Vec<(UploadedPart, Time)>, ObjectError> {
        let (spool, _) = self.upload(key, id).await?;
        let mut parts = BTreeMap::new();
        let files = self.spooled(spool).await.map_err(failed(key))?;
        for entry in files {
            let (Some((of, Some(number))), Some(attributes)) =
                (parse_name(&entry.name), entry.dentry.attributes)
            else {
                continue;
            };
            if of == id {
                let version = attributes.content().into();
                let part = UploadedPart { number, version };
                parts.insert(number, (part, entry.dentry.created));
            }
        }
        Ok(parts.into_values().collect())
    }

    /// The open uploads of this tree, by key and id. It reads the uploads of all buckets.
    pub async fn open_uploads(&self) -> Result<Vec<OpenUpload>, ObjectError> {
        let spools = self.all_spools().await.map_err(failed(self))?;
        let each = stream::iter(spools).map(|spool| self.uploads_in(spool));
        let mut uploads = each
            .buffer_unordered(IN_FLIGHT)
            .try_concat()
            .await
            .map_err(failed(self))?;
        uploads.sort();
        Ok(uploads)
    }

    /// Removes what was uploaded before a time and did not become an object. Returns the number of
    /// files.
    pub async fn expire_uploads(&self, before: Time) -> Result<usize, ObjectError> {
        let mut removed = 0;
        let spools = self.all_spools().await.map_err(failed(self))?;
        for spool in spools {
            let files = self.spooled(spool).await.map_err(failed(self))?;
            let old = files
                .into_iter()
                .filter(|entry| entry.dentry.created < before);
            let old: Vec<Name> = old.map(|entry| entry.name).collect();
            removed += old.len();
            self.unlink_all(spool, old).await.map_err(failed(self))?;
        }
        Ok(removed)
    }

    /// Where the parts of an upload are, and the attributes that the object is going to have.
    pub(super) async fn upload(
        &self,
        key: &ObjectKey,
        id: UploadId,
    ) -> Result<(InodeId, Attributes), ObjectError> {
        let missing = || id.missing(key);
        let spool = self.known_spool(id.shard).await;
        let spool = spool.map_err(failed(key))?.ok_or_else(missing)?;
        let found = match self.client.lookup(spool, &id.name()?).await {
            Err(error) if error.is_not_found() => return Err(missing()),
            found => found.map_err(failed(key))?,
        };
        let intent = self.intent(found.inode).await;
        let intent = intent.map_err(failed(key))?.ok_or_else(missing)?;
        // The id is no permission for another key.
        if intent.tree != self.root.get() || intent.key != key.as_str() {
            return Err(missing());
        }
        Ok((spool, attributes_of(intent.xattrs)))
    }

    /// `None` if the file is gone or describes no upload.
    async fn intent(&self, file: InodeId) -> Result<Option<UploadIntent>, ClientError> {
        let reader = match self.client.open(file).await {
            Err(error) if error.is_not_found() => return Ok(None),
            opened => opened?,
        };
        Ok(serde_json::from_slice(&reader.read_at(0, INTENT_BYTES_MAX).await?).ok())
    }

    async fn uploads_in(&self, spool: InodeId) -> Result<Vec<OpenUpload>, ClientError> {
        let mut uploads = Vec::new();
        for entry in self.spooled(spool).await? {
            let Some((id, None)) = parse_name(&entry.name) else {
                continue;
            };
            let intent = self.intent(entry.dentry.inode).await?;
            let mine = intent.filter(|intent| intent.tree == self.root.get());
            uploads.extend(mine.map(|intent| OpenUpload {
                key: intent.key,
                id,
                began: entry.dentry.created,
            }));
        }
        Ok(uploads)
    }

    /// Returns the file of a part, if it has the content that was uploaded.
    async fn check_part(
        &self,
        key: &ObjectKey,
        (spool, id): (InodeId, UploadId),
        part: UploadedPart,
    ) -> Result<InodeId, ObjectError> {
        let UploadedPart { number, version } = part;
        let other = || ObjectError::NoPart {
            key: key.to_string(),
            number,
        };
        let found = match self.client.lookup(spool, &id.part_name(number)?).await {
            Err(error) if error.is_not_found() => return Err(other()),
            found => found.map_err(failed(key))?,
        };
        let same = found
            .attributes
            .is_some_and(|now| version == now.content().into());
        same.then_some(found.inode).ok_or_else(other)
    }

    async fn remove_upload(&self, (spool, id): (InodeId, UploadId)) -> Result<(), ClientError> {
        let files = self.spooled(spool).await?.into_iter();
        let names = files.map(|entry| entry.name);
        let mine = names.filter(|name| parse_name(name).is_some_and(|(of, _)| of == id));
        let mine = mine.collect();
        self.unlink_all(spool, mine).await
    }

    async fn unlink_all(&self, dir: InodeId, names: Vec<Name>) -> Result<(), ClientError> {
        let each = names.into_iter().map(|name| async move {
            match self.client.unlink(dir, &name, None).await {
                Err(error) if error.is_not_found() => Ok(()),
                removed => removed,
            }
        });
        let each = stream::iter(each).buffer_unordered(IN_FLIGHT);
        each.try_collect::<()>().await
    }

    /// The files of a spool: those of uploads under way on its shard.
    async fn spooled(&self, spool: InodeId) -> Result<Vec<ListEntry>, ClientError> {
        let (mut files, mut after) = (Vec::new(), None);
        loop {
            let page = self.client.list(spool, after, LIST_ENTRIES_MAX).await?;
            after = page.cursor();
            let entries = page.entries.into_iter();
            files.extend(entries.filter(|entry| entry.dentry.inode.kind() == InodeKind::File));
            if !page.more || after.is_none() {
                return Ok(files);
            }
        }
    }
}
