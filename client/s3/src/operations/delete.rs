//! Deleting objects.

use eggs_object_store::{ObjectError, ObjectKey, ObjectTree};
use futures::stream::{self, StreamExt as _};
use s3s::dto::{
    DeleteObjectInput, DeleteObjectOutput, DeleteObjectsInput, DeleteObjectsOutput, DeletedObject,
    Error, ObjectIdentifier,
};
use s3s::{S3Request, S3Result, s3_error as answer};

use super::versions::MARKER_PREFIX;
use crate::object_service::{ObjectService, object_key};
use crate::s3_errors::s3_error;

/// Most objects of one request, as in S3.
const OBJECTS_MAX: usize = 1000;
/// Objects deleted at the same time.
const IN_FLIGHT: usize = 16;

impl ObjectService {
    pub async fn remove_object(
        &self,
        request: S3Request<DeleteObjectInput>,
    ) -> S3Result<DeleteObjectOutput> {
        let input = request.input;
        if input.if_match.is_some() {
            return Err(answer!(
                NotImplemented,
                "objects are deleted without conditions"
            ));
        }
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        remove(&tree, &input.key, input.version_id.as_deref()).await?;
        Ok(DeleteObjectOutput::default())
    }

    pub async fn remove_objects(
        &self,
        request: S3Request<DeleteObjectsInput>,
    ) -> S3Result<DeleteObjectsOutput> {
        let input = request.input;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        if input.delete.objects.len() > OBJECTS_MAX {
            return Err(answer!(MalformedXML, "more than 1000 objects"));
        }
        let removals = input.delete.objects.into_iter().map(|object| async {
            let ObjectIdentifier {
                key, version_id, ..
            } = object;
            let removed = remove(&tree, &key, version_id.as_deref()).await;
            (key, removed)
        });
        let mut removals = stream::iter(removals).buffered(IN_FLIGHT);
        let (mut deleted, mut errors) = (Vec::new(), Vec::new());
        while let Some((key, removed)) = removals.next().await {
            let key = Some(key);
            match removed {
                Ok(()) => deleted.push(DeletedObject {
                    key,
                    ..DeletedObject::default()
                }),
                Err(error) => errors.push(Error {
                    key,
                    code: Some(error.code().as_str().to_owned()),
                    message: error.message().map(ToOwned::to_owned),
                    version_id: None,
                }),
            }
        }
        let quiet = input.delete.quiet == Some(true);
        Ok(DeleteObjectsOutput {
            deleted: (!quiet).then_some(deleted),
            errors: Some(errors),
            ..DeleteObjectsOutput::default()
        })
    }
}

/// Deleting what is not there is no error.
async fn remove(tree: &ObjectTree, key: &str, version: Option<&str>) -> S3Result<()> {
    if let Some(hidden) = version.and_then(|version| version.strip_prefix(MARKER_PREFIX)) {
        let hidden = hidden
            .parse()
            .map_err(|_| answer!(NoSuchVersion, "'{}' has no such version", key))?;
        return match tree.restore(&object_key(key)?, hidden).await {
            // The marker is gone in each case.
            Ok(()) | Err(ObjectError::NotFound { .. } | ObjectError::Exists { .. }) => Ok(()),
            Err(error) => Err(s3_error(error)),
        };
    }
    if version.is_some() {
        return Err(answer!(
            NotImplemented,
            "old versions go when the snapshot policy says so"
        ));
    }
    // A directory that a client made goes unseen once it is empty.
    let Ok(key) = ObjectKey::new(key) else {
        return Ok(());
    };
    match tree.remove(&key).await {
        Ok(()) | Err(ObjectError::NotFound { .. }) => Ok(()),
        Err(error) => Err(s3_error(error)),
    }
}
