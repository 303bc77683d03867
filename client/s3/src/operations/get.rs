//! Reading objects.

use std::ops::Range;

use eggs_object_store::{
    FoundObject, KeyVersion, ObjectError, ObjectKey, ObjectProperties, ObjectTree, VersionId,
    Versioning,
};
use hyper::header::{CONTENT_RANGE, HeaderName, IF_RANGE};
use s3s::dto::{
    Checksum, ETagCondition, GetObjectInput, GetObjectOutput, HeadObjectInput, HeadObjectOutput,
    Range as WantedRange, StreamingBlob,
};
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error as answer};
use sync_wrapper::SyncStream;

use crate::checksums::{object_fields, part_fields, with_checksum};
use crate::conditions::{ReadConditions, split_tags};
use crate::object_service::S3Call;
use crate::s3_errors::{ErrorDetails as _, s3_error};
use crate::translate::{ObjectHeaders, e_tag, http_date, last_modified, to_size, version_id};

const DELETE_MARKER: HeaderName = HeaderName::from_static("x-amz-delete-marker");
const TAG_COUNT: HeaderName = HeaderName::from_static("x-amz-tagging-count");
pub(super) const VERSION_ID: HeaderName = HeaderName::from_static("x-amz-version-id");

/// The bytes of an object that a request selects.
struct SelectedBytes {
    range: Range<u64>,
    /// True if the answer says which bytes it has.
    is_partial: bool,
    parts: Option<i32>,
    /// The checksum of exactly these bytes, if it is known.
    checksum: Checksum,
}

/// Defines GET or HEAD, whose inputs and outputs have the same fields but for the body.
macro_rules! read_operation {
    ($name:ident, $input:ident, $output:ident) => {
        async fn $name(&self, input: $input) -> S3Result<(FoundBytes, $output)> {
            let tree = self.open_bucket(&input.bucket).await?;
            let (mut object, mut properties) =
                find_content(&tree, &input.key, input.version_id.as_deref()).await?;
            let pinned = self.pinned_tags(input.if_match.as_ref(), input.range.is_some());
            if let Some(earlier) = find_earlier(&tree, &object, &pinned).await? {
                object = earlier;
                properties = tree.describe_object(&mut object).await.map_err(s3_error)?;
            }
            let conditions = ReadConditions {
                matches: input.if_match,
                differs: input.if_none_match,
                modified_since: input.if_modified_since,
                unmodified_since: input.if_unmodified_since,
            };
            conditions.check(&object)?;
            let range = input.range.filter(|_| self.is_range_current(&object));
            let selected = select_bytes(&tree, &object, range, input.part_number).await?;
            let content_range = selected.content_range(&object);
            let sums = input
                .checksum_mode
                .map(|_| selected.checksum)
                .unwrap_or_default();
            let headers = ObjectHeaders::from_properties(&properties);
            let output = with_checksum!(
                sums,
                $output {
                    accept_ranges: Some("bytes".to_owned()),
                    cache_control: input.response_cache_control.or(headers.cache_control),
                    checksum_type: sums.checksum_type,
                    content_disposition: input
                        .response_content_disposition
                        .or(headers.content_disposition),
                    content_encoding: input.response_content_encoding.or(headers.content_encoding),
                    content_language: input.response_content_language.or(headers.content_language),
                    content_length: Some(to_size(selected.range.end - selected.range.start)),
                    content_range,
                    content_type: input.response_content_type.or(headers.content_type),
                    e_tag: Some(e_tag(&object)),
                    expires: input
                        .response_expires
                        .as_ref()
                        .map(http_date)
                        .or(headers.expires),
                    last_modified: Some(last_modified(&object)),
                    metadata: headers.metadata,
                    parts_count: selected.parts,
                    version_id: version_id(&tree, &object),
                    ..$output::default()
                }
            );
            if let count @ 1.. = properties.tags.len() {
                self.added.lock().insert(TAG_COUNT, count.into());
            }
            let found = FoundBytes {
                tree,
                object,
                range: selected.range,
            };
            Ok((found, output))
        }
    };
}

/// What GET adds to HEAD.
struct FoundBytes {
    tree: ObjectTree,
    object: FoundObject,
    range: Range<u64>,
}

impl S3Call {
    read_operation!(describe_for_get, GetObjectInput, GetObjectOutput);
    read_operation!(describe_for_head, HeadObjectInput, HeadObjectOutput);

    pub async fn get_object(&self, input: GetObjectInput) -> S3Result<GetObjectOutput> {
        let (found, output) = self.describe_for_get(input).await?;
        let bytes = found.tree.stream_range(&found.object, found.range).await;
        Ok(GetObjectOutput {
            body: Some(StreamingBlob::wrap(SyncStream::new(
                bytes.map_err(s3_error)?,
            ))),
            ..output
        })
    }

    pub async fn head_object(&self, input: HeadObjectInput) -> S3Result<HeadObjectOutput> {
        Ok(self.describe_for_head(input).await?.1)
    }

    /// The ETags to which a client has pinned its read.
    fn pinned_tags(&self, matches: Option<&ETagCondition>, has_range: bool) -> Vec<String> {
        let resumed = self.headers.get(IF_RANGE).filter(|_| has_range);
        let resumed = resumed.and_then(|value| value.to_str().ok());
        let listed = match matches {
            Some(ETagCondition::ETag(tags)) => Some(tags.value()),
            Some(ETagCondition::Any) | None => resumed,
        };
        listed.map_or(Vec::new(), |text| {
            split_tags(text).map(str::to_owned).collect()
        })
    }

    /// A client that resumes a download with `If-Range` gets the whole object if that has changed.
    fn is_range_current(&self, object: &FoundObject) -> bool {
        self.headers.get(IF_RANGE).is_none_or(|seen| {
            *seen == format!("\"{}\"", e_tag(object).value())
                || *seen == http_date(&last_modified(object))
        })
    }
}

/// The current object of a key, or one of its versions, with its record and its properties.
pub(super) async fn find_object(
    tree: &ObjectTree,
    key: &str,
    version: Option<&str>,
) -> S3Result<(FoundObject, ObjectProperties)> {
    let key = ObjectKey::new(key).map_err(|why| answer!(NoSuchKey, "{why}"))?;
    let mut object = match version.map(parse_version).transpose()? {
        None => match tree.find_object(&key).await {
            Err(ObjectError::NotFound { .. }) => return Err(no_such_key(tree, &key).await?),
            found => found.map_err(s3_error)?,
        },
        Some(id) => match tree.get_version(&key, id).await.map_err(s3_error)? {
            Some(KeyVersion::Object(object)) => object,
            Some(KeyVersion::Marker { id, .. }) => {
                let refusal = answer!(MethodNotAllowed, "the version is a delete marker");
                return Err(with_marker(refusal, id));
            }
            None => return Err(answer!(NoSuchVersion, "'{key}' has no version {id}")),
        },
    };
    let properties = tree.describe_object(&mut object).await.map_err(s3_error)?;
    Ok((object, properties))
}

/// The same for a reader of the bytes. A change on a mount gives the content before it another id,
/// or none, but a client that has noted the first id still gets that content.
pub(super) async fn find_content(
    tree: &ObjectTree,
    key: &str,
    version: Option<&str>,
) -> S3Result<(FoundObject, ObjectProperties)> {
    let missing = match find_object(tree, key, version).await {
        Err(error) if *error.code() == S3ErrorCode::NoSuchVersion => error,
        found => return found,
    };
    let id = version.map(parse_version).transpose()?;
    let id = id.filter(|_| tree.versioning() != Versioning::Off);
    let (Some(VersionId::Content(content)), Ok(key)) = (id, ObjectKey::new(key)) else {
        return Err(missing);
    };
    let mut object = match tree.find_version(&key, content).await {
        Err(ObjectError::NotFound { .. }) => return Err(missing),
        found => found.map_err(s3_error)?,
    };
    let properties = tree.describe_object(&mut object).await.map_err(s3_error)?;
    Ok((object, properties))
}

/// The object as it was under one of some ETags, if its file has only grown since. So a read that
/// has begun goes on while a program appends to the file.
async fn find_earlier(
    tree: &ObjectTree,
    object: &FoundObject,
    tags: &[String],
) -> S3Result<Option<FoundObject>> {
    let has_tag = |it: &FoundObject| tags.iter().any(|tag| tag == e_tag(it).value());
    if tags.is_empty() || object.record.is_some() || has_tag(object) {
        return Ok(None);
    }
    let mut versions = tags.iter().filter_map(|tag| tag.parse().ok());
    if let Some(earlier) = versions.find_map(|version| object.before_growth(version)) {
        return Ok(Some(earlier));
    }
    let recorded = tree.as_recorded(object).await.map_err(s3_error)?;
    Ok(recorded.filter(has_tag))
}

pub(super) fn parse_version(text: &str) -> S3Result<VersionId> {
    let parsed = text.parse();
    parsed.map_err(|_| answer!(InvalidArgument, "the version id is malformed"))
}

/// The answer for a key without an object. It names the delete marker, if there is one.
async fn no_such_key(tree: &ObjectTree, key: &ObjectKey) -> S3Result<S3Error> {
    let missing = answer!(NoSuchKey, "there is no object '{key}'");
    if tree.versioning() != Versioning::Off {
        let mut entries = tree.history(key).await.map_err(s3_error)?.entries;
        entries.truncate(1);
        let newest = tree.resolve_entries(key.as_str(), &entries).await;
        if let [KeyVersion::Marker { id, .. }] = newest.map_err(s3_error)?.as_slice() {
            return Ok(with_marker(missing, *id));
        }
    }
    Ok(missing.with_header(DELETE_MARKER, "false"))
}

fn with_marker(error: S3Error, id: VersionId) -> S3Error {
    let error = error.with_header(DELETE_MARKER, "true");
    error.with_header(VERSION_ID, &id.to_string())
}

impl SelectedBytes {
    fn content_range(&self, object: &FoundObject) -> Option<String> {
        let (Range { start, end }, size) = (&self.range, object.version.size);
        (self.is_partial && start < end).then(|| format!("bytes {start}-{}/{size}", end - 1))
    }
}

async fn select_bytes(
    tree: &ObjectTree,
    object: &FoundObject,
    range: Option<WantedRange>,
    part: Option<i32>,
) -> S3Result<SelectedBytes> {
    let size = object.version.size;
    let whole = SelectedBytes {
        range: 0..size,
        is_partial: range.is_some() || part.is_some(),
        parts: None,
        checksum: object_fields(object),
    };
    match (range, part) {
        (None, None) => Ok(whole),
        (None, Some(number)) => select_part(tree, object, number, whole).await,
        (Some(wanted), None) => match wanted.check(size) {
            Ok(range) if range == whole.range => Ok(whole),
            Ok(range) => Ok(SelectedBytes {
                range,
                checksum: Checksum::default(),
                ..whole
            }),
            // The common runtime of AWS learns from these fields that an object is empty.
            Err(_) => Err(answer!(InvalidRange, "the range is not within the object")
                .with_field("RangeRequested", &wanted.to_header_string())
                .with_field("ActualObjectSize", &size.to_string())
                .with_header(CONTENT_RANGE, &format!("bytes */{size}"))),
        },
        (Some(_), Some(_)) => Err(answer!(InvalidRequest, "give a range or a part number")),
    }
}

/// An object that was written in one piece has one part.
async fn select_part(
    tree: &ObjectTree,
    object: &FoundObject,
    number: i32,
    whole: SelectedBytes,
) -> S3Result<SelectedBytes> {
    let Ok(at @ 0..10_000) = usize::try_from(number.saturating_sub(1)) else {
        return Err(answer!(InvalidArgument, "part number must be 1 to 10000"));
    };
    let parts = tree.parts_of(object).await.map_err(s3_error)?;
    let Some(part) = parts.get(at) else {
        if at == 0 {
            return Ok(whole);
        }
        return Err(answer!(InvalidPart, "the object has no part {number}"));
    };
    let start: u64 = parts[..at].iter().map(|part| part.size).sum();
    Ok(SelectedBytes {
        range: start..start + part.size,
        is_partial: true,
        parts: i32::try_from(parts.len()).ok(),
        checksum: part_fields(object, part),
    })
}
