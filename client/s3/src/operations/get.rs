//! Reading objects.

use std::ops::Range;

use eggs_object_store::{FoundObject, ObjectTree};
use futures::future::try_join;
use s3s::auth::Credentials;
use s3s::dto::{
    GetObjectInput, GetObjectOutput, HeadObjectInput, HeadObjectOutput, Range as WantedRange,
    StreamingBlob,
};
use s3s::{S3Request, S3Result, s3_error as answer};
use sync_wrapper::SyncStream;

use crate::conditions::ReadConditions;
use crate::object_service::{ObjectService, object_key};
use crate::s3_errors::s3_error;
use crate::translate::{ObjectHeaders, e_tag, last_modified, size};

impl ObjectService {
    pub async fn read_object(
        &self,
        request: S3Request<GetObjectInput>,
    ) -> S3Result<GetObjectOutput> {
        let input = request.input;
        whole_parts(input.part_number)?;
        let place = (input.bucket.as_str(), input.key.as_str());
        let version = input.version_id.as_deref();
        let (tree, object) = self
            .object(request.credentials.as_ref(), place, version)
            .await?;
        let conditions = ReadConditions {
            matches: input.if_match,
            differs: input.if_none_match,
            modified_since: input.if_modified_since,
            unmodified_since: input.if_unmodified_since,
        };
        conditions.check(&object)?;
        let (range, content_range) = range_of(input.range, &object)?;
        let both = try_join(tree.read(&object), tree.properties(&object));
        let (reader, attributes) = both.await.map_err(s3_error)?;
        let headers = ObjectHeaders::of(&attributes);
        let len = size(range.end - range.start);
        let body = StreamingBlob::wrap(SyncStream::new(Box::pin(reader.stream(range))));
        Ok(GetObjectOutput {
            accept_ranges: Some("bytes".to_owned()),
            body: Some(body),
            cache_control: headers.cache_control,
            content_disposition: headers.content_disposition,
            content_encoding: headers.content_encoding,
            content_language: headers.content_language,
            content_length: Some(len),
            content_range,
            content_type: headers.content_type,
            e_tag: Some(e_tag(object.version)),
            last_modified: Some(last_modified(&object)),
            metadata: headers.metadata,
            version_id: Some(object.version.to_string()),
            ..GetObjectOutput::default()
        })
    }

    pub async fn describe_object(
        &self,
        request: S3Request<HeadObjectInput>,
    ) -> S3Result<HeadObjectOutput> {
        let input = request.input;
        whole_parts(input.part_number)?;
        let place = (input.bucket.as_str(), input.key.as_str());
        let version = input.version_id.as_deref();
        let (tree, object) = self
            .object(request.credentials.as_ref(), place, version)
            .await?;
        let conditions = ReadConditions {
            matches: input.if_match,
            differs: input.if_none_match,
            modified_since: input.if_modified_since,
            unmodified_since: input.if_unmodified_since,
        };
        conditions.check(&object)?;
        let (range, content_range) = range_of(input.range, &object)?;
        let attributes = tree.properties(&object).await.map_err(s3_error)?;
        let headers = ObjectHeaders::of(&attributes);
        Ok(HeadObjectOutput {
            accept_ranges: Some("bytes".to_owned()),
            cache_control: headers.cache_control,
            content_disposition: headers.content_disposition,
            content_encoding: headers.content_encoding,
            content_language: headers.content_language,
            content_length: Some(size(range.end - range.start)),
            content_range,
            content_type: headers.content_type,
            e_tag: Some(e_tag(object.version)),
            last_modified: Some(last_modified(&object)),
            metadata: headers.metadata,
            version_id: Some(object.version.to_string()),
            ..HeadObjectOutput::default()
        })
    }

    /// The object with a key in a bucket, and the tree of the bucket.
    pub async fn object(
        &self,
        credentials: Option<&Credentials>,
        (bucket, key): (&str, &str),
        version: Option<&str>,
    ) -> S3Result<(ObjectTree, FoundObject)> {
        let tree = self.bucket(credentials, bucket).await?;
        let key = object_key(key).map_err(|_| answer!(NoSuchKey))?;
        let object = match version {
            None => tree.find(&key).await.map_err(s3_error)?,
            Some(version) => {
                let version = version
                    .parse()
                    .map_err(|_| answer!(NoSuchVersion, "'{}' is no version", version))?;
                let found = tree.find_version(&key, version).await;
                found.map_err(s3_error)?
            }
        };
        Ok((tree, object))
    }
}

/// Parts cannot be told apart once they are an object.
fn whole_parts(number: Option<i32>) -> S3Result<()> {
    match number {
        None | Some(1) => Ok(()),
        Some(_) => Err(answer!(NotImplemented, "objects are not read by parts")),
    }
}

/// The bytes that are wanted, and how they are announced.
fn range_of(
    wanted: Option<WantedRange>,
    object: &FoundObject,
) -> S3Result<(Range<u64>, Option<String>)> {
    let size = object.version.size;
    let Some(wanted) = wanted else {
        return Ok((0..size, None));
    };
    let range = wanted.check(size).map_err(|_| answer!(InvalidRange))?;
    let shown = format!(
        "bytes {}-{}/{size}",
        range.start,
        range.end.saturating_sub(1)
    );
    Ok((range, Some(shown)))
}
