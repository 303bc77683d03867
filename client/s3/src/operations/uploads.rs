//! Uploads in parts.

use std::ops::Range;
use std::time::Duration;

use eggs_object_store::{FoundObject, ObjectKey, PART_NUMBER_MAX, UploadId, UploadedPart};
use futures::FutureExt as _;
use s3s::dto::{
    AbortMultipartUploadInput, AbortMultipartUploadOutput, CompleteMultipartUploadInput,
    CompleteMultipartUploadOutput, CompletedPart, CopyPartResult, CreateMultipartUploadInput,
    CreateMultipartUploadOutput, ListPartsInput, ListPartsOutput, Part, Range as WantedRange,
    UploadPartCopyInput, UploadPartCopyOutput, UploadPartInput, UploadPartOutput,
};
use s3s::{S3Request, S3Result, s3_error as answer};
use tokio::time::timeout;

use crate::checked_body::CheckedBody;
use crate::conditions::{ReadConditions, put_condition};
use crate::object_service::{ObjectService, object_key};
use crate::s3_errors::s3_error;
use crate::translate::{ObjectHeaders, e_tag, size, timestamp};
use crate::unsupported::refuse_unsupported;

/// After this time a client that waits for an object to be put together is told that it comes: most
/// give up after a minute of silence. What goes wrong later they learn from the body.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// Most parts of one answer, as in S3.
const PARTS_MAX: i32 = 1000;

impl ObjectService {
    pub async fn begin_upload(
        &self,
        request: S3Request<CreateMultipartUploadInput>,
    ) -> S3Result<CreateMultipartUploadOutput> {
        refuse_unsupported(&request.headers)?;
        let input = request.input;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let attributes = ObjectHeaders {
            cache_control: input.cache_control,
            content_disposition: input.content_disposition,
            content_encoding: input.content_encoding,
            content_language: input.content_language,
            content_type: input.content_type,
            metadata: input.metadata,
        }
        .into_attributes();
        let id = tree
            .begin_upload(&object_key(&input.key)?, &attributes)
            .await;
        Ok(CreateMultipartUploadOutput {
            upload_id: Some(id.map_err(s3_error)?.to_string()),
            bucket: Some(input.bucket),
            key: Some(input.key),
            ..CreateMultipartUploadOutput::default()
        })
    }

    pub async fn write_part(
        &self,
        request: S3Request<UploadPartInput>,
    ) -> S3Result<UploadPartOutput> {
        let input = request.input;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let (key, id) = upload(&input.key, &input.upload_id)?;
        let mut body = CheckedBody::new(input.body, request.headers, request.trailing_headers);
        let part = tree.begin_part(&key, id, number(input.part_number)?).await;
        let mut part = part.map_err(s3_error)?;
        while let Some(bytes) = body.next().await? {
            part.write(&bytes).await.map_err(s3_error)?;
        }
        let part = part.finish().await.map_err(s3_error)?;
        Ok(UploadPartOutput {
            e_tag: Some(e_tag(part.version)),
            checksum_crc32: body.verified.checksum_crc32,
            checksum_crc32c: body.verified.checksum_crc32c,
            checksum_crc64nvme: body.verified.checksum_crc64nvme,
            checksum_sha1: body.verified.checksum_sha1,
            checksum_sha256: body.verified.checksum_sha256,
            ..UploadPartOutput::default()
        })
    }

    pub async fn copy_part(
        &self,
        request: S3Request<UploadPartCopyInput>,
    ) -> S3Result<UploadPartCopyOutput> {
        let input = request.input;
        let credentials = request.credentials.as_ref();
        let (_, original) = self.copy_source(credentials, &input.copy_source).await?;
        let conditions = ReadConditions {
            matches: input.copy_source_if_match,
            differs: input.copy_source_if_none_match,
            modified_since: input.copy_source_if_modified_since,
            unmodified_since: input.copy_source_if_unmodified_since,
        };
        let checked = conditions.check(&original);
        checked.map_err(|_| answer!(PreconditionFailed, "the original is another version"))?;
        let range = copied_range(input.copy_source_range.as_deref(), &original)?;
        let tree = self.bucket(credentials, &input.bucket).await?;
        let (key, id) = upload(&input.key, &input.upload_id)?;
        let part = tree.begin_part(&key, id, number(input.part_number)?).await;
        let mut part = part.map_err(s3_error)?;
        part.copy_from(&original, range).await.map_err(s3_error)?;
        let part = part.finish().await.map_err(s3_error)?;
        Ok(UploadPartCopyOutput {
            copy_part_result: Some(CopyPartResult {
                e_tag: Some(e_tag(part.version)),
                last_modified: Some(std::time::SystemTime::now().into()),
                ..CopyPartResult::default()
            }),
            ..UploadPartCopyOutput::default()
        })
    }

    pub async fn uploaded_parts(
        &self,
        request: S3Request<ListPartsInput>,
    ) -> S3Result<ListPartsOutput> {
        let input = request.input;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let (key, id) = upload(&input.key, &input.upload_id)?;
        let after = input.part_number_marker.unwrap_or_default();
        let max = input.max_parts.unwrap_or(PARTS_MAX).clamp(1, PARTS_MAX);
        let found = tree.parts(&key, id).await.map_err(s3_error)?.into_iter();
        let found = found.map(|(part, written)| Part {
            part_number: i32::try_from(part.number).ok(),
            e_tag: Some(e_tag(part.version)),
            size: Some(size(part.version.size)),
            last_modified: Some(timestamp(written.into())),
            ..Part::default()
        });
        let mut parts: Vec<Part> = found
            .filter(|part| part.part_number > Some(after))
            .collect();
        let is_truncated = parts.len() > max as usize;
        parts.truncate(max as usize);
        Ok(ListPartsOutput {
            next_part_number_marker: parts.last().and_then(|last| last.part_number),
            is_truncated: Some(is_truncated),
            max_parts: Some(max),
            parts: Some(parts),
            bucket: Some(input.bucket),
            key: Some(input.key),
            upload_id: Some(input.upload_id),
            ..ListPartsOutput::default()
        })
    }

    pub async fn complete_upload(
        &self,
        request: S3Request<CompleteMultipartUploadInput>,
    ) -> S3Result<CompleteMultipartUploadOutput> {
        let input = request.input;
        let condition = put_condition(input.if_match, input.if_none_match)?;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let (key, id) = upload(&input.key, &input.upload_id)?;
        let named = input.multipart_upload.and_then(|upload| upload.parts);
        let parts = named_parts(named.unwrap_or_default())?;
        let completion = async move {
            let object = tree.complete_upload(&key, id, &parts, condition).await;
            let object = object.map_err(s3_error)?;
            Ok(CompleteMultipartUploadOutput {
                location: Some(format!("/{}/{key}", input.bucket)),
                bucket: Some(input.bucket),
                key: Some(input.key),
                e_tag: Some(e_tag(object.version)),
                version_id: Some(object.version.to_string()),
                ..CompleteMultipartUploadOutput::default()
            })
        };
        let mut completion = completion.boxed();
        match timeout(SILENCE_MAX, &mut completion).await {
            Ok(completed) => completed,
            Err(_) => Ok(CompleteMultipartUploadOutput {
                future: Some(completion),
                ..CompleteMultipartUploadOutput::default()
            }),
        }
    }

    pub async fn abort_upload(
        &self,
        request: S3Request<AbortMultipartUploadInput>,
    ) -> S3Result<AbortMultipartUploadOutput> {
        let input = request.input;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let (key, id) = upload(&input.key, &input.upload_id)?;
        tree.abort_upload(&key, id).await.map_err(s3_error)?;
        Ok(AbortMultipartUploadOutput::default())
    }
}

fn upload(key: &str, id: &str) -> S3Result<(ObjectKey, UploadId)> {
    let id = id.parse().map_err(|_| answer!(NoSuchUpload))?;
    Ok((object_key(key)?, id))
}

fn number(number: i32) -> S3Result<u32> {
    let number = u32::try_from(number).ok();
    let number = number.filter(|number| (1..=PART_NUMBER_MAX).contains(number));
    number.ok_or_else(|| answer!(InvalidArgument, "parts have numbers from 1 to 10000"))
}

/// The parts as the client names them, which must be in order.
fn named_parts(named: Vec<CompletedPart>) -> S3Result<Vec<UploadedPart>> {
    if named.is_empty() {
        return Err(answer!(MalformedXML, "an upload has at least one part"));
    }
    let parts = named.into_iter().map(|part| {
        let version = part.e_tag.and_then(|e_tag| e_tag.value().parse().ok());
        Ok(UploadedPart {
            number: number(part.part_number.unwrap_or_default())?,
            version: version.ok_or_else(|| answer!(InvalidPart))?,
        })
    });
    let parts = parts.collect::<S3Result<Vec<_>>>()?;
    if parts.is_sorted_by(|one, next| one.number < next.number) {
        Ok(parts)
    } else {
        Err(answer!(InvalidPartOrder))
    }
}

/// `bytes=first-last`, both of which must be there.
fn copied_range(header: Option<&str>, original: &FoundObject) -> S3Result<Range<u64>> {
    let whole = 0..original.version.size;
    let Some(header) = header else {
        return Ok(whole);
    };
    match WantedRange::parse(header) {
        Ok(WantedRange::Int {
            first,
            last: Some(last),
        }) if first <= last && last < whole.end => Ok(first..last + 1),
        Ok(_) | Err(_) => Err(answer!(
            InvalidRange,
            "the range is not within the original"
        )),
    }
}
