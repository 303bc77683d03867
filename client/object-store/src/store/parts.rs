//! Uploading the parts of an object by several processes.

use async_trait::async_trait;
use object_store::multipart::{MultipartStore, PartId};
use object_store::path::Path;
use object_store::{MultipartId, PutMultipartOptions, PutPayload, PutResult, Result};

use super::errors::store_error;
use super::{EggsStore, key_of, put_result};
use crate::{ObjectError, ObjectKey, PutCondition, UploadId};

#[async_trait]
impl MultipartStore for EggsStore {
    async fn create_multipart(&self, path: &Path) -> Result<MultipartId> {
        let options = PutMultipartOptions::default();
        self.create_multipart_opts(path, options).await
    }

    async fn create_multipart_opts(
        &self,
        path: &Path,
        options: PutMultipartOptions,
    ) -> Result<MultipartId> {
        let key = key_of(path)?;
        let properties = options.attributes.into();
        let upload = self.tree.begin_upload(&key, &properties, None).await;
        upload.map(|id| id.to_string()).map_err(store_error)
    }

    async fn put_part(
        &self,
        path: &Path,
        id: &MultipartId,
        index: usize,
        payload: PutPayload,
    ) -> Result<PartId> {
        let key = key_of(path)?;
        let id = id_of(&key, id)?;
        let upload = self.tree.upload(&key, id).await.map_err(store_error)?;
        let part = upload.begin_part(number_of(index)).await;
        let mut part = part.map_err(store_error)?;
        for bytes in &payload {
            part.content.write(bytes).await.map_err(store_error)?;
        }
        let part = part.finish().await.map_err(store_error)?;
        Ok(PartId {
            content_id: part.version.to_string(),
        })
    }

    async fn complete_multipart(
        &self,
        path: &Path,
        id: &MultipartId,
        parts: Vec<PartId>,
    ) -> Result<PutResult> {
        let key = key_of(path)?;
        let id = id_of(&key, id)?;
        let complete = async {
            let upload = self.tree.upload(&key, id).await?;
            let mut stored = upload.parts().await?;
            let parts = parts.iter().enumerate().map(|(index, named)| {
                let number = number_of(index);
                let part = stored.remove(&number);
                let part = part.filter(|part| part.version.to_string() == named.content_id);
                part.ok_or_else(|| ObjectError::NoPart {
                    key: key.to_string(),
                    number,
                })
            });
            let parts = parts.collect::<Result<Vec<_>, _>>()?;
            let mut writer = upload.assemble(&parts).await?;
            let object = writer.finish(PutCondition::Always).await?;
            upload.clean_up().await;
            Ok(object)
        };
        let object = complete.await.map_err(store_error)?;
        Ok(put_result(&object))
    }

    async fn abort_multipart(&self, path: &Path, id: &MultipartId) -> Result<()> {
        let key = key_of(path)?;
        let id = id_of(&key, id)?;
        let upload = self.tree.upload(&key, id).await.map_err(store_error)?;
        upload.abort().await.map_err(store_error)
    }
}

fn id_of(key: &ObjectKey, text: &str) -> Result<UploadId> {
    text.parse().map_err(|_| {
        store_error(ObjectError::NoUpload {
            key: key.to_string(),
            upload: text.to_owned(),
        })
    })
}

/// Parts are counted from 0 here and from 1 there.
fn number_of(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX).saturating_add(1)
}
