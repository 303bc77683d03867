//! The trait of `object_store` 0.13. Each call converts its arguments and goes to the current
//! trait.

use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use object_store as new;
use object_store_0_13 as old;
use old::Result;
use old::path::Path;

use super::{DELETED_AT_ONCE, EggsStore};

/// Converts attributes in either direction.
macro_rules! attributes {
    ($attributes:expr, $from:ident => $to:ident) => {{
        let convert = |(name, value): (&$from::Attribute, &$from::AttributeValue)| {
            let name = match name {
                $from::Attribute::ContentDisposition => $to::Attribute::ContentDisposition,
                $from::Attribute::ContentEncoding => $to::Attribute::ContentEncoding,
                $from::Attribute::ContentLanguage => $to::Attribute::ContentLanguage,
                $from::Attribute::ContentType => $to::Attribute::ContentType,
                $from::Attribute::CacheControl => $to::Attribute::CacheControl,
                $from::Attribute::Metadata(name) => $to::Attribute::Metadata(name.clone()),
                _refused => $to::Attribute::StorageClass,
            };
            (name, value.to_string())
        };
        $attributes.iter().map(convert).collect()
    }};
}

#[async_trait]
impl old::ObjectStore for EggsStore {
    async fn put_opts(
        &self,
        location: &Path,
        payload: old::PutPayload,
        options: old::PutOptions,
    ) -> Result<old::PutResult> {
        let options = new::PutOptions {
            mode: match options.mode {
                old::PutMode::Overwrite => new::PutMode::Overwrite,
                old::PutMode::Create => new::PutMode::Create,
                old::PutMode::Update(old::UpdateVersion { e_tag, version }) => {
                    new::PutMode::Update(new::UpdateVersion { e_tag, version })
                }
            },
            attributes: attributes!(options.attributes, old => new),
            tags: new_tags(&options.tags),
            ..Default::default()
        };
        let payload = payload.into_iter().collect();
        old_put(new::ObjectStore::put_opts(self, &new_path(location)?, payload, options).await)
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: old::PutMultipartOptions,
    ) -> Result<Box<dyn old::MultipartUpload>> {
        let options = new::PutMultipartOptions {
            attributes: attributes!(options.attributes, old => new),
            tags: new_tags(&options.tags),
            ..Default::default()
        };
        let upload =
            new::ObjectStore::put_multipart_opts(self, &new_path(location)?, options).await;
        Ok(Box::new(OldUpload(upload.map_err(old_error)?)))
    }

    async fn get_opts(&self, location: &Path, options: old::GetOptions) -> Result<old::GetResult> {
        let options = new::GetOptions {
            if_match: options.if_match,
            if_none_match: options.if_none_match,
            if_modified_since: options.if_modified_since,
            if_unmodified_since: options.if_unmodified_since,
            range: options.range.map(|range| match range {
                old::GetRange::Bounded(range) => new::GetRange::Bounded(range),
                old::GetRange::Offset(offset) => new::GetRange::Offset(offset),
                old::GetRange::Suffix(bytes) => new::GetRange::Suffix(bytes),
            }),
            version: options.version,
            head: options.head,
            extensions: options.extensions,
        };
        let got = self
            .get_object(&new_path(location)?, options)
            .await
            .map_err(old_error)?;
        Ok(old::GetResult {
            meta: old_meta(got.meta.clone())?,
            range: got.range.clone(),
            attributes: attributes!(got.attributes, new => old),
            payload: old::GetResultPayload::Stream(got.into_stream().map_err(old_error).boxed()),
        })
    }

    async fn get_ranges(&self, location: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        self.get_object_ranges(&new_path(location)?, ranges)
            .await
            .map_err(old_error)
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        let delete = move |location: Path| {
            let store = store.clone();
            async move {
                let deleted = new::ObjectStoreExt::delete(&store, &new_path(&location)?).await;
                deleted.map(|()| location).map_err(old_error)
            }
        };
        locations
            .map_ok(delete)
            .try_buffered(DELETED_AT_ONCE)
            .boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<old::ObjectMeta>> {
        old::ObjectStore::list_with_offset(self, prefix, &Path::default())
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<old::ObjectMeta>> {
        match prefix.map(new_path).transpose() {
            Ok(prefix) => {
                let listed = self.list_objects(prefix.as_ref(), offset.as_ref());
                listed
                    .map(|meta| old_meta(meta.map_err(old_error)?))
                    .boxed()
            }
            Err(error) => futures::stream::iter([Err(error)]).boxed(),
        }
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<old::ListResult> {
        let prefix = prefix.map(new_path).transpose()?;
        let listed = self
            .list_directory(prefix.as_ref())
            .await
            .map_err(old_error)?;
        let prefixes = listed.common_prefixes.iter().map(Path::parse);
        Ok(old::ListResult {
            common_prefixes: prefixes.collect::<Result<_, _>>()?,
            objects: listed
                .objects
                .into_iter()
                .map(old_meta)
                .collect::<Result<_>>()?,
        })
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: old::CopyOptions) -> Result<()> {
        let (from, to) = (&new_path(from)?, &new_path(to)?);
        let copied = match options.mode {
            old::CopyMode::Overwrite => new::ObjectStoreExt::copy(self, from, to).await,
            old::CopyMode::Create => new::ObjectStoreExt::copy_if_not_exists(self, from, to).await,
        };
        copied.map_err(old_error)
    }

    async fn rename_opts(&self, from: &Path, to: &Path, options: old::RenameOptions) -> Result<()> {
        let (from, to) = (&new_path(from)?, &new_path(to)?);
        let renamed = match options.target_mode {
            old::RenameTargetMode::Overwrite => new::ObjectStoreExt::rename(self, from, to).await,
            old::RenameTargetMode::Create => {
                new::ObjectStoreExt::rename_if_not_exists(self, from, to).await
            }
        };
        renamed.map_err(old_error)
    }
}

#[derive(Debug)]
struct OldUpload(Box<dyn new::MultipartUpload>);

#[async_trait]
impl old::MultipartUpload for OldUpload {
    fn put_part(&mut self, data: old::PutPayload) -> old::UploadPart {
        self.0
            .put_part(data.into_iter().collect())
            .map_err(old_error)
            .boxed()
    }

    async fn complete(&mut self) -> Result<old::PutResult> {
        old_put(self.0.complete().await)
    }

    async fn abort(&mut self) -> Result<()> {
        self.0.abort().await.map_err(old_error)
    }
}

fn new_path(path: &Path) -> Result<new::path::Path> {
    new::path::Path::parse(path).map_err(|error| old_error(error.into()))
}

fn old_put(result: new::Result<new::PutResult>) -> Result<old::PutResult> {
    let new::PutResult { e_tag, version, .. } = result.map_err(old_error)?;
    Ok(old::PutResult { e_tag, version })
}

fn old_meta(meta: new::ObjectMeta) -> Result<old::ObjectMeta> {
    Ok(old::ObjectMeta {
        location: Path::parse(meta.location)?,
        last_modified: meta.last_modified,
        size: meta.size,
        e_tag: meta.e_tag,
        version: meta.version,
    })
}

fn old_error(error: new::Error) -> old::Error {
    use new::Error as New;
    use old::Error as Old;
    match error {
        New::NotFound { path, source } => Old::NotFound { path, source },
        New::AlreadyExists { path, source } => Old::AlreadyExists { path, source },
        New::Precondition { path, source } => Old::Precondition { path, source },
        New::NotModified { path, source } => Old::NotModified { path, source },
        New::PermissionDenied { path, source } => Old::PermissionDenied { path, source },
        New::Unauthenticated { path, source } => Old::Unauthenticated { path, source },
        New::NotSupported { source } => Old::NotSupported { source },
        New::Generic { store, source } => Old::Generic { store, source },
        other => Old::Generic {
            store: "EggsFS",
            source: other.into(),
        },
    }
}

fn new_tags(old: &old::TagSet) -> new::TagSet {
    let mut tags = new::TagSet::default();
    for (key, value) in form_urlencoded::parse(old.encoded().as_bytes()) {
        tags.push(&key, &value);
    }
    tags
}
