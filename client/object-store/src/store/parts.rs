//! Uploading the parts of an object by several processes.

use async_trait::async_trait;
use object_store::multipart::{MultipartStore, PartId};
use object_store::path::Path;
use object_store::{MultipartId, PutMultipartOptions, PutPayload, PutResult, Result};

use super::{EggsStore, key_of, put_result};
use crate::{ObjectError, OpenUpload, PutCondition};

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
        Ok(upload?.to_string())
    }

    async fn put_part(
        &self,
        path: &Path,
        id: &MultipartId,
        index: usize,
        payload: PutPayload,
    ) -> Result<PartId> {
        let upload = self.find_upload(path, id).await?;
        let mut part = upload.begin_part(number_of(index)).await?;
        for bytes in &payload {
            part.content.write(bytes).await?;
        }
        let part = part.finish().await?;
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
        let upload = self.find_upload(path, id).await?;
        let mut stored = upload.list_parts().await?;
        let parts = parts.iter().enumerate().map(|(index, named)| {
            let number = number_of(index);
            let part = stored.remove(&number);
            let part = part.filter(|part| part.version.to_string() == named.content_id);
            part.ok_or_else(|| ObjectError::NoPart {
                key: path.to_string(),
                number,
            })
        });
        let parts = parts.collect::<Result<Vec<_>, _>>()?;
        let mut writer = upload.assemble_parts(&parts).await?;
        let object = writer.finish(PutCondition::Always).await?;
        upload.clean_up().await;
        Ok(put_result(&object))
    }

    async fn abort_multipart(&self, path: &Path, id: &MultipartId) -> Result<()> {
        let upload = self.find_upload(path, id).await?;
        Ok(upload.abort().await?)
    }
}

impl EggsStore {
    async fn find_upload(&self, path: &Path, id: &str) -> Result<OpenUpload> {
        let key = key_of(path)?;
        let id = id.parse().map_err(|_| ObjectError::NoUpload {
            key: key.to_string(),
            upload: id.to_owned(),
        })?;
        Ok(self.tree.find_upload(&key, id).await?)
    }
}

/// Parts are counted from 0 here and from 1 there.
fn number_of(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX).saturating_add(1)
}
