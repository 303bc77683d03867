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
    algorithm_of, digest_of, kind_of, method_of, shown_of, type_of, with_checksum,
};
use crate::conditions::ReadConditions;
use crate::object_service::{S3Call, object_key};
use crate::s3_errors::s3_error;
use crate::translate::{ObjectHeaders, e_tag, last_modified, version_id};
use crate::unsupported::{check_storage, unsupported};

impl S3Call {
    pub async fn create_multipart_upload(
        &self,
        input: CreateMultipartUploadInput,
    ) -> S3Result<CreateMultipartUploadOutput> {
        let CreateMultipartUploadInput {
            acl,
            bucket,
            bucket_key_enabled: None | Some(false),
            cache_control,
            checksum_algorithm,
            checksum_type,
            content_disposition,
            content_encoding,
            content_language,
            content_type,
            expected_bucket_owner,
            expires,
            grant_full_control: None,
            grant_read: None,
            grant_read_acp: None,
            grant_write_acp: None,
            key,
            metadata,
            object_lock_legal_hold_status: None,
            object_lock_mode: None,
            object_lock_retain_until_date: None,
            request_payer: _,
            sse_customer_algorithm: None,
            sse_customer_key: None,
            sse_customer_key_md5: None,
            ssekms_encryption_context: None,
            ssekms_key_id: None,
            server_side_encryption: None,
            storage_class,
            tagging,
            website_redirect_location: None,
        } = input
        else {
            return Err(unsupported());
        };
        check_storage(acl, storage_class)?;
        let wanted = checksum_type.as_ref().map(ChecksumType::as_str);
        let method = match (kind_of(checksum_algorithm)?, wanted) {
            (Some(kind), _) => Some(method_of(kind, wanted)?),
            (None, None) => None,
            (None, Some(_)) => return Err(answer!(InvalidRequest, "a type needs an algorithm")),
        };
        let headers = ObjectHeaders {
            cache_control,
            content_disposition,
            content_encoding,
            content_language,
            content_type,
            expires,
            metadata,
        };
        let properties = headers.into_properties(tags_of_header(tagging)?);
        let tree = self.bucket(&bucket, expected_bucket_owner).await?;
        let id = tree
            .begin_upload(&object_key(&key)?, &properties, method)
            .await;
        Ok(CreateMultipartUploadOutput {
            upload_id: Some(id.map_err(s3_error)?.to_string()),
            bucket: Some(bucket),
            checksum_algorithm: method.map(algorithm_of),
            checksum_type: method.map(type_of),
            key: Some(key),
            ..CreateMultipartUploadOutput::default()
        })
    }

    pub async fn upload_part(&self, input: UploadPartInput) -> S3Result<UploadPartOutput> {
        let UploadPartInput {
            body,
            bucket,
            checksum_algorithm,
            checksum_crc32: _,
            checksum_crc32c: _,
            checksum_crc64nvme: _,
            checksum_sha1: _,
            checksum_sha256: _,
            content_length: _,
            content_md5: _,
            expected_bucket_owner,
            key,
            part_number,
            request_payer: _,
            sse_customer_algorithm: None,
            sse_customer_key: None,
            sse_customer_key_md5: None,
            upload_id,
        } = input
        else {
            return Err(unsupported());
        };
        let expected = ExpectedSums::of(&self.headers)?;
        let own = expected.kind().or(kind_of(checksum_algorithm)?);
        let tree = self.bucket(&bucket, expected_bucket_owner).await?;
        let upload = open_upload(&tree, &key, &upload_id).await?;
        let kind = upload.checksum().map(|method| method.kind).or(own);
        let part = upload.begin_part(number(part_number)?).await;
        let mut part = part.map_err(s3_error)?;
        let body = (body, self.trailers.as_ref());
        let sums = expected.receive(body, kind, &mut part.content).await?;
        part.content.set_digest(sums.digest(kind), &[]);
        let part = part.finish().await.map_err(s3_error)?;
        let sums = shown_of(&part);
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
        let UploadPartCopyInput {
            bucket,
            copy_source,
            copy_source_if_match: matches,
            copy_source_if_modified_since: modified_since,
            copy_source_if_none_match: differs,
            copy_source_if_unmodified_since: unmodified_since,
            copy_source_range,
            copy_source_sse_customer_algorithm: None,
            copy_source_sse_customer_key: None,
            copy_source_sse_customer_key_md5: None,
            expected_bucket_owner,
            expected_source_bucket_owner,
            key,
            part_number,
            request_payer: _,
            sse_customer_algorithm: None,
            sse_customer_key: None,
            sse_customer_key_md5: None,
            upload_id,
        } = input
        else {
            return Err(unsupported());
        };
        let conditions = ReadConditions {
            matches,
            differs,
            modified_since,
            unmodified_since,
        };
        let from = self.original(copy_source, expected_source_bucket_owner, conditions);
        let from = from.await?;
        let range = copied_range(copy_source_range.as_deref(), &from.object)?;
        let tree = self.bucket(&bucket, expected_bucket_owner).await?;
        let upload = open_upload(&tree, &key, &upload_id).await?;
        let kind = upload.checksum().map(|method| method.kind);
        let part = upload.begin_part(number(part_number)?).await;
        let mut part = part.map_err(s3_error)?;
        let digest = digest_of(&tree, &from.object, range.clone(), kind).await?;
        let copied = part.content.copy_from(&from.object, range).await;
        copied.map_err(s3_error)?;
        part.content.set_digest(digest, &[]);
        let part = part.finish().await.map_err(s3_error)?;
        let sums = shown_of(&part);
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
        let AbortMultipartUploadInput {
            bucket,
            expected_bucket_owner,
            if_match_initiated_time: None,
            key,
            request_payer: _,
            upload_id,
        } = input
        else {
            return Err(answer!(
                NotImplemented,
                "an upload is given up without conditions"
            ));
        };
        let tree = self.bucket(&bucket, expected_bucket_owner).await?;
        let upload = open_upload(&tree, &key, &upload_id).await?;
        upload.abort().await.map_err(s3_error)?;
        Ok(AbortMultipartUploadOutput::default())
    }
}

pub(super) fn upload_id(text: &str) -> S3Result<UploadId> {
    text.parse().map_err(|_| answer!(NoSuchUpload))
}

pub(super) async fn open_upload(tree: &ObjectTree, key: &str, id: &str) -> S3Result<OpenUpload> {
    let found = tree.upload(&object_key(key)?, upload_id(id)?).await;
    found.map_err(s3_error)
}

pub(super) fn number(number: i32) -> S3Result<u32> {
    let number = u32::try_from(number).ok();
    let number = number.filter(|number| (1..=PART_NUMBER_MAX).contains(number));
    number.ok_or_else(|| answer!(InvalidArgument, "parts have numbers from 1 to 10000"))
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
            false => Err(answer!(
                InvalidRange,
                "the range is not within the original"
            )),
        },
        Some(_) => Err(answer!(
            InvalidArgument,
            "the range is not bytes=first-last"
        )),
    }
}
