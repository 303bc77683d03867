//! Which operations are served, who may call them, and what a request may contain.
//!
//! s3s drops the headers and query parameters that it does not know. A newer client would be told
//! "done" for a request that was not carried out: to s3s, `PUT /bucket/key?renameObject` stores an
//! empty object. So the server refuses a change that has anything unknown in it.

use std::time::SystemTime;

use hyper::HeaderMap;
use s3s::{S3Result, s3_error as answer};

use crate::conditions::whole_seconds;

/// Who may call an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AccessLevel {
    /// Any client, if the bucket is public.
    Public,
    /// Any access key.
    Read,
    /// An access key that may write.
    Write,
}

use AccessLevel::{Public, Read, Write};

/// Each operation with its query parameters and, if it writes, its conditions.
const OPERATIONS: [(&str, AccessLevel, &str); 51] = [
    ("AbortMultipartUpload", Write, "uploadId"),
    (
        "CompleteMultipartUpload",
        Write,
        "uploadId if-match if-none-match",
    ),
    // No object has annotations, so a copy has none under either directive.
    (
        "CopyObject",
        Write,
        "if-match if-none-match x-amz-object-annotation-directive",
    ),
    ("CreateBucket", Write, ""),
    ("CreateMultipartUpload", Write, "uploads"),
    ("DeleteBucket", Write, ""),
    ("DeleteBucketCors", Write, "cors"),
    ("DeleteBucketEncryption", Write, "encryption"),
    ("DeleteBucketLifecycle", Write, "lifecycle"),
    ("DeleteBucketOwnershipControls", Write, "ownershipControls"),
    ("DeleteBucketPolicy", Write, "policy"),
    ("DeleteBucketTagging", Write, "tagging"),
    ("DeleteBucketWebsite", Write, "website"),
    (
        "DeleteObject",
        Write,
        "versionId if-match x-amz-if-match-last-modified-time x-amz-if-match-size",
    ),
    ("DeleteObjectTagging", Write, "tagging versionId"),
    ("DeleteObjects", Write, "delete"),
    ("DeletePublicAccessBlock", Write, "publicAccessBlock"),
    ("GetBucketAcl", Read, "acl"),
    ("GetBucketCors", Read, "cors"),
    ("GetBucketEncryption", Read, "encryption"),
    ("GetBucketLifecycleConfiguration", Read, "lifecycle"),
    ("GetBucketLocation", Public, "location"),
    ("GetBucketOwnershipControls", Read, "ownershipControls"),
    ("GetBucketPolicy", Read, "policy"),
    ("GetBucketTagging", Read, "tagging"),
    ("GetBucketVersioning", Read, "versioning"),
    ("GetBucketWebsite", Read, "website"),
    ("GetObject", Public, ""),
    ("GetObjectAcl", Read, "acl"),
    ("GetObjectAttributes", Read, "attributes"),
    ("GetObjectTagging", Read, "tagging"),
    ("GetPublicAccessBlock", Read, "publicAccessBlock"),
    ("HeadBucket", Public, ""),
    ("HeadObject", Public, ""),
    ("ListBuckets", Read, ""),
    ("ListMultipartUploads", Read, "uploads"),
    ("ListObjectVersions", Read, "versions"),
    ("ListObjects", Public, ""),
    ("ListObjectsV2", Public, ""),
    ("ListParts", Read, ""),
    ("PostObject", Write, ""),
    ("PutBucketAcl", Write, "acl"),
    ("PutBucketCors", Write, "cors"),
    ("PutBucketEncryption", Write, "encryption"),
    ("PutBucketTagging", Write, "tagging"),
    ("PutBucketVersioning", Write, "versioning"),
    ("PutObject", Write, "if-match if-none-match"),
    ("PutObjectAcl", Write, "acl versionId"),
    ("PutObjectTagging", Write, "tagging versionId"),
    ("UploadPart", Write, "uploadId partNumber"),
    (
        "UploadPartCopy",
        Write,
        "uploadId partNumber x-amz-copy-source-range",
    ),
];
/// Query parameters of signatures, the name of the operation, which some SDKs add, and the headers
/// that a client wants in the answer, which mean nothing to a change.
const SIGNING: &str = "x-id AWSAccessKeyId Expires Signature content-md5 content-type response-";
/// The longest time for which a signature holds, as at Amazon.
const LIFETIME_MAX_S: i64 = 7 * 24 * 3600;
/// By how much the clock of a client may be ahead, as for its other signatures.
const SKEW_MAX_S: i64 = 15 * 60;
/// Query parameters that clients send with an empty value in reads.
const MAY_BE_EMPTY: &str = "continuation-token delimiter encoding-type key-marker marker prefix \
    start-after upload-id-marker version-id-marker";
/// Standard headers that make a change conditional or partial.
const CONDITIONS: &str =
    "content-range if-match if-modified-since if-none-match if-range if-unmodified-since";
/// The headers of changes that the operations look at, or that only describe the client or its
/// signature, without `x-amz-`. A name that ends with `-` is a prefix.
const HEADERS: &str = "acl api-version bucket-object-lock-enabled bypass-governance-retention \
    checksum-algorithm checksum-crc32 checksum-crc32c checksum-crc64nvme checksum-mode \
    checksum-sha1 checksum-sha256 checksum-type content-sha256 copy-source copy-source-if-match \
    copy-source-if-modified-since copy-source-if-none-match copy-source-if-unmodified-since \
    date decoded-content-length expected-bucket-owner meta- metadata-directive mp-object-size \
    object-ownership request-payer sdk-checksum-algorithm security-token \
    server-side-encryption-bucket-key-enabled source-expected-bucket-owner storage-class tagging \
    tagging-directive trailer user-agent";
/// The prefix of the only headers that a read must not have: the key of an encrypted object.
const CUSTOMER_KEY: &str = "x-amz-server-side-encryption-customer-";

/// The elements of the XML documents that the operations look at.
const ELEMENTS: &str = "AllowedHeader AllowedMethod AllowedOrigin BlockedEncryptionTypes \
    BucketKeyEnabled CORSConfiguration CORSRule CreateBucketConfiguration Delete ETag \
    EncryptionType ExposeHeader ID Key LastModifiedTime LocationConstraint MaxAgeSeconds MfaDelete \
    Object Quiet Rule ServerSideEncryptionConfiguration Size Status Tag TagSet Tagging Tags Value \
    VersionId VersioningConfiguration ?xml";

fn is_listed(list: &str, name: &str) -> bool {
    let mut all = list.split(' ').filter(|known| !known.is_empty());
    all.any(|known| name == known || known.ends_with('-') && name.starts_with(known))
}

pub fn query_parameters(query: Option<&str>) -> form_urlencoded::Parse<'_> {
    form_urlencoded::parse(query.unwrap_or_default().as_bytes())
}

/// Who may make a request. Old versions and chosen headers in the answer are not public.
pub fn access_level(operation: &str, query: Option<&str>) -> AccessLevel {
    let found = OPERATIONS.iter().find(|(name, _, _)| *name == operation);
    let level = found.map_or(Read, |(_, level, _)| *level); // s3s refuses the others
    let is_private =
        query_parameters(query).any(|(name, _)| is_listed("versionId response-", &name));
    level.max(if is_private { Read } else { Public })
}

/// Refuses a request that asks for anything unknown. A read may have unknown headers, and unknown
/// parameters with a value: web pages add such parameters to get past caches.
pub fn refuse_unknown(operation: &str, query: Option<&str>, headers: &HeaderMap) -> S3Result<()> {
    let found = OPERATIONS.iter().find(|(name, _, _)| *name == operation);
    let Some((_, level, own)) = found else {
        return Err(answer!(
            NotImplemented,
            "this server does not support the operation {operation}"
        ));
    };
    let is_unknown = |name: &str, value: &str| {
        let is_header = name.to_ascii_lowercase().starts_with("x-amz-"); // see `http_service`
        let is_subresource = value.is_empty() && name.starts_with(char::is_alphabetic);
        let is_tolerated = *level != Write && (!is_subresource || is_listed(MAY_BE_EMPTY, name));
        !(is_listed(own, name) || is_listed(SIGNING, name) || is_header || is_tolerated)
    };
    let parameter = query_parameters(query).find(|(name, value)| is_unknown(name, value));
    let mut names = headers.keys().map(|name| name.as_str());
    let header = names.find(|name| {
        // s3s takes an empty condition for none.
        let is_own = is_listed(own, name) && !headers[*name].is_empty();
        match name.strip_prefix("x-amz-") {
            Some(short) => !is_own && !is_listed(HEADERS, short),
            None => !is_own && is_listed(CONDITIONS, name),
        }
    });
    let mut names = headers.keys().map(|name| name.as_str());
    let refused_read =
        names.find(|name| is_listed(CUSTOMER_KEY, name) && !headers[*name].is_empty());
    let header = header.filter(|_| *level == Write).or(refused_read);
    let parameter = parameter.as_ref().map(|(name, _)| name.as_ref());
    match parameter.or(header) {
        Some(name) => Err(answer!(
            NotImplemented,
            "this server does not support '{name}' in {operation}"
        )),
        None => Ok(()),
    }
}

/// Refuses a signature that holds until this time, in seconds since 1970, if that is too long.
pub fn check_lifetime(end_s: i64) -> S3Result<()> {
    let now_s = whole_seconds(&SystemTime::now().into());
    match end_s.saturating_sub(now_s) <= LIFETIME_MAX_S + SKEW_MAX_S {
        true => Ok(()),
        false => Err(answer!(
            AccessDenied,
            "a signature may hold for at most seven days; sign with an earlier expiry"
        )),
    }
}

/// Refuses a presigned URL of version 2 that holds for too long. s3s checks those of version 4.
pub fn check_expiry(query: Option<&str>) -> S3Result<()> {
    if !query_parameters(query).any(|(name, _)| name == "Signature") {
        return Ok(());
    }
    let mut ends = query_parameters(query).filter(|(name, _)| name == "Expires");
    ends.try_for_each(|(_, end)| check_lifetime(end.parse().unwrap_or(i64::MAX)))
}

/// Refuses a document with parts that s3s would skip: unknown elements and CDATA sections.
pub fn refuse_unknown_elements(document: &[u8]) -> S3Result<()> {
    let document = String::from_utf8_lossy(document);
    let is_end = |letter: char| letter.is_whitespace() || matches!(letter, '>' | '/');
    let tags = document.split('<').skip(1);
    let mut names = tags.filter_map(|tag| tag.split(is_end).next());
    match names.find(|name| !name.is_empty() && !is_listed(ELEMENTS, name)) {
        Some(name) => Err(answer!(
            NotImplemented,
            "this server does not support the XML element '{name:.64}'"
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_refused(operation: &str, query: &str, header: &'static str) -> bool {
        let headers = HeaderMap::from_iter([(header.parse().unwrap(), "1".parse().unwrap())]);
        refuse_unknown(operation, Some(query), &headers).is_err()
    }

    #[test]
    fn unsupported_features_are_refused_before_the_operation() {
        let is_refused = |operation, name: &str| {
            let header = (format!("x-amz-{name}").parse().unwrap(), 1.into());
            refuse_unknown(operation, None, &HeaderMap::from_iter([header])).is_err()
        };
        let of_changes = [
            "copy-source-server-side-encryption-customer-algorithm",
            "copy-source-server-side-encryption-customer-key",
            "copy-source-server-side-encryption-customer-key-md5",
            "grant-full-control",
            "grant-read",
            "grant-read-acp",
            "grant-write",
            "grant-write-acp",
            "if-match-initiated-time",
            "mfa",
            "object-lock-legal-hold",
            "object-lock-mode",
            "object-lock-retain-until-date",
            "server-side-encryption",
            "server-side-encryption-aws-kms-key-id",
            "server-side-encryption-context",
            "website-redirect-location",
            "write-offset-bytes",
        ];
        for (operation, level, _) in OPERATIONS {
            for part in ["algorithm", "key", "key-md5"] {
                let name = format!("server-side-encryption-customer-{part}");
                assert!(is_refused(operation, &name), "{operation} {name}");
            }
            for name in of_changes {
                assert_eq!(
                    is_refused(operation, name),
                    level == Write,
                    "{operation} {name}"
                );
            }
        }
    }

    #[test]
    fn changes_with_unknown_parts_are_refused() {
        assert!(!is_refused("PutObject", "x-id=PutObject", "x-amz-meta-a"));
        assert!(!is_refused("PutObject", "response-content-type=a", "host"));
        assert!(!is_refused("CopyObject", "", "if-none-match"));
        assert!(is_refused("PutObject", "renameObject", "host"));
        assert!(is_refused("PutObject", "versionId=1", "host"));
        assert!(is_refused("PutObject", "", "x-amz-checksum-sha512"));
        assert!(is_refused("PutObject", "", "x-amz-server-side-encryption"));
        assert!(is_refused("PutObject", "", "if-unmodified-since"));
        assert!(is_refused("UploadPart", "", "if-match"));
        assert!(is_refused("CopyObject", "", "x-amz-copy-source-range"));
        assert!(is_refused("DeleteObjects", "", "x-amz-if-match-size"));
        assert!(!is_refused("DeleteObject", "", "x-amz-if-match-size"));
        assert!(is_refused("DeleteBucket", "somethingNew", "host"));
        assert!(is_refused("PutBucketPolicy", "policy", "host"));
    }

    #[test]
    fn reads_are_refused_only_for_unknown_subresources() {
        assert!(!is_refused("GetObject", "v=2&1700000000", "x-amz-te"));
        assert!(!is_refused("ListObjects", "prefix=&delimiter=", "host"));
        assert!(is_refused("ListObjects", "somethingNew", "host"));
    }

    #[test]
    fn documents_with_unknown_elements_are_refused() {
        let known = r#"<?xml version="1.0"?><Delete xmlns="x"><Object><Key/></Object></Delete>"#;
        assert!(refuse_unknown_elements(known.as_bytes()).is_ok());
        assert!(refuse_unknown_elements(b"<CreateBucketConfiguration><Location>").is_err());
    }

    #[test]
    fn only_current_objects_are_public() {
        assert_eq!(access_level("GetObject", Some("partNumber=1")), Public);
        assert_eq!(access_level("GetObject", Some("version%49d=1")), Read);
        assert_eq!(access_level("GetObject", Some("response-expires=1")), Read);
        assert_eq!(access_level("ListObjectVersions", None), Read);
        assert_eq!(access_level("PutObject", None), Write);
    }
}
