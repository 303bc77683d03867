//! Buckets are directories.

use eggs_object_store::{ObjectError, ObjectKey};
use s3s::dto::{
    Bucket, BucketCannedACL, CreateBucketConfiguration, CreateBucketInput, CreateBucketOutput,
    DeleteBucketInput, DeleteBucketOutput, GetBucketLocationInput, GetBucketLocationOutput,
    HeadBucketInput, HeadBucketOutput, ListBucketsInput, ListBucketsOutput,
};
use s3s::path::check_bucket_name;
use s3s::{S3Result, s3_error as answer};

use super::bucket_settings::{TAGS_MAX, TAGS_SETTING};
use super::tags::checked_tags;
use crate::object_service::S3Call;
use crate::s3_errors::{bucket_error, s3_error};
use crate::translate::{key_of, timestamp, token_of};
use crate::unsupported::{check_acl, refuse_feature};

/// The setting of a bucket that has the region which its maker has named. It is only a label.
const LOCATION: &str = "location";

impl S3Call {
    /// Directories whose names no bucket may have are left out.
    pub async fn list_buckets(&self, input: ListBucketsInput) -> S3Result<ListBucketsOutput> {
        refuse_feature(input.bucket_region.is_some(), "bucket-region")?;
        let max = match input.max_buckets.map(usize::try_from) {
            None => usize::MAX,
            Some(Ok(max @ 1..)) => max,
            Some(_) => return Err(answer!(InvalidArgument, "max-buckets is below 1")),
        };
        let after = key_of(input.continuation_token.as_deref().unwrap_or_default())?;
        let begin = input.prefix.as_deref().unwrap_or_default();
        let mut found = self
            .bucket_root()
            .await?
            .list_subtrees()
            .await
            .map_err(s3_error)?;
        found.retain(|(name, _)| {
            check_bucket_name(name) && name.starts_with(begin) && *name > after
        });
        let is_truncated = found.len() > max;
        found.truncate(max);
        let last = found.last().filter(|_| is_truncated);
        let continuation_token = last.map(|(name, _)| token_of(name));
        let buckets = found.into_iter().map(|(name, created)| Bucket {
            name: Some(name),
            creation_date: Some(timestamp(created)),
            ..Bucket::default()
        });
        Ok(ListBucketsOutput {
            buckets: Some(buckets.collect()),
            continuation_token,
            owner: self.owner(),
            prefix: input.prefix,
        })
    }

    pub async fn create_bucket(&self, input: CreateBucketInput) -> S3Result<CreateBucketOutput> {
        let wants_lock = input.object_lock_enabled_for_bucket == Some(true);
        refuse_feature(wants_lock, "object lock")?;
        let CreateBucketConfiguration {
            bucket,
            location,
            location_constraint,
            tags,
        } = input.create_bucket_configuration.unwrap_or_default();
        refuse_feature(bucket.is_some() || location.is_some(), "a directory bucket")?;
        let tags = checked_tags(tags.unwrap_or_default(), TAGS_MAX)?;
        check_acl(input.acl.as_ref().map(BucketCannedACL::as_str))?;
        let region = location_constraint.map(|region| region.as_str().to_owned());
        let region = region.filter(|region| !matches!(region.as_str(), "" | "us-east-1"));
        let tree = self.bucket_root().await?;
        let name = ObjectKey::new(&input.bucket).map_err(bucket_error)?;
        match tree.make_subtree(&name).await {
            // In its default region, S3 lets the owner make a bucket again. Its tags stay then, so
            // a request with tags would not be carried out.
            Err(ObjectError::Exists { .. }) if region.is_none() && tags.is_empty() => {}
            Err(ObjectError::InTheWay { .. }) => {
                return Err(answer!(BucketAlreadyExists, "a file has this name"));
            }
            made => made.map_err(bucket_error)?,
        }
        if let Some(region) = region {
            let made = tree.subtree(&name).await.map_err(bucket_error)?;
            let set = made.set_setting(LOCATION, Some(&region)).await;
            set.map_err(s3_error)?;
        }
        if !tags.is_empty() {
            let made = tree.subtree(&name).await.map_err(bucket_error)?;
            let set = made.set_setting(TAGS_SETTING, Some(&tags)).await;
            set.map_err(s3_error)?;
        }
        Ok(CreateBucketOutput {
            location: Some(format!("/{name}")),
            bucket_arn: None,
        })
    }

    pub async fn delete_bucket(&self, input: DeleteBucketInput) -> S3Result<DeleteBucketOutput> {
        let name = ObjectKey::new(&input.bucket).map_err(bucket_error)?;
        let removed = self.bucket_root().await?.remove_subtree(&name).await;
        removed.map_err(bucket_error)?;
        Ok(DeleteBucketOutput::default())
    }

    pub async fn head_bucket(&self, input: HeadBucketInput) -> S3Result<HeadBucketOutput> {
        self.open_bucket(&input.bucket).await?;
        Ok(HeadBucketOutput::default())
    }

    /// No location stands for the default region, which clients assume.
    pub async fn get_bucket_location(
        &self,
        input: GetBucketLocationInput,
    ) -> S3Result<GetBucketLocationOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let region: Option<String> = tree.read_setting(LOCATION).await.map_err(s3_error)?;
        Ok(GetBucketLocationOutput {
            location_constraint: region.map(Into::into),
        })
    }
}
