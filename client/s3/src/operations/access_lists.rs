//! Access lists. They show what the file of access keys says, and cannot be changed.

use s3s::dto::{
    BucketCannedACL, GetBucketAclInput, GetBucketAclOutput, GetObjectAclInput, GetObjectAclOutput,
    Grant, Grantee, ObjectCannedACL, Permission, PutBucketAclInput, PutBucketAclOutput,
    PutObjectAclInput, PutObjectAclOutput, Type,
};
use s3s::{S3Result, s3_error as answer};

use super::get::find_object;
use crate::object_service::S3Call;
use crate::unsupported::{check_acl, refuse_feature};

const ALL_USERS: &str = "http://acs.amazonaws.com/groups/global/AllUsers";

impl S3Call {
    pub async fn get_bucket_acl(&self, input: GetBucketAclInput) -> S3Result<GetBucketAclOutput> {
        self.open_bucket(&input.bucket).await?;
        Ok(GetBucketAclOutput {
            grants: Some(self.grants(&input.bucket)),
            owner: self.owner(),
        })
    }

    pub async fn get_object_acl(&self, input: GetObjectAclInput) -> S3Result<GetObjectAclOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        find_object(&tree, &input.key, input.version_id.as_deref()).await?;
        Ok(GetObjectAclOutput {
            grants: Some(self.grants(&input.bucket)),
            owner: self.owner(),
            request_charged: None,
        })
    }

    pub async fn put_bucket_acl(&self, input: PutBucketAclInput) -> S3Result<PutBucketAclOutput> {
        refuse_feature(input.access_control_policy.is_some(), "an ACL document")?;
        self.open_bucket(&input.bucket).await?;
        self.check_unchanged(
            &input.bucket,
            input.acl.as_ref().map(BucketCannedACL::as_str),
        )?;
        Ok(PutBucketAclOutput::default())
    }

    pub async fn put_object_acl(&self, input: PutObjectAclInput) -> S3Result<PutObjectAclOutput> {
        refuse_feature(input.access_control_policy.is_some(), "an ACL document")?;
        let tree = self.open_bucket(&input.bucket).await?;
        find_object(&tree, &input.key, input.version_id.as_deref()).await?;
        self.check_unchanged(
            &input.bucket,
            input.acl.as_ref().map(ObjectCannedACL::as_str),
        )?;
        Ok(PutObjectAclOutput::default())
    }

    /// Accepts a canned access list only if it is the one that applies already.
    fn check_unchanged(&self, bucket: &str, acl: Option<&str>) -> S3Result<()> {
        match (self.is_public(bucket), acl) {
            (false, _) => check_acl(acl),
            (true, Some(ObjectCannedACL::PUBLIC_READ)) => Ok(()),
            (true, _) => Err(answer!(
                NotImplemented,
                "the bucket is public, and only the server's file of access keys can change that"
            )),
        }
    }

    fn grants(&self, bucket: &str) -> Vec<Grant> {
        let grant = |kind, permission, id: Option<String>, uri| Grant {
            grantee: Some(Grantee {
                display_name: id.clone(),
                email_address: None,
                id,
                type_: Type::from_static(kind),
                uri,
            }),
            permission: Some(Permission::from_static(permission)),
        };
        let owner = self.owner().and_then(|owner| owner.id);
        let owner = grant(Type::CANONICAL_USER, Permission::FULL_CONTROL, owner, None);
        let all = grant(Type::GROUP, Permission::READ, None, Some(ALL_USERS.into()));
        let all = self.is_public(bucket).then_some(all);
        std::iter::once(owner).chain(all).collect()
    }
}
