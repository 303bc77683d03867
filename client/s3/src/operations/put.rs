//! Writing objects.

use s3s::S3Result;
use s3s::dto::{PutObjectInput, PutObjectOutput};

use super::tags::tags_of_header;
use crate::checked_body::ExpectedSums;
use crate::checksums::{kind_of, shown_of, with_checksum};
use crate::conditions::WriteConditions;
use crate::object_service::{S3Call, object_key};
use crate::s3_errors::s3_error;
use crate::translate::{ObjectHeaders, e_tag, new_version_id};
use crate::unsupported::{check_storage, unsupported};

impl S3Call {
    /// Streams an object. If the client goes away, or a sum is wrong, readers never see it.
    pub async fn put_object(&self, input: PutObjectInput) -> S3Result<PutObjectOutput> {
        let PutObjectInput {
            acl,
            body,
            bucket,
            bucket_key_enabled: None | Some(false),
            cache_control,
            checksum_algorithm,
            checksum_crc32: _,
            checksum_crc32c: _,
            checksum_crc64nvme: _,
            checksum_sha1: _,
            checksum_sha256: _,
            content_disposition,
            content_encoding,
            content_language,
            content_length: _,
            content_md5: _,
            content_type,
            expected_bucket_owner,
            expires,
            grant_full_control: None,
            grant_read: None,
            grant_read_acp: None,
            grant_write_acp: None,
            if_match: matches,
            if_none_match: differs,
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
            write_offset_bytes: None,
        } = input
        else {
            return Err(unsupported());
        };
        check_storage(acl, storage_class)?;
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
        let expected = ExpectedSums::of(&self.headers)?;
        let kind = expected.kind().or(kind_of(checksum_algorithm)?);
        let tree = self.bucket(&bucket, expected_bucket_owner).await?;
        let key = object_key(&key)?;
        let mut writer = tree.begin(&key, &properties).await.map_err(s3_error)?;
        let body = (body, self.trailers.as_ref());
        let sums = expected.receive(body, kind, &mut writer).await?;
        writer.set_digest(sums.digest(kind), &[]);
        let conditions = WriteConditions { matches, differs };
        let object = conditions.finish(&tree, &key, &mut writer).await?;
        let sums = shown_of(&object);
        Ok(with_checksum!(
            sums,
            PutObjectOutput {
                checksum_type: sums.checksum_type,
                e_tag: Some(e_tag(&object)),
                version_id: new_version_id(&tree, &object),
                ..PutObjectOutput::default()
            }
        ))
    }
}
