//! Listing the versions of objects. They are the snapshots of EggsFS.
//!
//! A deleted object has one delete marker. Deleting the marker restores the object, as in S3.

use eggs_object_store::{FoundObject, KeyEntry, KeyListing, ObjectError, ObjectKey, ObjectTree};
use eggs_proto::FileTime;
use s3s::dto::{
    CommonPrefix, DeleteMarkerEntry, ListObjectVersionsInput, ListObjectVersionsOutput,
    ObjectVersion, ObjectVersionStorageClass,
};
use s3s::{S3Request, S3Result};

use super::list::{page_size, prefix_mode};
use crate::object_service::ObjectService;
use crate::s3_errors::s3_error;
use crate::translate::{e_tag, encoded, last_modified, size, timestamp};

/// The id of a delete marker is this, and the id of the version that it hides.
pub(super) const MARKER_PREFIX: &str = "deleted-";

/// An entry of the listing.
enum VersionEntry {
    Prefix(String),
    Marker(FoundObject, FileTime),
    Version {
        object: FoundObject,
        is_latest: bool,
    },
}

impl VersionEntry {
    /// Its key and its version id.
    fn position(&self) -> (String, Option<String>) {
        match self {
            Self::Prefix(prefix) => (prefix.clone(), None),
            Self::Marker(hidden, _) => (
                hidden.key.clone(),
                Some(format!("{MARKER_PREFIX}{}", hidden.version)),
            ),
            Self::Version { object, .. } => (object.key.clone(), Some(object.version.to_string())),
        }
    }
}

impl ObjectService {
    pub async fn list_versions(
        &self,
        request: S3Request<ListObjectVersionsInput>,
    ) -> S3Result<ListObjectVersionsOutput> {
        let input = request.input;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let max = page_size(input.max_keys)?;
        let mut entries = entries(&tree, &input, max as usize).await?;
        let is_truncated = max > 0 && entries.len() > max as usize;
        entries.truncate(max as usize);
        let (next_key, next_version) = entries
            .last()
            .filter(|_| is_truncated)
            .map(VersionEntry::position)
            .unzip();
        let encode = |text: Option<String>| {
            text.map(|text| encoded(text, input.encoding_type.as_ref()))
                .transpose()
        };
        let (mut prefixes, mut markers, mut versions) = (Vec::new(), Vec::new(), Vec::new());
        for entry in entries {
            let (key, version_id) = entry.position();
            let key = encode(Some(key))?;
            match entry {
                VersionEntry::Prefix(_) => prefixes.push(CommonPrefix { prefix: key }),
                VersionEntry::Marker(_, deleted) => markers.push(DeleteMarkerEntry {
                    key,
                    version_id,
                    is_latest: Some(true),
                    last_modified: Some(timestamp(deleted)),
                    owner: None,
                }),
                VersionEntry::Version { object, is_latest } => versions.push(ObjectVersion {
                    key,
                    version_id,
                    is_latest: Some(is_latest),
                    e_tag: Some(e_tag(object.version)),
                    last_modified: Some(last_modified(&object)),
                    size: Some(size(object.version.size)),
                    storage_class: Some(ObjectVersionStorageClass::from_static("STANDARD")),
                    ..ObjectVersion::default()
                }),
            }
        }
        Ok(ListObjectVersionsOutput {
            name: Some(input.bucket),
            prefix: encode(input.prefix)?,
            delimiter: encode(input.delimiter)?,
            key_marker: encode(input.key_marker)?,
            version_id_marker: input.version_id_marker,
            max_keys: Some(max),
            is_truncated: Some(is_truncated),
            next_key_marker: encode(next_key)?,
            next_version_id_marker: next_version.flatten(),
            common_prefixes: Some(prefixes),
            delete_markers: Some(markers),
            versions: Some(versions),
            encoding_type: input.encoding_type,
            request_charged: None,
        })
    }
}

/// The entries after the markers: more than `max`, unless the listing ends.
async fn entries(
    tree: &ObjectTree,
    input: &ListObjectVersionsInput,
    max: usize,
) -> S3Result<Vec<VersionEntry>> {
    let listing = KeyListing {
        prefix: input.prefix.as_deref().unwrap_or_default(),
        after: input.key_marker.as_deref().unwrap_or_default(),
        mode: prefix_mode(input.delimiter.as_deref())?,
    };
    let mut entries = Vec::new();
    if input.version_id_marker.is_some() && listing.after.starts_with(listing.prefix) {
        // If that version was collected meanwhile, so were the older ones.
        let all = versions_of(tree, listing.after).await?.into_iter();
        entries.extend(
            all.skip_while(|entry| entry.position().1 != input.version_id_marker)
                .skip(1),
        );
    }
    let mut walk = tree.list(listing).await.map_err(s3_error)?.with_deleted();
    while entries.len() <= max {
        match walk.next().await.map_err(s3_error)? {
            Some(KeyEntry::Object(object)) => entries.extend(versions_of(tree, &object.key).await?),
            Some(KeyEntry::Prefix(prefix)) => entries.push(VersionEntry::Prefix(prefix)),
            None => break,
        }
    }
    Ok(entries)
}

async fn versions_of(tree: &ObjectTree, key: &str) -> S3Result<Vec<VersionEntry>> {
    let history = match async { tree.history(&ObjectKey::new(key)?).await }.await {
        Err(ObjectError::NotFound { .. } | ObjectError::BadKey { .. }) => return Ok(Vec::new()),
        history => history.map_err(s3_error)?,
    };
    let marker = history.versions.first().zip(history.deleted);
    let mut entries =
        Vec::from_iter(marker.map(|(hidden, at)| VersionEntry::Marker(hidden.clone(), at)));
    for object in history.versions {
        entries.push(VersionEntry::Version {
            object,
            is_latest: entries.is_empty(),
        });
    }
    Ok(entries)
}
