//! Beginning uploads, their parts, and giving them up.

use std::ops::Range;

use eggs_object_store::{FoundObject, ObjectTree, OpenUpload, PART_NUMBER_MAX, UploadId};
use s3s::dto::{
    AbortMultipartUploadInput, AbortMultipartUploadOutput, ChecksumType, CopyPartResult,
    CreateMultipartUploadInput, CreateMultipartUploadOutput, Range as WantedRange,
    UploadPartCopyInput, UploadPartCopyOutput, UploadPartInput, UploadPartOutput,
};
use s3s::{S3Result, s3_error as answer};

use super::tags::tags_of_header;
use crate::checked_body::ExpectedSums;
use crate::checksums::{
    algorithm_of, digest_of, kind_of, method_of, object_fields, type_of, with_checksum,
};
use crate::conditions::source_conditions;
use crate::object_service::{S3Call, object_key};
use crate::s3_errors::s3_error;
use crate::translate::{e_tag, last_modified, object_headers, version_id};
use crate::unsupported::check_storage;

impl S3Call {
    pub async fn create_multipart_upload(
        &self,
        input: CreateMultipartUploadInput,
    ) -> S3Result<CreateMultipartUploadOutput> {
        check_storage(input.acl, input.storage_class, input.bucket_key_enabled)?;
        let wanted = input.checksum_type.as_ref().map(ChecksumType::as_str);
        let method = match (kind_of(input.checksum_algorithm)?, wanted) {
            (Some(kind), _) => Some(method_of(kind, wanted)?),
            (None, None) => None,
            (None, Some(_)) => {
                return Err(answer!(InvalidRequest, "checksum type without algorithm"));
            }
        };
        let headers = object_headers!(input);
        let properties = headers.into_properties(tags_of_header(input.tagging)?);
        let tree = self.open_bucket(&input.bucket).await?;
        let id = tree
            .begin_upload(&object_key(&input.key)?, &properties, method)
            .await;
        Ok(CreateMultipartUploadOutput {
            upload_id: Some(id.map_err(s3_error)?.to_string()),
            bucket: Some(input.bucket),
            checksum_algorithm: method.map(algorithm_of),
            checksum_type: method.map(type_of),
            key: Some(input.key),
            ..CreateMultipartUploadOutput::default()
        })
    }

    pub async fn upload_part(&self, input: UploadPartInput) -> S3Result<UploadPartOutput> {
        let expected = ExpectedSums::from_headers(&self.headers)?;
        let own = expected.kind().or(kind_of(input.checksum_algorithm)?);
        let tree = self.open_bucket(&input.bucket).await?;
        let upload = open_upload(&tree, &input.key, &input.upload_id).await?;
        let kind = upload.checksum().map(|method| method.kind).or(own);
        let part = upload
            .begin_part(parse_part_number(input.part_number)?)
            .await;
        let mut part = part.map_err(s3_error)?;
        let (body, trailers) = (input.body, self.trailers.as_ref());
        let sums = expected
            .receive_body(body, trailers, kind, &mut part.content)
            .await?;
        part.content.set_digest(sums.digest(kind), &[]);
        let part = part.finish().await.map_err(s3_error)?;
        let sums = object_fields(&part);
        Ok(with_checksum!(
            sums,
            UploadPartOutput {
                e_tag: Some(e_tag(&part)),
                ..UploadPartOutput::default()
            }
        ))
    }

    /// The server reads the range for its MD5 sum, even where the part shares its extents.
    pub async fn upload_part_copy(
        &self,
        input: UploadPartCopyInput,
    ) -> S3Result<UploadPartCopyOutput> {
        let conditions = source_conditions!(input);
        let from = self.find_original(super::copy::parse_source(&self.headers)?, conditions);
        let from = from.await?;
        let range = copied_range(input.copy_source_range.as_deref(), &from.object)?;
        let tree = self.open_bucket(&input.bucket).await?;
        let upload = open_upload(&tree, &input.key, &input.upload_id).await?;
        let kind = upload.checksum().map(|method| method.kind);
        let part = upload
            .begin_part(parse_part_number(input.part_number)?)
            .await;
        let mut part = part.map_err(s3_error)?;
        let digest = digest_of(&tree, &from.object, range.clone(), kind).await?;
        let copied = part.content.copy_from(&from.object, range).await;
        copied.map_err(s3_error)?;
        part.content.set_digest(digest, &[]);
        let part = part.finish().await.map_err(s3_error)?;
        let sums = object_fields(&part);
        let result = with_checksum!(
            sums,
            CopyPartResult {
                e_tag: Some(e_tag(&part)),
                last_modified: Some(last_modified(&part)),
            }
        );
        Ok(UploadPartCopyOutput {
            copy_part_result: Some(result),
            copy_source_version_id: version_id(&from.tree, &from.object),
            ..UploadPartCopyOutput::default()
        })
    }

    pub async fn abort_multipart_upload(
        &self,
        input: AbortMultipartUploadInput,
    ) -> S3Result<AbortMultipartUploadOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let upload = open_upload(&tree, &input.key, &input.upload_id).await?;
        upload.abort().await.map_err(s3_error)?;
        Ok(AbortMultipartUploadOutput::default())
    }
}

pub(super) fn upload_id(text: &str) -> S3Result<UploadId> {
    text.parse().map_err(|_| answer!(NoSuchUpload))
}

pub(super) async fn open_upload(tree: &ObjectTree, key: &str, id: &str) -> S3Result<OpenUpload> {
    let found = tree.find_upload(&object_key(key)?, upload_id(id)?).await;
    found.map_err(s3_error)
}

pub(super) fn parse_part_number(number: i32) -> S3Result<u32> {
    let number = u32::try_from(number).ok();
    let number = number.filter(|number| (1..=PART_NUMBER_MAX).contains(number));
    number.ok_or_else(|| answer!(InvalidArgument, "part number must be 1 to 10000"))
}

/// `bytes=first-last`, both of which must be there.
fn copied_range(header: Option<&str>, original: &FoundObject) -> S3Result<Range<u64>> {
    let size = original.version.size;
    match header.map(WantedRange::parse) {
        None => Ok(0..size),
        Some(Ok(WantedRange::Int {
            first,
            last: Some(last),
        })) => match last < size {
            true => Ok(first..last + 1),
            false => Err(answer!(InvalidRange, "the range exceeds the source object")),
        },
        Some(_) => Err(answer!(
            InvalidArgument,
            "the range is not bytes=first-last"
        )),
    }
}
