//! The trait of object stores.

mod errors;
mod get;
mod in_order;
mod listing;
mod parts;
#[cfg(feature = "object_store_0_13")]
mod version_0_13;

use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use derive_more::Display;
use eggs_client::{FileTime, Replace};
use futures::stream::{BoxStream, StreamExt as _};
use object_store::path::Path;
use object_store::{
    Attributes, CopyMode, CopyOptions, Extensions, GetOptions, GetResult, ListResult,
    MultipartUpload, ObjectMeta, ObjectStore, PutMode, PutMultipartOptions, PutOptions, PutPayload,
    PutResult, RenameOptions, RenameTargetMode, Result, TagSet, UpdateVersion,
};

use crate::{
    FoundObject, ObjectError, ObjectKey, ObjectProperties, ObjectTree, ObjectVersion, PutCondition,
};

/// Objects deleted at the same time.
const DELETED_AT_ONCE: usize = 16;

/// A directory of EggsFS as an [`ObjectStore`]. A clone is cheap and shares the client.
///
/// Listings come in the order of keys. The attribute `StorageClass` is refused.
#[derive(Clone, Debug, Display)]
#[display("{tree}")]
pub struct EggsStore {
    tree: ObjectTree,
}

impl EggsStore {
    pub const fn new(tree: ObjectTree) -> Self {
        Self { tree }
    }

    /// The same objects in terms of EggsFS.
    pub const fn tree(&self) -> &ObjectTree {
        &self.tree
    }
}

#[async_trait]
impl ObjectStore for EggsStore {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let condition = match options.mode {
            PutMode::Overwrite => PutCondition::Always,
            PutMode::Create => PutCondition::Absent,
            PutMode::Update(expected) => PutCondition::Is(expected_version(location, &expected)?),
        };
        let key = key_of(location)?;
        let mut writer = self
            .tree
            .begin_object(&key, &properties_of(options.attributes, &options.tags))
            .await?;
        for bytes in &payload {
            writer.write(bytes).await?;
        }
        Ok(put_result(&writer.finish(condition).await?))
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let key = key_of(location)?;
        let writer = self
            .tree
            .begin_object(&key, &properties_of(options.attributes, &options.tags))
            .await?;
        Ok(Box::new(in_order::UploadInOrder::new(writer)))
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.get_object(location, options).await
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.get_object_ranges(location, ranges).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let tree = self.tree.clone();
        let removals = locations.map(move |location| {
            let tree = tree.clone();
            async move {
                let location = location?;
                let key = key_of(&location)?;
                tree.remove(&key).await?;
                Ok(location)
            }
        });
        removals.buffered(DELETED_AT_ONCE).boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.list_objects(prefix, "")
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.list_objects(prefix, offset.as_ref())
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.list_directory(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        let condition = match options.mode {
            CopyMode::Overwrite => PutCondition::Always,
            CopyMode::Create => PutCondition::Absent,
        };
        let (from, to) = (key_of(from)?, key_of(to)?);
        let original = self.tree.find_object(&from).await?;
        self.tree.copy(original, &to, condition).await?;
        Ok(())
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: RenameOptions) -> Result<()> {
        let replace = match options.target_mode {
            RenameTargetMode::Overwrite => Replace::Files,
            RenameTargetMode::Create => Replace::Never,
        };
        let (from, to) = (key_of(from)?, key_of(to)?);
        Ok(self.tree.rename(&from, &to, replace).await?)
    }
}

fn properties_of(attributes: Attributes, tags: &TagSet) -> ObjectProperties {
    let tags = form_urlencoded::parse(tags.encoded().as_bytes());
    ObjectProperties {
        tags: tags.into_owned().collect(),
        ..attributes.into()
    }
}

fn key_of(location: &Path) -> Result<ObjectKey> {
    Ok(ObjectKey::new(location.as_ref())?)
}

/// The version that a caller has seen. What was never one of ours is not the current one either.
fn expected_version(
    location: &Path,
    expected: &UpdateVersion,
) -> Result<ObjectVersion, ObjectError> {
    let told = expected.e_tag.as_ref().or(expected.version.as_ref());
    let parsed = told.and_then(|text| text.parse().ok());
    parsed.ok_or_else(|| ObjectError::Changed {
        key: location.to_string(),
    })
}

fn put_result(object: &FoundObject) -> PutResult {
    PutResult {
        e_tag: Some(object.version.e_tag()),
        version: Some(object.version.to_string()),
        extensions: Extensions::default(),
    }
}

/// `None` if the key is no path as the trait has them, because it holds control characters or
/// stands for a directory.
fn meta_of(object: &FoundObject) -> Option<ObjectMeta> {
    if object.inode.is_directory() {
        return None;
    }
    let FileTime(modified) = object.modified;
    Some(ObjectMeta {
        location: Path::parse(&object.key).ok()?,
        last_modified: chrono::DateTime::from_timestamp_nanos(modified),
        size: object.version.size,
        e_tag: Some(object.version.e_tag()),
        version: Some(object.version.to_string()),
    })
}
