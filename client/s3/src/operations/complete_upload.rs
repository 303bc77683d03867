//! Putting the parts of an upload together.

use std::collections::BTreeMap;
use std::time::Duration;

use base64_simd::STANDARD;
use eggs_object_store::{
    ChecksumKind, ChecksumMethod, FoundObject, ObjectDigest, ObjectKey, ObjectTree, PartSummary,
    UploadId,
};
use futures::FutureExt as _;
use hex_simd::decode_to_vec;
use s3s::crypto::{Checksum as _, Md5};
use s3s::dto::{
    ChecksumType, CompleteMultipartUploadInput, CompleteMultipartUploadOutput,
    CompletedMultipartUpload, CompletedPart,
};
use s3s::{S3Result, s3_error as answer};
use tokio::time::timeout;

use super::uploads::{parse_part_number, upload_id};
use crate::checksums::{
    KINDS, SentChecksums, combine_parts, digest_of, method_of, name_of, object_fields, type_of,
    with_checksum,
};
use crate::conditions::WriteConditions;
use crate::object_service::{S3Call, object_key};
use crate::s3_errors::s3_error;
use crate::translate::{e_tag, new_version_id, to_size};

/// After this time a client that waits for an object to be put together is told that it comes: most
/// give up after a minute of silence. What goes wrong later they learn from the body.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// Smallest part but for the last one, in bytes, as in S3.
const PART_BYTES_MIN: u64 = 5 << 20;

/// A part as the client names it.
struct NamedPart {
    md5: Vec<u8>,
    checksums: SentChecksums,
}

/// What a client says about the object of an upload.
struct WantedObject {
    tree: ObjectTree,
    key: ObjectKey,
    id: UploadId,
    parts: BTreeMap<u32, NamedPart>,
    checksums: SentChecksums,
    checksum_type: Option<ChecksumType>,
    size: Option<i64>,
    conditions: WriteConditions,
}

/// The [`SentChecksums`] of a request, or of one of its parts.
macro_rules! sent_checksums {
    ($sent:ident) => {
        [
            $sent.checksum_crc32,
            $sent.checksum_crc32c,
            $sent.checksum_crc64nvme,
            $sent.checksum_sha1,
            $sent.checksum_sha256,
        ]
    };
}

impl S3Call {
    pub async fn complete_multipart_upload(
        &self,
        input: CompleteMultipartUploadInput,
    ) -> S3Result<CompleteMultipartUploadOutput> {
        let CompletedMultipartUpload { parts } = input.multipart_upload.unwrap_or_default();
        let wanted = WantedObject {
            tree: self.open_bucket(&input.bucket).await?,
            key: object_key(&input.key)?,
            id: upload_id(&input.upload_id)?,
            parts: named_parts(parts.unwrap_or_default())?,
            checksums: sent_checksums!(input),
            checksum_type: input.checksum_type,
            size: input.mpu_object_size,
            conditions: WriteConditions {
                matches: input.if_match,
                differs: input.if_none_match,
            },
        };
        let completion = async move {
            let object = wanted.complete_upload().await?;
            let sums = object_fields(&object);
            Ok(with_checksum!(
                sums,
                CompleteMultipartUploadOutput {
                    location: Some(format!("/{}/{}", input.bucket, input.key)),
                    bucket: Some(input.bucket),
                    checksum_type: sums.checksum_type,
                    key: Some(input.key),
                    e_tag: Some(e_tag(&object)),
                    version_id: new_version_id(&wanted.tree, &object),
                    ..CompleteMultipartUploadOutput::default()
                }
            ))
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
}

impl WantedObject {
    /// A client repeats the request if the answer is lost or late. So the first request may have
    /// made the object before this one begins, or while it runs.
    async fn complete_upload(&self) -> S3Result<FoundObject> {
        if let Some(object) = self.find_completed().await? {
            // The first request ends with its connection, which may be before it has cleaned up.
            if let Ok(upload) = self.tree.find_upload(&self.key, self.id).await {
                upload.clean_up().await;
            }
            return Ok(object);
        }
        match self.assemble_parts().await {
            Err(error) => self.find_completed().await?.ok_or(error),
            made => made,
        }
    }

    async fn find_completed(&self) -> S3Result<Option<FoundObject>> {
        let found = self.tree.completed_object(&self.key, self.id).await;
        let Some(object) = found.map_err(s3_error)? else {
            return Ok(None);
        };
        match &object.record {
            Some(record) if record.digest.md5 == self.md5() => {
                self.check_whole(&record.digest, object.version.size)?;
                Ok(Some(object))
            }
            Some(_) | None => Err(answer!(NoSuchUpload, "it was completed with other parts")),
        }
    }

    async fn assemble_parts(&self) -> S3Result<FoundObject> {
        let upload = self.tree.find_upload(&self.key, self.id).await;
        let upload = upload.map_err(s3_error)?;
        let method = upload
            .checksum()
            .map_or_else(|| self.checksum_method(), |method| Ok(Some(method)))?;
        let mut stored = upload.list_parts().await.map_err(s3_error)?;
        let (mut files, mut parts) = (Vec::new(), Vec::new());
        for (number, named) in &self.parts {
            let missing = || answer!(InvalidPart, "part {number} was not uploaded");
            let file = stored.remove(number).ok_or_else(missing)?;
            let kind = method.map(|method| method.kind);
            parts.push(self.check_part(&file, *number, named, kind).await?);
            files.push(file);
        }
        if parts
            .iter()
            .rev()
            .skip(1)
            .any(|part| part.size < PART_BYTES_MIN)
        {
            return Err(answer!(
                EntityTooSmall,
                "each part but the last must have at least 5 MiB"
            ));
        }
        let digest = ObjectDigest {
            md5: self.md5(),
            parts: u32::try_from(parts.len()).unwrap_or(u32::MAX),
            checksum: method.map(|method| combine_parts(method, &parts)),
        };
        self.check_whole(&digest, parts.iter().map(|part| part.size).sum())?;
        let mut writer = upload.assemble_parts(&files).await.map_err(s3_error)?;
        writer.set_digest(digest, &parts);
        let object = self
            .conditions
            .publish_if_met(&self.tree, &self.key, &mut writer);
        let object = object.await?;
        upload.clean_up().await;
        Ok(object)
    }

    fn md5(&self) -> [u8; 16] {
        let mut md5 = Md5::new();
        self.parts.values().for_each(|part| md5.update(&part.md5));
        md5.finalize()
    }

    /// The method of the checksum in this request, for an upload that has begun without one.
    fn checksum_method(&self) -> S3Result<Option<ChecksumMethod>> {
        let Some((kind, sent)) = each_sent(&self.checksums).next() else {
            return Ok(None);
        };
        let is_whole =
            !sent.contains('-') && !matches!(kind, ChecksumKind::Sha1 | ChecksumKind::Sha256);
        let wanted = self.checksum_type.as_ref().map(ChecksumType::as_str);
        method_of(
            kind,
            wanted.or(is_whole.then_some(ChecksumType::FULL_OBJECT)),
        )
        .map(Some)
    }

    /// Compares a part with what the client says, and returns its checksum of this kind.
    async fn check_part(
        &self,
        file: &FoundObject,
        number: u32,
        named: &NamedPart,
        kind: Option<ChecksumKind>,
    ) -> S3Result<PartSummary> {
        let size = file.version.size;
        let digest = |kind| digest_of(&self.tree, file, 0..size, kind);
        let value = |digest: ObjectDigest| digest.checksum.map(|checksum| checksum.value);
        let own = digest(kind).await?;
        if named.md5 != own.md5 {
            return Err(answer!(InvalidPart, "part {number} has another ETag"));
        }
        for (kind, sent) in each_sent(&named.checksums).collect::<Vec<_>>() {
            let own = value(digest(Some(kind)).await?);
            if STANDARD.decode_to_vec(sent).ok() != own {
                let name = name_of(kind);
                return Err(answer!(InvalidPart, "part {number} has another {name}"));
            }
        }
        let checksum = value(own).filter(|_| kind.is_some());
        Ok(PartSummary { size, checksum })
    }

    /// Compares the size and the checksum of the whole with what the client says.
    fn check_whole(&self, digest: &ObjectDigest, bytes: u64) -> S3Result<()> {
        if self.size.is_some_and(|sent| sent != to_size(bytes)) {
            return Err(answer!(
                InvalidRequest,
                "the parts have {bytes} bytes, not x-amz-mp-object-size"
            ));
        }
        let own = digest.checksum.as_ref();
        if let (Some(sent), Some(own)) = (&self.checksum_type, own)
            && *sent != type_of(own.method)
        {
            return Err(answer!(
                BadDigest,
                "the upload has another type of checksum"
            ));
        }
        for (kind, sent) in each_sent(&self.checksums) {
            let count = format!("-{}", digest.parts);
            let value = STANDARD.decode_to_vec(sent.strip_suffix(&count).unwrap_or(sent));
            if !own.is_some_and(|own| {
                own.method.kind == kind && value.is_ok_and(|sent| sent == own.value)
            }) {
                let name = name_of(kind);
                return Err(answer!(BadDigest, "{name} does not match the parts"));
            }
        }
        Ok(())
    }
}

fn each_sent(all: &SentChecksums) -> impl Iterator<Item = (ChecksumKind, &str)> {
    let all = KINDS.into_iter().zip(all);
    all.filter_map(|(kind, sent)| Some((kind, sent.as_deref()?)))
}

/// The parts must be in order. Of a part that the client has sent twice, the later entry counts.
fn named_parts(named: Vec<CompletedPart>) -> S3Result<BTreeMap<u32, NamedPart>> {
    if named.is_empty() {
        return Err(answer!(MalformedXML, "an upload needs at least one part"));
    }
    if !named.is_sorted_by_key(|part| part.part_number) {
        return Err(answer!(InvalidPartOrder));
    }
    let parts = named.into_iter().map(|part| {
        let md5 = part
            .e_tag
            .and_then(|e_tag| decode_to_vec(e_tag.value()).ok());
        let md5 = md5.ok_or_else(|| answer!(InvalidPart, "the ETag of a part is no MD5 sum"))?;
        let checksums = sent_checksums!(part);
        let number = parse_part_number(part.part_number.unwrap_or_default())?;
        Ok((number, NamedPart { md5, checksums }))
    });
    parts.collect()
}
