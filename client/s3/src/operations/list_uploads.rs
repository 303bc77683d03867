//! Listing the uploads that are neither completed nor given up.

use eggs_object_store::{OpenUpload, PrefixMode};
use s3s::dto::{
    CommonPrefix, ListMultipartUploadsInput, ListMultipartUploadsOutput, MultipartUpload,
};
use s3s::{S3Request, S3Result};

use super::list::{page_size, prefix_mode};
use crate::object_service::ObjectService;
use crate::s3_errors::s3_error;
use crate::translate::{encoded, timestamp};

impl ObjectService {
    pub async fn list_uploads(
        &self,
        request: S3Request<ListMultipartUploadsInput>,
    ) -> S3Result<ListMultipartUploadsOutput> {
        let input = request.input;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let max = page_size(input.max_uploads)?;
        let all = tree.open_uploads().await.map_err(s3_error)?;
        let mut entries = entries(&all, &input)?;
        let is_truncated = max > 0 && entries.len() > max as usize;
        entries.truncate(max as usize);
        let encode = |text: Option<&str>| {
            text.map(|text| encoded(text.into(), input.encoding_type.as_ref()))
                .transpose()
        };
        let (mut prefixes, mut uploads) = (Vec::new(), Vec::new());
        for (key, upload) in &entries {
            let key = encode(Some(key))?;
            match upload {
                None => prefixes.push(CommonPrefix { prefix: key }),
                Some(upload) => uploads.push(MultipartUpload {
                    key,
                    upload_id: Some(upload.id.to_string()),
                    initiated: Some(timestamp(upload.began.into())),
                    ..MultipartUpload::default()
                }),
            }
        }
        let (next_key, next_upload) = entries.pop().filter(|_| is_truncated).unzip();
        Ok(ListMultipartUploadsOutput {
            bucket: Some(input.bucket),
            prefix: encode(input.prefix.as_deref())?,
            delimiter: encode(input.delimiter.as_deref())?,
            key_marker: encode(input.key_marker.as_deref())?,
            upload_id_marker: input.upload_id_marker,
            max_uploads: Some(max),
            is_truncated: Some(is_truncated),
            next_key_marker: encode(next_key)?,
            next_upload_id_marker: next_upload.flatten().map(|upload| upload.id.to_string()),
            common_prefixes: Some(prefixes),
            uploads: Some(uploads),
            encoding_type: input.encoding_type,
            request_charged: None,
        })
    }
}

/// The keys after the markers with their uploads, and common prefixes without one.
fn entries<'a>(
    all: &'a [OpenUpload],
    input: &ListMultipartUploadsInput,
) -> S3Result<Vec<(&'a str, Option<&'a OpenUpload>)>> {
    let prefix = input.prefix.as_deref().unwrap_or_default();
    let after = input.key_marker.as_deref().unwrap_or_default();
    let mode = prefix_mode(input.delimiter.as_deref())?;
    let entry = |upload: &'a OpenUpload| {
        Some(match (mode, upload.key.strip_prefix(prefix)?.find('/')) {
            (PrefixMode::Rolled, Some(slash)) => (&upload.key[..=prefix.len() + slash], None),
            (PrefixMode::Rolled, None) | (PrefixMode::Open, _) => {
                (upload.key.as_str(), Some(upload))
            }
        })
    };
    let mut entries: Vec<_> = all.iter().filter_map(entry).collect();
    entries.dedup();
    entries.retain(|(key, upload)| match (upload, &input.upload_id_marker) {
        (Some(upload), Some(id)) if *key == after => upload.id.to_string() > *id,
        _ => *key > after,
    });
    Ok(entries)
}
