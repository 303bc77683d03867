//! Refuses fields that ask for unsupported features. For example, a client must not believe that an
//! object is encrypted.

use s3s::dto::{ObjectCannedACL, StorageClass};
use s3s::{S3Result, s3_error as answer};

/// Refuses a request that asks for a feature which this server lacks.
pub fn refuse_feature(is_requested: bool, feature: &str) -> S3Result<()> {
    match is_requested {
        true => Err(answer!(NotImplemented, "{feature} is not supported")),
        false => Ok(()),
    }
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
            "this server does not support ACLs: its file of access keys defines all permissions"
        )),
    }
}

/// Accepts what a new object asks for if it is what every object gets.
pub fn check_storage(
    acl: Option<ObjectCannedACL>,
    class: Option<StorageClass>,
    bucket_key: Option<bool>,
) -> S3Result<()> {
    refuse_feature(bucket_key == Some(true), "encryption")?;
    check_acl(acl.as_ref().map(ObjectCannedACL::as_str))?;
    match class.as_ref().map(StorageClass::as_str) {
        None | Some(StorageClass::STANDARD) => Ok(()),
        Some(_) => Err(answer!(
            NotImplemented,
            "the only storage class is STANDARD: the policies of a directory choose its disks"
        )),
    }
}
