//! Listing versions and delete markers. Without versioning, each object is its only version.

use eggs_object_store::{
    KeyEntry, KeyHistory, KeyListing, KeyVersion, ObjectKey, ObjectTree, VersionId, Versioning,
    common_prefix,
};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use s3s::dto::{
    CommonPrefix, DeleteMarkerEntry, ListObjectVersionsInput, ListObjectVersionsOutput,
    ObjectVersion, ObjectVersionStorageClass,
};
use s3s::{S3Result, s3_error as answer};

use super::get::parse_version;
use super::list::{listing_of, page_size};
use crate::checksums::{algorithm_of, stored_checksum, type_of};
use crate::object_service::S3Call;
use crate::s3_errors::s3_error;
use crate::translate::{KeyEncoding, e_tag, last_modified, timestamp, to_size};

/// Keys whose versions are described at the same time.
const IN_FLIGHT: usize = 8;

struct VersionEntry {
    key: String,
    /// `None` for a common prefix.
    version: Option<(VersionId, KeyVersion)>,
    is_latest: bool,
}

/// Where a listing goes on within the versions of a key. A client may delete the last version that
/// it has seen, so the markers of the server also name the next one: `LAST.NEXT`.
#[derive(Clone, Copy)]
struct VersionMarker {
    last: VersionId,
    next: Option<VersionId>,
}

impl VersionMarker {
    /// Returns `None` for `LAST.`: the key has no more versions.
    fn parse(text: &str) -> S3Result<Option<Self>> {
        let (last, next) = match text.split_once('.') {
            Some((_, "")) => return Ok(None),
            Some((last, next)) => (last, Some(parse_version(next)?)),
            None => (text, None),
        };
        let last = parse_version(last)?;
        Ok(Some(Self { last, next }))
    }

    /// The text of the marker between two entries; `None` after a common prefix.
    fn between(last: &VersionEntry, next: &VersionEntry) -> Option<String> {
        let (id, _) = last.version.as_ref()?;
        Some(match &next.version {
            Some((next_id, _)) if next.key == last.key => format!("{id}.{next_id}"),
            Some(_) | None => format!("{id}."),
        })
    }
}

impl S3Call {
    pub async fn list_object_versions(
        &self,
        input: ListObjectVersionsInput,
    ) -> S3Result<ListObjectVersionsOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let max = page_size(input.max_keys)?;
        let encoding = KeyEncoding::parse(&input.encoding_type)?;
        let prefix = input.prefix.unwrap_or_default();
        let after = input.key_marker.unwrap_or_default();
        let delimiter = input.delimiter.filter(|text| !text.is_empty());
        let marker = input
            .version_id_marker
            .as_deref()
            .filter(|id| !id.is_empty());
        if marker.is_some() && after.is_empty() {
            return Err(answer!(
                InvalidArgument,
                "a version marker needs a key marker"
            ));
        }
        let listing = listing_of(&prefix, &after, &delimiter, max);
        let marker = marker.map_or(Ok(None), VersionMarker::parse)?;
        let mut entries = entries_after(&tree, listing, marker).await?;
        let next = entries.drain(entries.len().min(max as usize)..).next();
        let border = entries.last().zip(next.as_ref());
        let mut output = ListObjectVersionsOutput {
            name: Some(input.bucket),
            prefix: Some(encoding.encode(prefix)),
            delimiter: encoding.encode_optional(delimiter),
            key_marker: Some(encoding.encode(after)),
            version_id_marker: Some(input.version_id_marker.unwrap_or_default()),
            max_keys: Some(max),
            is_truncated: Some(border.is_some()),
            next_key_marker: encoding.encode_optional(border.map(|(last, _)| last.key.clone())),
            next_version_id_marker: border
                .and_then(|(last, next)| VersionMarker::between(last, next)),
            encoding_type: input.encoding_type,
            ..ListObjectVersionsOutput::default()
        };
        for entry in entries {
            self.add_version(&mut output, entry, encoding);
        }
        Ok(output)
    }

    fn add_version(
        &self,
        output: &mut ListObjectVersionsOutput,
        entry: VersionEntry,
        encoding: KeyEncoding,
    ) {
        let (key, is_latest) = (Some(encoding.encode(entry.key)), Some(entry.is_latest));
        match entry.version {
            None => {
                let prefixes = output.common_prefixes.get_or_insert_default();
                prefixes.push(CommonPrefix { prefix: key });
            }
            Some((id, KeyVersion::Marker { time, .. })) => {
                let markers = output.delete_markers.get_or_insert_default();
                markers.push(DeleteMarkerEntry {
                    is_latest,
                    key,
                    last_modified: Some(timestamp(time)),
                    owner: self.owner(),
                    version_id: Some(id.to_string()),
                });
            }
            Some((id, KeyVersion::Object(object))) => {
                let method = stored_checksum(&object).map(|checksum| checksum.method);
                let class = ObjectVersionStorageClass::STANDARD;
                output.versions.get_or_insert_default().push(ObjectVersion {
                    checksum_algorithm: method.map(|method| vec![algorithm_of(method)]),
                    checksum_type: method.map(type_of),
                    e_tag: Some(e_tag(&object)),
                    is_latest,
                    key,
                    last_modified: Some(last_modified(&object)),
                    owner: self.owner(),
                    restore_status: None,
                    size: Some(to_size(object.version.size)),
                    storage_class: Some(ObjectVersionStorageClass::from_static(class)),
                    version_id: Some(id.to_string()),
                });
            }
        }
    }
}

/// The entries after the markers: as many as are wanted, unless the listing ends.
async fn entries_after(
    tree: &ObjectTree,
    listing: KeyListing<'_>,
    marker: Option<VersionMarker>,
) -> S3Result<Vec<VersionEntry>> {
    let mut found = Vec::from_iter(rest_of_key(tree, listing, marker).await?);
    let mut walk = tree.list_versions(listing).await.map_err(s3_error)?;
    let mut entries = Vec::new();
    // A round leaves the page short only if versions were collected meanwhile.
    loop {
        let mut left = listing.wanted.saturating_sub(entries.len());
        let mut each = Vec::new();
        while left > 0 {
            let (entry, from) = match found.pop() {
                Some(rest) => rest,
                None => match walk.next_entry().await.map_err(s3_error)? {
                    Some(entry) => (entry, 0),
                    None => break,
                },
            };
            let count = match &entry {
                KeyEntry::History(history) => left.min(history.entries.len() - from),
                KeyEntry::Object(_) | KeyEntry::Prefix(_) => 1,
            };
            left -= count;
            each.push(describe_entry(tree, entry, from..from + count));
        }
        let described = stream::iter(each).buffered(IN_FLIGHT);
        entries.extend(described.try_concat().await?);
        if left > 0 || entries.len() >= listing.wanted {
            return Ok(entries);
        }
    }
}

/// The history of the key marker, and the position after the version marker.
async fn rest_of_key(
    tree: &ObjectTree,
    listing: KeyListing<'_>,
    marker: Option<VersionMarker>,
) -> S3Result<Option<(KeyEntry, usize)>> {
    let is_listed = listing.after.starts_with(listing.prefix)
        && common_prefix(listing.after, listing.prefix, listing.delimiter).is_none()
        && tree.versioning() != Versioning::Off;
    let (true, Some(marker), Ok(key)) = (is_listed, marker, ObjectKey::new(listing.after)) else {
        return Ok(None);
    };
    let history: KeyHistory = tree.history(&key).await.map_err(s3_error)?;
    let mut places = Vec::from_iter(marker.next.map(|next| (next, 0)));
    places.push((marker.last, 1));
    // After a rename on a mount, several versions of a key may have the id `null`.
    places.sort_by_key(|(id, step)| (*id == VersionId::Null, *step == 0));
    for (id, step) in places {
        if let Some((at, _)) = tree.locate_version(&history, id).await.map_err(s3_error)? {
            return Ok(Some((KeyEntry::History(history), at + step)));
        }
    }
    // If both are gone, it is better to repeat versions than to leave some out.
    Ok(Some((KeyEntry::History(history), 0)))
}

async fn describe_entry(
    tree: &ObjectTree,
    entry: KeyEntry,
    wanted: std::ops::Range<usize>,
) -> S3Result<Vec<VersionEntry>> {
    let key = entry.key().to_owned();
    let versions = match entry {
        KeyEntry::Prefix(_) => vec![None],
        KeyEntry::Object(object) => vec![Some((VersionId::Null, KeyVersion::Object(object)))],
        KeyEntry::History(history) => {
            let all = tree
                .resolve_entries(&key, &history.entries[wanted.clone()])
                .await;
            let all = all.map_err(s3_error)?.into_iter();
            all.map(|version| Some((version.id(), version))).collect()
        }
    };
    let each = wanted.zip(versions).map(|(at, version)| VersionEntry {
        key: key.clone(),
        version,
        is_latest: at == 0,
    });
    Ok(each.collect())
}
