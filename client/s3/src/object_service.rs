//! The operations that are served.

use std::sync::Arc;

use async_trait::async_trait;
use eggs_object_store::{ObjectKey, ObjectTree};
use s3s::auth::Credentials;
use s3s::dto::{
    AbortMultipartUploadInput, AbortMultipartUploadOutput, CompleteMultipartUploadInput,
    CompleteMultipartUploadOutput, CopyObjectInput, CopyObjectOutput, CreateBucketInput,
    CreateBucketOutput, CreateMultipartUploadInput, CreateMultipartUploadOutput, DeleteBucketInput,
    DeleteBucketOutput, DeleteObjectInput, DeleteObjectOutput, DeleteObjectsInput,
    DeleteObjectsOutput, GetBucketLocationInput, GetBucketLocationOutput, GetBucketVersioningInput,
    GetBucketVersioningOutput, GetObjectInput, GetObjectOutput, HeadBucketInput, HeadBucketOutput,
    HeadObjectInput, HeadObjectOutput, ListBucketsInput, ListBucketsOutput,
    ListMultipartUploadsInput, ListMultipartUploadsOutput, ListObjectVersionsInput,
    ListObjectVersionsOutput, ListObjectsInput, ListObjectsOutput, ListObjectsV2Input,
    ListObjectsV2Output, ListPartsInput, ListPartsOutput, PutObjectInput, PutObjectOutput,
    UploadPartCopyInput, UploadPartCopyOutput, UploadPartInput, UploadPartOutput,
};
use s3s::{S3, S3Request, S3Response, S3Result};

use crate::access_keys::AccessKeys;
use crate::s3_errors::{bucket_error, s3_error};

/// Serves the directories of a tree as buckets.
pub struct ObjectService {
    tree: ObjectTree,
    keys: Arc<AccessKeys>,
}

impl ObjectService {
    /// Serves a tree to clients with a key.
    pub const fn new(tree: ObjectTree, keys: Arc<AccessKeys>) -> Self {
        Self { tree, keys }
    }

    /// The directory that has the buckets of a key.
    pub async fn buckets(&self, credentials: Option<&Credentials>) -> S3Result<ObjectTree> {
        match self.keys.root(credentials)? {
            None => Ok(self.tree.clone()),
            Some(root) => self.tree.subtree(root).await.map_err(bucket_error),
        }
    }

    /// A bucket. There is no way from a key to another tree than this one.
    pub async fn bucket(
        &self,
        credentials: Option<&Credentials>,
        name: &str,
    ) -> S3Result<ObjectTree> {
        let name = match self.keys.root(credentials)? {
            None => ObjectKey::new(name),
            Some(root) => ObjectKey::new(&format!("{root}/{name}")),
        };
        let name = name.map_err(bucket_error)?;
        self.tree.subtree(&name).await.map_err(bucket_error)
    }
}

/// The key of an object.
pub fn object_key(text: &str) -> S3Result<ObjectKey> {
    ObjectKey::new(text).map_err(s3_error)
}

/// Each operation is a method of its own, with a name of its own, in `operations`.
macro_rules! serve {
    ($($name:ident: $input:ty => $output:ty, $method:ident;)*) => {
        #[async_trait]
        impl S3 for ObjectService {
            $(
                async fn $name(&self, request: S3Request<$input>) -> S3Result<S3Response<$output>> {
                    self.$method(request).await.map(S3Response::new)
                }
            )*
        }
    };
}

serve! {
    list_buckets: ListBucketsInput => ListBucketsOutput, all_buckets;
    create_bucket: CreateBucketInput => CreateBucketOutput, make_bucket;
    delete_bucket: DeleteBucketInput => DeleteBucketOutput, remove_bucket;
    head_bucket: HeadBucketInput => HeadBucketOutput, check_bucket;
    get_bucket_location: GetBucketLocationInput => GetBucketLocationOutput, locate_bucket;
    get_bucket_versioning: GetBucketVersioningInput => GetBucketVersioningOutput, bucket_versioning;
    list_objects: ListObjectsInput => ListObjectsOutput, list_first;
    list_objects_v2: ListObjectsV2Input => ListObjectsV2Output, list_second;
    list_object_versions: ListObjectVersionsInput => ListObjectVersionsOutput, list_versions;
    list_multipart_uploads: ListMultipartUploadsInput => ListMultipartUploadsOutput, list_uploads;
    get_object: GetObjectInput => GetObjectOutput, read_object;
    head_object: HeadObjectInput => HeadObjectOutput, describe_object;
    put_object: PutObjectInput => PutObjectOutput, write_object;
    copy_object: CopyObjectInput => CopyObjectOutput, duplicate_object;
    delete_object: DeleteObjectInput => DeleteObjectOutput, remove_object;
    delete_objects: DeleteObjectsInput => DeleteObjectsOutput, remove_objects;
    create_multipart_upload: CreateMultipartUploadInput => CreateMultipartUploadOutput, begin_upload;
    upload_part: UploadPartInput => UploadPartOutput, write_part;
    upload_part_copy: UploadPartCopyInput => UploadPartCopyOutput, copy_part;
    list_parts: ListPartsInput => ListPartsOutput, uploaded_parts;
    complete_multipart_upload: CompleteMultipartUploadInput => CompleteMultipartUploadOutput, complete_upload;
    abort_multipart_upload: AbortMultipartUploadInput => AbortMultipartUploadOutput, abort_upload;
}
