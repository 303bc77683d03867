//! Refuses fields that ask for unsupported features. For example, a client must not believe that an
//! object is encrypted.

use s3s::dto::{ObjectCannedACL, StorageClass};
use s3s::{S3Error, S3Result, s3_error as answer};

/// The answer to a request with a field that its operation only accepts as absent.
pub fn unsupported() -> S3Error {
    answer!(
        NotImplemented,
        "this server has no encryption, object lock, grants, MFA, redirects, appends, regions \
         or archives, and the request asks for one of them"
    )
}

/// Accepts the canned access lists that give rights to the owner alone.
pub fn check_acl(acl: Option<&str>) -> S3Result<()> {
    match acl {
        None
        | Some(
            ObjectCannedACL::PRIVATE
            | ObjectCannedACL::BUCKET_OWNER_READ
            | ObjectCannedACL::BUCKET_OWNER_FULL_CONTROL,
        ) => Ok(()),
        Some(_) => Err(answer!(
            NotImplemented,
            "this server has no access lists: its file of access keys says who may read"
        )),
    }
}

/// Accepts what a new object asks for if it is what every object gets.
pub fn check_storage(acl: Option<ObjectCannedACL>, class: Option<StorageClass>) -> S3Result<()> {
    check_acl(acl.as_ref().map(ObjectCannedACL::as_str))?;
    match class.as_ref().map(StorageClass::as_str) {
        None | Some(StorageClass::STANDARD) => Ok(()),
        Some(_) => Err(answer!(
            NotImplemented,
            "the only storage class is STANDARD: the policies of a directory choose its disks"
        )),
    }
}
