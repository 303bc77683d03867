//! The operations that are served.

use async_trait::async_trait;
use eggs_object_store::{KeyListing, KeyWalk, ObjectKey, ObjectTree};
use futures::future::try_join_all;
use hyper::header::HOST;
use hyper::{HeaderMap, Uri};
use parking_lot::Mutex;
use s3s::dto::{self, Owner};
use s3s::{S3, S3ErrorCode, S3Request, S3Response, S3Result, TrailingHeaders, s3_error as answer};

use crate::access_keys::AccessGate;
use crate::checked_body::{SentDocument, SentForm};
use crate::host_names::{BucketPlace, HostNames, possible_buckets};
use crate::s3_errors::{bucket_error, s3_error};

/// Serves the directories of a tree as buckets.
#[derive(Clone)]
pub struct ObjectService {
    tree: ObjectTree,
    pub gate: AccessGate,
    pub hosts: HostNames,
}

/// One request, without the fields of its operation.
pub struct S3Call {
    service: ObjectService,
    /// The access key; `None` for a request to a public bucket.
    key_id: Option<String>,
    pub headers: HeaderMap,
    pub form: Option<SentForm>,
    /// The headers that follow the body.
    pub trailers: Option<TrailingHeaders>,
    /// Headers of the answer that its type in s3s lacks.
    pub added: Mutex<HeaderMap>,
}

impl ObjectService {
    /// Serves a tree to clients with a key.
    pub const fn new(tree: ObjectTree, gate: AccessGate, hosts: HostNames) -> Self {
        Self { tree, gate, hosts }
    }

    /// A bucket as an access key sees it.
    pub async fn open_bucket(&self, key_id: Option<&str>, name: &str) -> S3Result<ObjectTree> {
        let path = self.bucket_path(key_id, name)?;
        self.tree.subtree(&path).await.map_err(bucket_error)
    }

    /// Where a bucket is. There is no way from an access key to another tree than its own.
    fn bucket_path(&self, key_id: Option<&str>, name: &str) -> S3Result<ObjectKey> {
        let path = match self.gate.keys().root_of(key_id)? {
            None => ObjectKey::new(name),
            Some(root) => ObjectKey::new(&format!("{root}/{name}")),
        };
        path.map_err(bucket_error)
    }

    /// Where a request names its bucket.
    pub fn find_place(&self, uri: &Uri, headers: &HeaderMap) -> BucketPlace {
        let host = headers.get(HOST).and_then(|value| value.to_str().ok());
        let host = host.or(uri.host());
        host.map_or(BucketPlace::Path, |host| self.hosts.find_place(host))
    }

    /// Refuses a request to an unknown host name, unless that cannot begin with a bucket.
    async fn check_host(&self, key_id: Option<&str>, name: &str) -> S3Result<()> {
        let Some(first) = possible_buckets(name).next() else {
            return Ok(());
        };
        let lookups = possible_buckets(name).map(|bucket| async move {
            match self.open_bucket(key_id, bucket).await {
                Err(error) if *error.code() == S3ErrorCode::NoSuchBucket => Ok(None),
                opened => opened.map(|_| Some(bucket)),
            }
        });
        let (bucket, reason) = match try_join_all(lookups).await?.into_iter().flatten().next() {
            Some(bucket) => (bucket, "that bucket exists".to_owned()),
            None => match self.hosts.find_doubt(name).await {
                Some(doubt) => (first, doubt.to_string()),
                None => return Ok(()),
            },
        };
        let domain = &name[bucket.len() + 1..];
        Err(answer!(
            InvalidRequest,
            "the host name {name} may begin with the bucket '{bucket}', because {reason}: if it \
             does, use path-style addresses or start eggss3 with --domain {domain}; otherwise \
             start it with --domain {name}"
        ))
    }

    /// Separates the fields of the operation from the rest of a request.
    async fn begin_call<T>(&self, request: S3Request<T>) -> S3Result<(S3Call, T)> {
        let key_id = request.credentials.map(|signed| signed.access_key);
        if let BucketPlace::Unknown(name) = self.find_place(&request.uri, &request.headers) {
            Box::pin(self.check_host(key_id.as_deref(), &name)).await?;
        }
        if let Some(document) = request.extensions.get::<SentDocument>() {
            document.check_integrity(&request.headers)?;
        }
        let call = S3Call {
            service: self.clone(),
            key_id,
            headers: request.headers,
            form: request.extensions.get().cloned(),
            trailers: request.trailing_headers,
            added: Mutex::default(),
        };
        call.check_owner("x-amz-expected-bucket-owner")?;
        call.check_owner("x-amz-source-expected-bucket-owner")?;
        Ok((call, request.input))
    }
}

impl S3Call {
    /// The directory that has the buckets of the caller.
    pub async fn bucket_root(&self) -> S3Result<ObjectTree> {
        let tree = &self.service.tree;
        match self.service.gate.keys().root_of(self.key_id.as_deref())? {
            None => Ok(tree.clone()),
            Some(root) => tree.subtree(root).await.map_err(bucket_error),
        }
    }

    pub async fn open_bucket(&self, name: &str) -> S3Result<ObjectTree> {
        self.service.open_bucket(self.key_id.as_deref(), name).await
    }

    /// Begins a listing of the current objects in a bucket of the caller.
    pub async fn list_bucket(&self, name: &str, listing: KeyListing<'_>) -> S3Result<KeyWalk> {
        let path = self.service.bucket_path(self.key_id.as_deref(), name)?;
        let walk = self.service.tree.list_subtree(&path, listing).await;
        walk.map_err(bucket_error)
    }

    /// Refuses a caller that expects another owner. An access key owns all buckets that it sees.
    fn check_owner(&self, header: &str) -> S3Result<()> {
        let owner = self.key_id.as_deref().unwrap_or_default();
        let expected = self.headers.get(header).filter(|id| !id.is_empty());
        if expected.is_none_or(|id| id == owner) {
            return Ok(());
        }
        Err(answer!(AccessDenied, "{header} must be the access key id"))
    }

    /// The owner of all that the caller sees.
    pub fn owner(&self) -> Option<Owner> {
        self.key_id.as_ref().map(|id| Owner {
            id: Some(id.clone()),
            display_name: Some(id.clone()),
        })
    }

    /// Returns true if a bucket of the caller can be read without a key.
    pub fn is_public(&self, bucket: &str) -> bool {
        let keys = self.service.gate.keys();
        keys.root_of(self.key_id.as_deref())
            .is_ok_and(|root| root.is_none())
            && keys.is_public(bucket)
    }
}

pub fn object_key(text: &str) -> S3Result<ObjectKey> {
    ObjectKey::new(text).map_err(s3_error)
}

/// Each operation is a method of [`S3Call`] with the same name, in `operations`. `request_rules`
/// lists it, too, with the parameters and headers that it accepts.
macro_rules! serve {
    ($($name:ident: $input:ident => $output:ident;)*) => {
        #[async_trait]
        impl S3 for ObjectService {
            $(
                async fn $name(
                    &self,
                    request: S3Request<dto::$input>,
                ) -> S3Result<S3Response<dto::$output>> {
                    let (call, input) = self.begin_call(request).await?;
                    let output = call.$name(input).await?;
                    Ok(S3Response::with_headers(output, call.added.into_inner()))
                }
            )*
        }
    };
}

serve! {
    abort_multipart_upload: AbortMultipartUploadInput => AbortMultipartUploadOutput;
    complete_multipart_upload: CompleteMultipartUploadInput => CompleteMultipartUploadOutput;
    copy_object: CopyObjectInput => CopyObjectOutput;
    create_bucket: CreateBucketInput => CreateBucketOutput;
    create_multipart_upload: CreateMultipartUploadInput => CreateMultipartUploadOutput;
    delete_bucket: DeleteBucketInput => DeleteBucketOutput;
    delete_bucket_cors: DeleteBucketCorsInput => DeleteBucketCorsOutput;
    delete_bucket_encryption: DeleteBucketEncryptionInput => DeleteBucketEncryptionOutput;
    delete_bucket_lifecycle: DeleteBucketLifecycleInput => DeleteBucketLifecycleOutput;
    delete_bucket_ownership_controls: DeleteBucketOwnershipControlsInput => DeleteBucketOwnershipControlsOutput;
    delete_bucket_policy: DeleteBucketPolicyInput => DeleteBucketPolicyOutput;
    delete_bucket_tagging: DeleteBucketTaggingInput => DeleteBucketTaggingOutput;
    delete_bucket_website: DeleteBucketWebsiteInput => DeleteBucketWebsiteOutput;
    delete_object: DeleteObjectInput => DeleteObjectOutput;
    delete_object_tagging: DeleteObjectTaggingInput => DeleteObjectTaggingOutput;
    delete_objects: DeleteObjectsInput => DeleteObjectsOutput;
    delete_public_access_block: DeletePublicAccessBlockInput => DeletePublicAccessBlockOutput;
    get_bucket_acl: GetBucketAclInput => GetBucketAclOutput;
    get_bucket_cors: GetBucketCorsInput => GetBucketCorsOutput;
    get_bucket_encryption: GetBucketEncryptionInput => GetBucketEncryptionOutput;
    get_bucket_lifecycle_configuration: GetBucketLifecycleConfigurationInput => GetBucketLifecycleConfigurationOutput;
    get_bucket_location: GetBucketLocationInput => GetBucketLocationOutput;
    get_bucket_ownership_controls: GetBucketOwnershipControlsInput => GetBucketOwnershipControlsOutput;
    get_bucket_policy: GetBucketPolicyInput => GetBucketPolicyOutput;
    get_bucket_tagging: GetBucketTaggingInput => GetBucketTaggingOutput;
    get_bucket_versioning: GetBucketVersioningInput => GetBucketVersioningOutput;
    get_bucket_website: GetBucketWebsiteInput => GetBucketWebsiteOutput;
    get_object: GetObjectInput => GetObjectOutput;
    get_object_acl: GetObjectAclInput => GetObjectAclOutput;
    get_object_attributes: GetObjectAttributesInput => GetObjectAttributesOutput;
    get_object_tagging: GetObjectTaggingInput => GetObjectTaggingOutput;
    get_public_access_block: GetPublicAccessBlockInput => GetPublicAccessBlockOutput;
    head_bucket: HeadBucketInput => HeadBucketOutput;
    head_object: HeadObjectInput => HeadObjectOutput;
    list_buckets: ListBucketsInput => ListBucketsOutput;
    list_multipart_uploads: ListMultipartUploadsInput => ListMultipartUploadsOutput;
    list_object_versions: ListObjectVersionsInput => ListObjectVersionsOutput;
    list_objects: ListObjectsInput => ListObjectsOutput;
    list_objects_v2: ListObjectsV2Input => ListObjectsV2Output;
    list_parts: ListPartsInput => ListPartsOutput;
    post_object: PostObjectInput => PostObjectOutput;
    put_bucket_acl: PutBucketAclInput => PutBucketAclOutput;
    put_bucket_cors: PutBucketCorsInput => PutBucketCorsOutput;
    put_bucket_encryption: PutBucketEncryptionInput => PutBucketEncryptionOutput;
    put_bucket_tagging: PutBucketTaggingInput => PutBucketTaggingOutput;
    put_bucket_versioning: PutBucketVersioningInput => PutBucketVersioningOutput;
    put_object: PutObjectInput => PutObjectOutput;
    put_object_acl: PutObjectAclInput => PutObjectAclOutput;
    put_object_tagging: PutObjectTaggingInput => PutObjectTaggingOutput;
    upload_part: UploadPartInput => UploadPartOutput;
    upload_part_copy: UploadPartCopyInput => UploadPartCopyOutput;
}
