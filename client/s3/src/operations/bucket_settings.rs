//! Versioning, tags and CORS rules of buckets. They are extended attributes of their directories.

use eggs_object_store::{ObjectTags, Versioning, VersioningChange};
use s3s::dto::{
    BucketVersioningStatus, DeleteBucketCorsInput, DeleteBucketCorsOutput,
    DeleteBucketTaggingInput, DeleteBucketTaggingOutput, GetBucketCorsInput, GetBucketCorsOutput,
    GetBucketTaggingInput, GetBucketTaggingOutput, GetBucketVersioningInput,
    GetBucketVersioningOutput, MFADelete, PutBucketCorsInput, PutBucketCorsOutput,
    PutBucketTaggingInput, PutBucketTaggingOutput, PutBucketVersioningInput,
    PutBucketVersioningOutput, VersioningConfiguration,
};
use s3s::{S3Result, s3_error as answer};

use super::tags::{checked_tags, tag_set};
use crate::cors::{CORS_SETTING, CorsRule, checked_rules};
use crate::object_service::S3Call;
use crate::s3_errors::s3_error;
use crate::unsupported::refuse_feature;

pub(super) const TAGS_SETTING: &str = "tags";
/// Most tags of a bucket, as in S3.
pub(super) const TAGS_MAX: usize = 50;

impl S3Call {
    pub async fn get_bucket_versioning(
        &self,
        input: GetBucketVersioningInput,
    ) -> S3Result<GetBucketVersioningOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let status = match tree.versioning() {
            Versioning::Off => None,
            Versioning::Enabled { .. } => Some(BucketVersioningStatus::ENABLED),
            Versioning::Suspended { .. } => Some(BucketVersioningStatus::SUSPENDED),
        };
        Ok(GetBucketVersioningOutput {
            mfa_delete: None,
            status: status.map(BucketVersioningStatus::from_static),
        })
    }

    pub async fn put_bucket_versioning(
        &self,
        input: PutBucketVersioningInput,
    ) -> S3Result<PutBucketVersioningOutput> {
        let VersioningConfiguration { mfa_delete, status } = input.versioning_configuration;
        let wants_mfa = mfa_delete.is_some_and(|wanted| wanted.as_str() != MFADelete::DISABLED);
        refuse_feature(wants_mfa, "MFA delete")?;
        let change = match status.as_ref().map(BucketVersioningStatus::as_str) {
            Some(BucketVersioningStatus::ENABLED) => VersioningChange::Enable,
            Some(BucketVersioningStatus::SUSPENDED) => VersioningChange::Suspend,
            Some(_) | None => {
                return Err(answer!(MalformedXML, "Status must be Enabled or Suspended"));
            }
        };
        let tree = self.open_bucket(&input.bucket).await?;
        tree.change_versioning(change).await.map_err(s3_error)?;
        Ok(PutBucketVersioningOutput::default())
    }

    pub async fn get_bucket_tagging(
        &self,
        input: GetBucketTaggingInput,
    ) -> S3Result<GetBucketTaggingOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let tags: Option<ObjectTags> = tree.read_setting(TAGS_SETTING).await.map_err(s3_error)?;
        let tags = tags.ok_or_else(|| answer!(NoSuchTagSet, "the bucket has no tags"))?;
        let tag_set = tag_set(tags);
        Ok(GetBucketTaggingOutput { tag_set })
    }

    pub async fn put_bucket_tagging(
        &self,
        input: PutBucketTaggingInput,
    ) -> S3Result<PutBucketTaggingOutput> {
        let tags = checked_tags(input.tagging.tag_set, TAGS_MAX)?;
        let tree = self.open_bucket(&input.bucket).await?;
        let set = tree.set_setting(TAGS_SETTING, Some(&tags)).await;
        set.map_err(s3_error)?;
        Ok(PutBucketTaggingOutput::default())
    }

    pub async fn delete_bucket_tagging(
        &self,
        input: DeleteBucketTaggingInput,
    ) -> S3Result<DeleteBucketTaggingOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let removed = tree.set_setting(TAGS_SETTING, None::<&()>).await;
        removed.map_err(s3_error)?;
        Ok(DeleteBucketTaggingOutput::default())
    }

    pub async fn get_bucket_cors(
        &self,
        input: GetBucketCorsInput,
    ) -> S3Result<GetBucketCorsOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let rules: Option<Vec<CorsRule>> =
            tree.read_setting(CORS_SETTING).await.map_err(s3_error)?;
        let rules = rules.ok_or_else(|| answer!(NoSuchCORSConfiguration))?;
        Ok(GetBucketCorsOutput {
            cors_rules: Some(rules.into_iter().map(Into::into).collect()),
        })
    }

    pub async fn put_bucket_cors(
        &self,
        input: PutBucketCorsInput,
    ) -> S3Result<PutBucketCorsOutput> {
        let rules = checked_rules(input.cors_configuration.cors_rules)?;
        let tree = self.open_bucket(&input.bucket).await?;
        let set = tree.set_setting(CORS_SETTING, Some(&rules)).await;
        set.map_err(s3_error)?;
        Ok(PutBucketCorsOutput::default())
    }

    pub async fn delete_bucket_cors(
        &self,
        input: DeleteBucketCorsInput,
    ) -> S3Result<DeleteBucketCorsOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let removed = tree.set_setting(CORS_SETTING, None::<&()>).await;
        removed.map_err(s3_error)?;
        Ok(DeleteBucketCorsOutput::default())
    }
}
