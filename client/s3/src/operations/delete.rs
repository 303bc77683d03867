//! Deleting objects and versions.

use std::collections::BTreeMap;

use eggs_object_store::{KeyVersion, ObjectError, ObjectKey, ObjectTree, VersionId, Versioning};
use futures::stream::{self, StreamExt as _};
use s3s::dto::{
    DeleteObjectInput, DeleteObjectOutput, DeleteObjectsInput, DeleteObjectsOutput, DeletedObject,
    ETagCondition, Error, ObjectIdentifier,
};
use s3s::{S3Result, s3_error as answer};

use super::get::parse_version;
use crate::conditions::{
    DeleteConditions, RACES_MAX, conflict_error, describe_current, precondition_failed,
};
use crate::object_service::S3Call;
use crate::s3_errors::s3_error;

/// Most objects of one request, as in S3.
const OBJECTS_MAX: usize = 1000;
/// Keys deleted at the same time.
const IN_FLIGHT: usize = 16;

impl S3Call {
    pub async fn delete_object(&self, input: DeleteObjectInput) -> S3Result<DeleteObjectOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let conditions = DeleteConditions {
            matches: input.if_match,
            modified: input.if_match_last_modified_time,
            size: input.if_match_size,
        };
        let marker =
            delete_key(&tree, &input.key, input.version_id.as_deref(), &conditions).await?;
        Ok(DeleteObjectOutput {
            delete_marker: marker.map(|_| true),
            version_id: input.version_id.or(marker.map(|id| id.to_string())),
            request_charged: None,
        })
    }

    pub async fn delete_objects(&self, input: DeleteObjectsInput) -> S3Result<DeleteObjectsOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        if input.delete.objects.len() > OBJECTS_MAX {
            return Err(answer!(MalformedXML, "more than 1000 objects"));
        }
        // The versions of one key go one after the other.
        let mut keys: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (at, object) in input.delete.objects.into_iter().enumerate() {
            keys.entry(object.key.clone())
                .or_default()
                .push((at, object));
        }
        let each = keys.into_values().map(|versions| async {
            let mut outcomes = Vec::new();
            for (at, object) in versions {
                outcomes.push((at, delete_listed(&tree, object).await));
            }
            outcomes
        });
        let each = stream::iter(each.collect::<Vec<_>>());
        let mut outcomes = each.buffer_unordered(IN_FLIGHT).concat().await;
        outcomes.sort_by_key(|(at, _)| *at);
        let (mut deleted, mut errors) = (Vec::new(), Vec::new());
        for (_, outcome) in outcomes {
            match outcome {
                Ok(object) => deleted.push(object),
                Err(error) => errors.push(error),
            }
        }
        Ok(DeleteObjectsOutput {
            deleted: (input.delete.quiet != Some(true)).then_some(deleted),
            errors: Some(errors),
            request_charged: None,
        })
    }
}

async fn delete_listed(
    tree: &ObjectTree,
    object: ObjectIdentifier,
) -> Result<DeletedObject, Error> {
    let ObjectIdentifier {
        e_tag,
        key,
        last_modified_time: modified,
        size,
        version_id,
    } = object;
    let conditions = DeleteConditions {
        matches: e_tag.map(|tag| match tag.value() {
            "*" => ETagCondition::Any,
            _ => ETagCondition::ETag(tag),
        }),
        modified,
        size,
    };
    match delete_key(tree, &key, version_id.as_deref(), &conditions).await {
        Ok(marker) => Ok(DeletedObject {
            delete_marker: marker.map(|_| true),
            delete_marker_version_id: marker.map(|id| id.to_string()),
            key: Some(key),
            version_id,
        }),
        Err(error) => Err(Error {
            code: Some(error.code().as_str().to_owned()),
            key: Some(key),
            message: error.message().map(ToOwned::to_owned),
            version_id,
        }),
    }
}

/// Returns the id of the delete marker that was made or removed. Deleting a key that never was
/// there is no error, even under a condition.
async fn delete_key(
    tree: &ObjectTree,
    key: &str,
    version: Option<&str>,
    conditions: &DeleteConditions,
) -> S3Result<Option<VersionId>> {
    let version = version.map(parse_version).transpose()?;
    let Ok(key) = ObjectKey::new(key) else {
        return Ok(None); // no object has such a key
    };
    if version.is_none() && *conditions == DeleteConditions::default() {
        return tree.delete(&key, None).await.map_err(s3_error);
    }
    for _ in 0..RACES_MAX {
        let deleted = match version {
            None => {
                let Some(object) = describe_current(tree, &key).await? else {
                    return check_deleted(tree, &key, conditions).await.map(|()| None);
                };
                conditions.check(&object)?;
                tree.delete(&key, Some(&object)).await
            }
            Some(id) => {
                let Some(found) = tree.get_version(&key, id).await.map_err(s3_error)? else {
                    return check_gone(tree, &key, id).await.map(|()| None);
                };
                let marker = match &found {
                    KeyVersion::Object(object) => conditions.check(object).map(|()| None)?,
                    KeyVersion::Marker { .. } => Some(id),
                };
                tree.delete_version(&key, &found).await.map(|()| marker)
            }
        };
        match deleted {
            Err(ObjectError::Changed { .. }) => {}
            deleted => return deleted.map_err(s3_error),
        }
    }
    Err(conflict_error())
}

/// A delete marker has no ETag, size or time that a condition could name.
async fn check_deleted(
    tree: &ObjectTree,
    key: &ObjectKey,
    conditions: &DeleteConditions,
) -> S3Result<()> {
    let any = DeleteConditions {
        matches: Some(ETagCondition::Any),
        ..DeleteConditions::default()
    };
    if tree.versioning() == Versioning::Off || *conditions == any {
        return Ok(());
    }
    let history = tree.history(key).await.map_err(s3_error)?;
    match history.entries.is_empty() {
        true => Ok(()),
        false => Err(precondition_failed("If-Match")),
    }
}

/// A change on a mount gives the content before it another id, but the first id still reads it.
async fn check_gone(tree: &ObjectTree, key: &ObjectKey, id: VersionId) -> S3Result<()> {
    let VersionId::Content(content) = id else {
        return Ok(());
    };
    match tree.find_version(key, content).await {
        Err(ObjectError::NotFound { .. }) => Ok(()),
        Err(error) => Err(s3_error(error)),
        Ok(_) => Err(answer!(
            InvalidRequest,
            "a mount has changed '{key}', so this content has another id: list the versions"
        )),
    }
}
