//! Writing objects.

use s3s::dto::{PutObjectInput, PutObjectOutput};
use s3s::{S3Request, S3Result, s3_error as answer};

use crate::checked_body::CheckedBody;
use crate::conditions::put_condition;
use crate::object_service::{ObjectService, object_key};
use crate::s3_errors::s3_error;
use crate::translate::{ObjectHeaders, e_tag, size};
use crate::unsupported::refuse_unsupported;

impl ObjectService {
    /// Streams an object. If the client goes away, or a sum is wrong, readers never see it.
    pub async fn write_object(
        &self,
        request: S3Request<PutObjectInput>,
    ) -> S3Result<PutObjectOutput> {
        refuse_unsupported(&request.headers)?;
        let input = request.input;
        let condition = put_condition(input.if_match, input.if_none_match)?;
        if input.write_offset_bytes.is_some() {
            return Err(answer!(NotImplemented, "objects are not appended to"));
        }
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let mut body = CheckedBody::new(input.body, request.headers, request.trailing_headers);
        if let Some(directory) = input.key.strip_suffix('/') {
            return self.mark_directory(&tree, directory, body).await;
        }
        let attributes = ObjectHeaders {
            cache_control: input.cache_control,
            content_disposition: input.content_disposition,
            content_encoding: input.content_encoding,
            content_language: input.content_language,
            content_type: input.content_type,
            metadata: input.metadata,
        }
        .into_attributes();
        let key = object_key(&input.key)?;
        let mut writer = tree.begin(&key, &attributes).await.map_err(s3_error)?;
        while let Some(bytes) = body.next().await? {
            writer.write(&bytes).await.map_err(s3_error)?;
        }
        let object = writer.finish(condition).await.map_err(s3_error)?;
        Ok(PutObjectOutput {
            e_tag: Some(e_tag(object.version)),
            size: Some(size(object.version.size)),
            version_id: Some(object.version.to_string()),
            checksum_crc32: body.verified.checksum_crc32,
            checksum_crc32c: body.verified.checksum_crc32c,
            checksum_crc64nvme: body.verified.checksum_crc64nvme,
            checksum_sha1: body.verified.checksum_sha1,
            checksum_sha256: body.verified.checksum_sha256,
            ..PutObjectOutput::default()
        })
    }

    /// An empty object whose key ends with `/` is how some clients make a directory.
    async fn mark_directory(
        &self,
        tree: &eggs_object_store::ObjectTree,
        directory: &str,
        mut body: CheckedBody,
    ) -> S3Result<PutObjectOutput> {
        while let Some(bytes) = body.next().await? {
            if !bytes.is_empty() {
                return Err(answer!(
                    InvalidArgument,
                    "a key that ends with '/' stands for a directory"
                ));
            }
        }
        match tree.make_subtree(&object_key(directory)?).await {
            Ok(()) | Err(eggs_object_store::ObjectError::Exists { .. }) => {}
            Err(error) => return Err(s3_error(error)),
        }
        Ok(PutObjectOutput::default())
    }
}
