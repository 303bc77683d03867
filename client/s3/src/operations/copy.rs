//! Copying objects.

use eggs_object_store::{FoundObject, ObjectProperties, ObjectTree};
use s3s::dto::{
    CopyObjectInput, CopyObjectOutput, CopyObjectResult, CopySource, MetadataDirective,
    TaggingDirective,
};
use s3s::{S3Result, s3_error as answer};

use super::get::find_content;
use super::tags::tags_of_header;
use crate::checksums::{digest_of, kind_of, object_fields, stored_checksum, with_checksum};
use crate::conditions::{ReadConditions, WriteConditions, source_conditions};
use crate::object_service::{S3Call, object_key};
use crate::s3_errors::s3_error;
use crate::translate::{e_tag, last_modified, new_version_id, object_headers, version_id};
use crate::unsupported::check_storage;

/// The object that a request copies from.
pub(super) struct CopyOriginal {
    pub(super) tree: ObjectTree,
    pub(super) object: FoundObject,
    properties: ObjectProperties,
}

impl S3Call {
    pub async fn copy_object(&self, mut input: CopyObjectInput) -> S3Result<CopyObjectOutput> {
        input.copy_source = parse_source(&self.headers)?;
        let has_new_headers = is_replace(
            input
                .metadata_directive
                .as_ref()
                .map(MetadataDirective::as_str),
        )?;
        let has_new_tags = is_replace(
            input
                .tagging_directive
                .as_ref()
                .map(TaggingDirective::as_str),
        )?;
        let kind = kind_of(input.checksum_algorithm.clone())?;
        if !(has_new_headers || has_new_tags || kind.is_some() || input.storage_class.is_some()) {
            refuse_copy_onto_itself(&input)?;
        }
        check_storage(input.acl, input.storage_class, input.bucket_key_enabled)?;
        let conditions = source_conditions!(input);
        let from = self.find_original(input.copy_source, conditions);
        let mut from = from.await?;
        if has_new_tags {
            from.properties.tags = tags_of_header(input.tagging)?;
        }
        if has_new_headers {
            let headers = object_headers!(input);
            from.properties = headers.into_properties(from.properties.tags);
        }
        let tree = self.open_bucket(&input.bucket).await?;
        let object = self.write_copy(&from, &tree, &input.key, kind).await?;
        let sums = object_fields(&object);
        let result = with_checksum!(
            sums,
            CopyObjectResult {
                checksum_type: sums.checksum_type,
                e_tag: Some(e_tag(&object)),
                last_modified: Some(last_modified(&object)),
            }
        );
        Ok(CopyObjectOutput {
            copy_object_result: Some(result),
            copy_source_version_id: version_id(&from.tree, &from.object),
            version_id: new_version_id(&tree, &object),
            ..CopyObjectOutput::default()
        })
    }

    /// The copy keeps the ETag, parts and checksum of its original. The server reads the original
    /// only if that has no digests, or a checksum of another kind.
    async fn write_copy(
        &self,
        from: &CopyOriginal,
        tree: &ObjectTree,
        key: &str,
        kind: Option<eggs_object_store::ChecksumKind>,
    ) -> S3Result<FoundObject> {
        // The input of s3s lacks these two.
        let condition = |name| {
            let text = self.headers.get(name).map(|value| value.as_bytes());
            let parsed = text.map(s3s::dto::ETagCondition::parse_http_header);
            let parsed = parsed.transpose();
            parsed.map_err(|_| answer!(InvalidArgument, "{name} has no ETag"))
        };
        let conditions = WriteConditions {
            matches: condition("if-match")?,
            differs: condition("if-none-match")?,
        };
        let (original, key) = (&from.object, object_key(key)?);
        let whole = 0..original.version.size;
        let mut writer = tree
            .begin_object(&key, &from.properties)
            .await
            .map_err(s3_error)?;
        let copied = writer.copy_whole(&from.tree, original).await;
        copied.map_err(s3_error)?;
        let is_kept =
            kind.is_none() || kind == stored_checksum(original).map(|known| known.method.kind);
        match &original.record {
            Some(record) if is_kept => {
                let parts = tree.parts_of(original).await.map_err(s3_error)?;
                writer.set_digest(record.digest.clone(), &parts);
            }
            Some(_) | None => writer.set_digest(digest_of(tree, original, whole, kind).await?, &[]),
        }
        conditions.publish_if_met(tree, &key, &mut writer).await
    }

    /// The object that a request copies from: one that its key may read.
    pub(super) async fn find_original(
        &self,
        source: CopySource,
        conditions: ReadConditions,
    ) -> S3Result<CopyOriginal> {
        let CopySource::Bucket {
            bucket,
            key,
            version_id,
        } = source
        else {
            return Err(answer!(NotImplemented, "access points are not supported"));
        };
        let tree = self.open_bucket(&bucket).await?;
        let (object, properties) = find_content(&tree, &key, version_id.as_deref()).await?;
        conditions.check_source(&object)?;
        Ok(CopyOriginal {
            tree,
            object,
            properties,
        })
    }
}

/// s3s takes a `+` in the header literally. Amazon reads it as a space, and s5cmd relies on that.
pub(super) fn parse_source(headers: &hyper::HeaderMap) -> S3Result<CopySource> {
    let text = headers
        .get("x-amz-copy-source")
        .and_then(|it| it.to_str().ok())
        .unwrap_or_default();
    CopySource::parse(&text.replace('+', "%20"))
        .map_err(|error| answer!(InvalidArgument, "x-amz-copy-source: {error}"))
}

/// Reads a directive. With `COPY`, S3 ignores the metadata or tags of the request by definition.
fn is_replace(directive: Option<&str>) -> S3Result<bool> {
    match directive {
        None | Some(MetadataDirective::COPY) => Ok(false),
        Some(MetadataDirective::REPLACE) => Ok(true),
        Some(_) => Err(answer!(
            InvalidArgument,
            "directive must be COPY or REPLACE"
        )),
    }
}

fn refuse_copy_onto_itself(input: &CopyObjectInput) -> S3Result<()> {
    if let CopySource::Bucket {
        bucket,
        key,
        version_id: None,
    } = &input.copy_source
        && (**bucket == input.bucket && **key == input.key)
    {
        return Err(answer!(
            InvalidRequest,
            "a copy onto its original must change the metadata, the tags or the checksum"
        ));
    }
    Ok(())
}
