//! Writing objects.

use hyper::HeaderMap;
use s3s::S3Result;
use s3s::dto::{PutObjectInput, PutObjectOutput};

use super::tags::tags_of_header;
use crate::checked_body::ExpectedSums;
use crate::checksums::{kind_of, object_fields, with_checksum};
use crate::conditions::WriteConditions;
use crate::object_service::{S3Call, object_key};
use crate::s3_errors::s3_error;
use crate::translate::{e_tag, new_version_id, object_headers};
use crate::unsupported::check_storage;

impl S3Call {
    pub async fn put_object(&self, input: PutObjectInput) -> S3Result<PutObjectOutput> {
        self.store_object(input, &self.headers).await
    }

    /// Streams an object. If the client goes away, or one of the sums in `sent` is wrong, readers
    /// never see it.
    pub(super) async fn store_object(
        &self,
        input: PutObjectInput,
        sent: &HeaderMap,
    ) -> S3Result<PutObjectOutput> {
        check_storage(input.acl, input.storage_class, input.bucket_key_enabled)?;
        let headers = object_headers!(input);
        let properties = headers.into_properties(tags_of_header(input.tagging)?);
        let expected = ExpectedSums::from_headers(sent)?;
        let kind = expected.kind().or(kind_of(input.checksum_algorithm)?);
        let tree = self.open_bucket(&input.bucket).await?;
        let key = object_key(&input.key)?;
        let mut writer = tree
            .begin_object(&key, &properties)
            .await
            .map_err(s3_error)?;
        let (body, trailers) = (input.body, self.trailers.as_ref());
        let sums = expected
            .receive_body(body, trailers, kind, &mut writer)
            .await?;
        writer.set_digest(sums.digest(kind), &[]);
        let conditions = WriteConditions {
            matches: input.if_match,
            differs: input.if_none_match,
        };
        let object = conditions.publish_if_met(&tree, &key, &mut writer).await?;
        let sums = object_fields(&object);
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
