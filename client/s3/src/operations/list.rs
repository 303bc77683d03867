//! Listing objects.

use eggs_object_store::{KeyEntry, KeyListing, KeyWalk};
use s3s::dto::{
    CommonPrefix, ListObjectsInput, ListObjectsOutput, ListObjectsV2Input, ListObjectsV2Output,
    Object, ObjectStorageClass, Owner,
};
use s3s::{S3Result, s3_error as answer};

use crate::checksums::{algorithm_of, stored_checksum, type_of};
use crate::object_service::S3Call;
use crate::s3_errors::s3_error;
use crate::translate::{KeyEncoding, e_tag, key_of, last_modified, to_size, token_of};

/// Most entries of a page, as in S3.
const PAGE_MAX: i32 = 1000;

/// Part of a listing.
#[derive(Default)]
struct ListedPage {
    objects: Vec<Object>,
    prefixes: Vec<CommonPrefix>,
    /// The last entry, if there are more.
    last: Option<String>,
}

impl S3Call {
    pub async fn list_objects(&self, input: ListObjectsInput) -> S3Result<ListObjectsOutput> {
        let max = page_size(input.max_keys)?;
        let encoding = KeyEncoding::parse(&input.encoding_type)?;
        let prefix = input.prefix.unwrap_or_default();
        let marker = input.marker.unwrap_or_default();
        let delimiter = input.delimiter.filter(|text| !text.is_empty());
        let listing = listing_of(&prefix, &marker, &delimiter, max);
        let walk = self.list_bucket(&input.bucket, listing);
        let page = read_page(walk.await?, max, encoding, self.owner()).await?;
        Ok(ListObjectsOutput {
            name: Some(input.bucket),
            // Clients do not decode the prefix of this version of the request.
            prefix: Some(prefix),
            marker: Some(encoding.encode(marker)),
            max_keys: Some(max),
            is_truncated: Some(page.last.is_some()),
            contents: Some(page.objects),
            common_prefixes: Some(page.prefixes),
            delimiter: encoding.encode_optional(delimiter),
            next_marker: encoding.encode_optional(page.last),
            encoding_type: input.encoding_type,
            request_charged: None,
        })
    }

    pub async fn list_objects_v2(
        &self,
        input: ListObjectsV2Input,
    ) -> S3Result<ListObjectsV2Output> {
        let max = page_size(input.max_keys)?;
        let encoding = KeyEncoding::parse(&input.encoding_type)?;
        let after = match input.continuation_token.as_deref() {
            None | Some("") => input.start_after.clone().unwrap_or_default(),
            Some(token) => key_of(token)?,
        };
        let prefix = input.prefix.unwrap_or_default();
        let delimiter = input.delimiter.filter(|text| !text.is_empty());
        let owner = self.owner().filter(|_| input.fetch_owner == Some(true));
        let listing = listing_of(&prefix, &after, &delimiter, max);
        let walk = self.list_bucket(&input.bucket, listing);
        let page = read_page(walk.await?, max, encoding, owner).await?;
        Ok(ListObjectsV2Output {
            name: Some(input.bucket),
            prefix: Some(encoding.encode(prefix)),
            max_keys: Some(max),
            key_count: i32::try_from(page.objects.len() + page.prefixes.len()).ok(),
            continuation_token: input.continuation_token,
            is_truncated: Some(page.last.is_some()),
            next_continuation_token: page.last.as_deref().map(token_of),
            contents: Some(page.objects),
            common_prefixes: Some(page.prefixes),
            delimiter: encoding.encode_optional(delimiter),
            start_after: encoding.encode_optional(input.start_after),
            encoding_type: input.encoding_type,
            request_charged: None,
        })
    }
}

pub(super) fn page_size(wanted: Option<i32>) -> S3Result<i32> {
    match wanted.unwrap_or(PAGE_MAX) {
        ..0 => Err(answer!(InvalidArgument, "the size of a page is negative")),
        size => Ok(size.min(PAGE_MAX)),
    }
}

/// One more entry than the page has shows whether the listing goes on.
pub(super) fn listing_of<'a>(
    prefix: &'a str,
    after: &'a str,
    delimiter: &'a Option<String>,
    max: i32,
) -> KeyListing<'a> {
    KeyListing {
        prefix,
        after,
        delimiter: delimiter.as_deref().unwrap_or_default(),
        wanted: max as usize + 1,
    }
}

async fn read_page(
    mut walk: KeyWalk,
    max: i32,
    encoding: KeyEncoding,
    owner: Option<Owner>,
) -> S3Result<ListedPage> {
    let mut page = ListedPage::default();
    let mut last = None;
    for left in (0..max).rev() {
        let Some(entry) = walk.next_entry().await.map_err(s3_error)? else {
            return Ok(page);
        };
        last = (left == 0).then(|| entry.key().to_owned());
        match entry {
            KeyEntry::Object(object) => {
                let method = stored_checksum(&object).map(|checksum| checksum.method);
                let class = ObjectStorageClass::from_static(ObjectStorageClass::STANDARD);
                page.objects.push(Object {
                    checksum_algorithm: method.map(|method| vec![algorithm_of(method)]),
                    checksum_type: method.map(type_of),
                    e_tag: Some(e_tag(&object)),
                    last_modified: Some(last_modified(&object)),
                    owner: owner.clone(),
                    restore_status: None,
                    size: Some(to_size(object.version.size)),
                    storage_class: Some(class),
                    key: Some(encoding.encode(object.key)),
                });
            }
            KeyEntry::Prefix(prefix) => page.prefixes.push(CommonPrefix {
                prefix: Some(encoding.encode(prefix)),
            }),
            KeyEntry::History(_) => {} // only listings of versions have them
        }
    }
    if walk.next_entry().await.map_err(s3_error)?.is_some() {
        page.last = last;
    }
    Ok(page)
}
