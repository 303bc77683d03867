//! Describing an object and its parts in one document.

use eggs_object_store::{FoundObject, PartSummary};
use s3s::dto::{
    GetObjectAttributesInput, GetObjectAttributesOutput, GetObjectAttributesParts,
    ObjectAttributes, ObjectPart, StorageClass,
};
use s3s::{S3Result, s3_error as answer};

use super::get::find_object;
use super::list::page_size;
use crate::checksums::{object_fields, part_fields, stored_checksum, with_checksum};
use crate::object_service::S3Call;
use crate::s3_errors::s3_error;
use crate::translate::{e_tag, last_modified, to_size, version_id};

impl S3Call {
    pub async fn get_object_attributes(
        &self,
        input: GetObjectAttributesInput,
    ) -> S3Result<GetObjectAttributesOutput> {
        let tree = self.open_bucket(&input.bucket).await?;
        let (object, _) = find_object(&tree, &input.key, input.version_id.as_deref()).await?;
        let mut output = GetObjectAttributesOutput {
            last_modified: Some(last_modified(&object)),
            version_id: version_id(&tree, &object),
            ..GetObjectAttributesOutput::default()
        };
        // s3s does not split a header that has several names.
        let names = input.object_attributes.iter();
        for name in names.flat_map(|names| names.as_str().split(',')) {
            match name.trim() {
                ObjectAttributes::ETAG => output.e_tag = Some(e_tag(&object)),
                ObjectAttributes::OBJECT_SIZE => {
                    output.object_size = Some(to_size(object.version.size))
                }
                ObjectAttributes::CHECKSUM => {
                    output.checksum = stored_checksum(&object).map(|_| object_fields(&object));
                }
                ObjectAttributes::STORAGE_CLASS => {
                    output.storage_class = Some(StorageClass::from_static(StorageClass::STANDARD));
                }
                ObjectAttributes::OBJECT_PARTS => {
                    let parts = tree.parts_of(&object).await.map_err(s3_error)?;
                    let (marker, max) = (input.part_number_marker, page_size(input.max_parts)?);
                    output.object_parts =
                        (!parts.is_empty()).then(|| parts_page(&object, &parts, marker, max));
                }
                other => return Err(answer!(InvalidArgument, "'{other}' is no attribute")),
            }
        }
        Ok(output)
    }
}

fn parts_page(
    object: &FoundObject,
    parts: &[PartSummary],
    marker: Option<i32>,
    max: i32,
) -> GetObjectAttributesParts {
    let after = marker.unwrap_or_default();
    let rest = (1..).zip(parts).filter(|(number, _)| *number > after);
    let page = rest.take(max as usize).map(|(number, part)| {
        let sums = part_fields(object, part);
        with_checksum!(
            sums,
            ObjectPart {
                part_number: Some(number),
                size: Some(to_size(part.size)),
            }
        )
    });
    let page: Vec<_> = page.collect();
    let total = i32::try_from(parts.len()).ok();
    let last = page.last().and_then(|last| last.part_number);
    GetObjectAttributesParts {
        is_truncated: Some(last.is_some() && last < total),
        max_parts: Some(max),
        next_part_number_marker: last,
        part_number_marker: Some(after),
        parts: Some(page),
        total_parts_count: total,
    }
}
