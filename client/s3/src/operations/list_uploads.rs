//! Listing the uploads that are neither completed nor given up, and their parts.

use eggs_object_store::{KeyListing, ListedUpload, common_prefix};
use s3s::S3Result;
use s3s::dto::{
    CommonPrefix, Initiator, ListMultipartUploadsInput, ListMultipartUploadsOutput, ListPartsInput,
    ListPartsOutput, MultipartUpload, Part, StorageClass,
};

use super::list::{listing_of, page_size};
use super::uploads::open_upload;
use crate::checksums::{algorithm_of, object_fields, type_of, with_checksum};
use crate::object_service::S3Call;
use crate::s3_errors::s3_error;
use crate::translate::{KeyEncoding, e_tag, last_modified, timestamp, to_size};

impl S3Call {
    pub async fn list_multipart_uploads(
        &self,
        input: ListMultipartUploadsInput,
    ) -> S3Result<ListMultipartUploadsOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let max = page_size(input.max_uploads)?;
        let encoding = KeyEncoding::parse(&input.encoding_type)?;
        let all = tree.open_uploads().await.map_err(s3_error)?;
        let begin = input.prefix.as_deref().unwrap_or_default();
        let after = input.key_marker.as_deref().unwrap_or_default();
        let listing = listing_of(begin, after, &input.delimiter, max);
        let mut entries = entries_after(&all, listing, input.upload_id_marker.as_deref());
        let is_truncated = max > 0 && entries.len() > max as usize;
        entries.truncate(max as usize);
        let (mut prefixes, mut uploads) = (Vec::new(), Vec::new());
        for (key, upload) in &entries {
            let key = Some(encoding.encode((*key).to_owned()));
            match upload {
                None => prefixes.push(CommonPrefix { prefix: key }),
                Some(upload) => uploads.push(MultipartUpload {
                    key,
                    upload_id: Some(upload.id.to_string()),
                    initiated: Some(timestamp(upload.began.into())),
                    initiator: self.initiator(),
                    owner: self.owner(),
                    storage_class: Some(StorageClass::from_static(StorageClass::STANDARD)),
                    ..MultipartUpload::default()
                }),
            }
        }
        let (next_key, next_upload) = entries.pop().filter(|_| is_truncated).unzip();
        Ok(ListMultipartUploadsOutput {
            bucket: Some(input.bucket),
            prefix: encoding.encode_optional(input.prefix),
            delimiter: encoding.encode_optional(input.delimiter),
            key_marker: encoding.encode_optional(input.key_marker),
            upload_id_marker: input.upload_id_marker,
            max_uploads: Some(max),
            is_truncated: Some(is_truncated),
            next_key_marker: encoding.encode_optional(next_key.map(str::to_owned)),
            next_upload_id_marker: next_upload.flatten().map(|upload| upload.id.to_string()),
            common_prefixes: Some(prefixes),
            uploads: Some(uploads),
            encoding_type: input.encoding_type,
            request_charged: None,
        })
    }

    pub async fn list_parts(&self, input: ListPartsInput) -> S3Result<ListPartsOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let upload = open_upload(&tree, &input.key, &input.upload_id).await?;
        let after = input.part_number_marker.unwrap_or_default();
        let max = page_size(input.max_parts)?;
        let found = upload.list_parts().await.map_err(s3_error)?.into_iter();
        let found = found.map(|(number, part)| {
            let sums = object_fields(&part);
            with_checksum!(
                sums,
                Part {
                    e_tag: Some(e_tag(&part)),
                    last_modified: Some(last_modified(&part)),
                    part_number: i32::try_from(number).ok(),
                    size: Some(to_size(part.version.size)),
                }
            )
        });
        let mut parts: Vec<Part> = found
            .filter(|part| part.part_number > Some(after))
            .collect();
        let is_truncated = max > 0 && parts.len() > max as usize;
        parts.truncate(max as usize);
        Ok(ListPartsOutput {
            bucket: Some(input.bucket),
            checksum_algorithm: upload.checksum().map(algorithm_of),
            checksum_type: upload.checksum().map(type_of),
            initiator: self.initiator(),
            is_truncated: Some(is_truncated),
            key: Some(input.key),
            max_parts: Some(max),
            next_part_number_marker: parts.last().and_then(|last| last.part_number),
            owner: self.owner(),
            part_number_marker: Some(after),
            parts: Some(parts),
            storage_class: Some(StorageClass::from_static(StorageClass::STANDARD)),
            upload_id: Some(input.upload_id),
            ..ListPartsOutput::default()
        })
    }

    fn initiator(&self) -> Option<Initiator> {
        self.owner().map(|owner| Initiator {
            display_name: owner.display_name,
            id: owner.id,
        })
    }
}

/// The keys after the markers with their uploads, and common prefixes without one.
fn entries_after<'a>(
    all: &'a [ListedUpload],
    listing: KeyListing<'_>,
    id_marker: Option<&str>,
) -> Vec<(&'a str, Option<&'a ListedUpload>)> {
    let all = all.iter().filter(|one| one.key.starts_with(listing.prefix));
    let entries = all.map(|upload| {
        let common = common_prefix(&upload.key, listing.prefix, listing.delimiter);
        common.map_or((upload.key.as_str(), Some(upload)), |common| (common, None))
    });
    let mut entries: Vec<_> = entries.collect();
    entries.dedup();
    entries.retain(|(key, upload)| match (upload, id_marker) {
        (Some(upload), Some(id)) if *key == listing.after => upload.id.to_string().as_str() > id,
        _ => *key > listing.after,
    });
    entries
}
