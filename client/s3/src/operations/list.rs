//! Listing objects.

use eggs_object_store::{KeyEntry, KeyListing, ObjectTree, PrefixMode};
use s3s::dto::{
    CommonPrefix, EncodingType, ListObjectsInput, ListObjectsOutput, ListObjectsV2Input,
    ListObjectsV2Output, Object, ObjectStorageClass,
};
use s3s::{S3Request, S3Result, s3_error as answer};

use crate::object_service::ObjectService;
use crate::s3_errors::s3_error;
use crate::translate::{e_tag, encoded, key_of, last_modified, size, token_of};

/// Most entries of a page, as in S3.
const PAGE_MAX: i32 = 1000;

/// What both versions of the request ask for.
struct WantedPage<'a> {
    prefix: &'a str,
    after: &'a str,
    delimiter: Option<&'a str>,
    max: i32,
    encoding: Option<&'a EncodingType>,
}

/// Part of a listing.
struct ListedPage {
    objects: Vec<Object>,
    prefixes: Vec<CommonPrefix>,
    /// The last entry, if there are more.
    last: Option<String>,
}

impl ObjectService {
    pub async fn list_first(
        &self,
        request: S3Request<ListObjectsInput>,
    ) -> S3Result<ListObjectsOutput> {
        let input = request.input;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let encoding = input.encoding_type;
        let wanted = WantedPage {
            prefix: input.prefix.as_deref().unwrap_or_default(),
            after: input.marker.as_deref().unwrap_or_default(),
            delimiter: input.delimiter.as_deref(),
            max: page_size(input.max_keys)?,
            encoding: encoding.as_ref(),
        };
        let page = list(&tree, &wanted).await?;
        let max = wanted.max;
        let encode = |text: Option<String>| {
            text.map(|text| encoded(text, encoding.as_ref()))
                .transpose()
        };
        Ok(ListObjectsOutput {
            name: Some(input.bucket),
            prefix: encode(Some(input.prefix.unwrap_or_default()))?,
            marker: encode(Some(input.marker.unwrap_or_default()))?,
            max_keys: Some(max),
            is_truncated: Some(page.last.is_some()),
            contents: Some(page.objects),
            common_prefixes: Some(page.prefixes),
            delimiter: encode(input.delimiter)?,
            next_marker: encode(page.last)?,
            encoding_type: encoding,
            ..ListObjectsOutput::default()
        })
    }

    pub async fn list_second(
        &self,
        request: S3Request<ListObjectsV2Input>,
    ) -> S3Result<ListObjectsV2Output> {
        let input = request.input;
        let tree = self
            .bucket(request.credentials.as_ref(), &input.bucket)
            .await?;
        let after = match &input.continuation_token {
            Some(token) => key_of(token)?,
            None => input.start_after.clone().unwrap_or_default(),
        };
        let encoding = input.encoding_type;
        let wanted = WantedPage {
            prefix: input.prefix.as_deref().unwrap_or_default(),
            after: &after,
            delimiter: input.delimiter.as_deref(),
            max: page_size(input.max_keys)?,
            encoding: encoding.as_ref(),
        };
        let page = list(&tree, &wanted).await?;
        let max = wanted.max;
        let count = page.objects.len() + page.prefixes.len();
        let encode = |text: Option<String>| {
            text.map(|text| encoded(text, encoding.as_ref()))
                .transpose()
        };
        Ok(ListObjectsV2Output {
            name: Some(input.bucket),
            prefix: encode(Some(input.prefix.unwrap_or_default()))?,
            max_keys: Some(max),
            key_count: i32::try_from(count).ok(),
            continuation_token: input.continuation_token,
            is_truncated: Some(page.last.is_some()),
            next_continuation_token: page.last.as_deref().map(token_of),
            contents: Some(page.objects),
            common_prefixes: Some(page.prefixes),
            delimiter: encode(input.delimiter)?,
            start_after: encode(input.start_after)?,
            encoding_type: encoding,
            ..ListObjectsV2Output::default()
        })
    }
}

pub(super) fn prefix_mode(delimiter: Option<&str>) -> S3Result<PrefixMode> {
    match delimiter {
        None | Some("") => Ok(PrefixMode::Open),
        Some("/") => Ok(PrefixMode::Rolled),
        Some(_) => Err(answer!(NotImplemented, "the only delimiter is '/'")),
    }
}

pub(super) fn page_size(wanted: Option<i32>) -> S3Result<i32> {
    match wanted.unwrap_or(PAGE_MAX) {
        negative if negative < 0 => Err(answer!(InvalidArgument, "max-keys is negative")),
        size => Ok(size.min(PAGE_MAX)),
    }
}

async fn list(tree: &ObjectTree, wanted: &WantedPage<'_>) -> S3Result<ListedPage> {
    let mode = prefix_mode(wanted.delimiter)?;
    let mut page = ListedPage {
        objects: Vec::new(),
        prefixes: Vec::new(),
        last: None,
    };
    if wanted.max == 0 {
        return Ok(page);
    }
    let listing = KeyListing {
        prefix: wanted.prefix,
        after: wanted.after,
        mode,
    };
    let mut walk = tree.list(listing).await.map_err(s3_error)?;
    let (mut last, mut left) = (None, wanted.max);
    while let Some(entry) = walk.next().await.map_err(s3_error)? {
        if left == 0 {
            page.last = last;
            break;
        }
        left -= 1;
        last = Some(entry.key().to_owned());
        match entry {
            KeyEntry::Object(object) => page.objects.push(Object {
                e_tag: Some(e_tag(object.version)),
                last_modified: Some(last_modified(&object)),
                size: Some(size(object.version.size)),
                storage_class: Some(ObjectStorageClass::from_static(
                    ObjectStorageClass::STANDARD,
                )),
                key: Some(encoded(object.key, wanted.encoding)?),
                ..Object::default()
            }),
            KeyEntry::Prefix(prefix) => page.prefixes.push(CommonPrefix {
                prefix: Some(encoded(prefix, wanted.encoding)?),
            }),
        }
    }
    Ok(page)
}
