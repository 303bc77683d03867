//! Settings that no bucket has. Tools read or delete them for each new bucket, and both succeed as
//! they do at Amazon. A request that sets one is refused.

use hyper::StatusCode;
use s3s::{S3Error, S3ErrorCode, S3Result, dto};

use crate::object_service::S3Call;
use crate::unsupported::refuse_feature;

macro_rules! absent_settings {
    ($($code:literal: $get:ident($get_input:ident) -> $get_output:ident,
        $delete:ident($delete_input:ident) -> $delete_output:ident;)*) => {
        impl S3Call {
            $(
                pub async fn $get(&self, input: dto::$get_input) -> S3Result<dto::$get_output> {
                    self.open_bucket(&input.bucket).await?;
                    Err(absence_error($code))
                }

                pub async fn $delete(
                    &self,
                    input: dto::$delete_input,
                ) -> S3Result<dto::$delete_output> {
                    self.open_bucket(&input.bucket).await?;
                    Ok(dto::$delete_output::default())
                }
            )*
        }
    };
}

absent_settings! {
    "NoSuchBucketPolicy":
        get_bucket_policy(GetBucketPolicyInput) -> GetBucketPolicyOutput,
        delete_bucket_policy(DeleteBucketPolicyInput) -> DeleteBucketPolicyOutput;
    "NoSuchLifecycleConfiguration":
        get_bucket_lifecycle_configuration(GetBucketLifecycleConfigurationInput)
            -> GetBucketLifecycleConfigurationOutput,
        delete_bucket_lifecycle(DeleteBucketLifecycleInput) -> DeleteBucketLifecycleOutput;
    "NoSuchPublicAccessBlockConfiguration":
        get_public_access_block(GetPublicAccessBlockInput) -> GetPublicAccessBlockOutput,
        delete_public_access_block(DeletePublicAccessBlockInput) -> DeletePublicAccessBlockOutput;
    "NoSuchWebsiteConfiguration":
        get_bucket_website(GetBucketWebsiteInput) -> GetBucketWebsiteOutput,
        delete_bucket_website(DeleteBucketWebsiteInput) -> DeleteBucketWebsiteOutput;
    "OwnershipControlsNotFoundError":
        get_bucket_ownership_controls(GetBucketOwnershipControlsInput)
            -> GetBucketOwnershipControlsOutput,
        delete_bucket_ownership_controls(DeleteBucketOwnershipControlsInput)
            -> DeleteBucketOwnershipControlsOutput;
    "ServerSideEncryptionConfigurationNotFoundError":
        get_bucket_encryption(GetBucketEncryptionInput) -> GetBucketEncryptionOutput,
        delete_bucket_encryption(DeleteBucketEncryptionInput) -> DeleteBucketEncryptionOutput;
}

impl S3Call {
    /// Accepts rules that only block or permit the keys of clients. The server refuses such keys
    /// in any case.
    pub async fn put_bucket_encryption(
        &self,
        input: dto::PutBucketEncryptionInput,
    ) -> S3Result<dto::PutBucketEncryptionOutput> {
        let mut rules = input.server_side_encryption_configuration.rules.iter();
        let encrypts = rules.any(|rule| {
            rule.apply_server_side_encryption_by_default.is_some()
                || rule.bucket_key_enabled == Some(true)
        });
        refuse_feature(encrypts, "encryption")?;
        self.open_bucket(&input.bucket).await?;
        Ok(dto::PutBucketEncryptionOutput::default())
    }
}

fn absence_error(code: &'static str) -> S3Error {
    let code = S3ErrorCode::Custom(code.into());
    let mut error = S3Error::with_message(code, "no bucket of this server has that setting");
    error.set_status_code(StatusCode::NOT_FOUND);
    error
}
