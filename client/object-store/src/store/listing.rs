//! Listing objects.

use async_trait::async_trait;
use futures::TryFutureExt as _;
use futures::stream::{self, BoxStream, StreamExt as _};
use object_store::list::{PaginatedListOptions, PaginatedListResult, PaginatedListStore};
use object_store::path::Path;
use object_store::{Extensions, ListResult, ObjectMeta, Result};

use super::{EggsStore, meta_of};
use crate::{KeyEntry, KeyListing, KeyWalk};

/// Most entries of a page, as in S3.
const PAGE_MAX: usize = 1000;

impl EggsStore {
    pub(super) fn list_objects(
        &self,
        prefix: Option<&Path>,
        after: &str,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        let (tree, prefix, after) = (
            self.tree.clone(),
            directory_prefix(prefix),
            after.to_owned(),
        );
        let entries = async move {
            let listing = KeyListing {
                prefix: &prefix,
                after: &after,
                delimiter: "",
                wanted: PAGE_MAX,
            };
            Ok(stream::try_unfold(tree.list(listing).await?, next_object))
        };
        entries.try_flatten_stream().boxed()
    }

    pub(super) async fn list_directory(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let listing = KeyListing {
            prefix: &directory_prefix(prefix),
            after: "",
            delimiter: "/",
            wanted: PAGE_MAX,
        };
        let mut walk = self.tree.list(listing).await?;
        let mut listed = empty_list();
        while let Some(entry) = walk.next_entry().await? {
            add_entry(&mut listed, &entry);
        }
        Ok(listed)
    }
}

#[async_trait]
impl PaginatedListStore for EggsStore {
    /// A page token is the last key of the page before.
    async fn list_paginated(
        &self,
        prefix: Option<&str>,
        options: PaginatedListOptions,
    ) -> Result<PaginatedListResult> {
        let room = options.max_keys.unwrap_or(PAGE_MAX).min(PAGE_MAX);
        let after = options.page_token.or(options.offset);
        let listing = KeyListing {
            prefix: prefix.unwrap_or_default(),
            after: after.as_deref().unwrap_or_default(),
            delimiter: options.delimiter.as_deref().unwrap_or_default(),
            wanted: room + 1,
        };
        let mut walk = self.tree.list(listing).await?;
        let (mut result, mut last, mut count) = (empty_list(), None, 0);
        while let Some(entry) = walk.next_entry().await? {
            if count == room {
                let page_token = last;
                return Ok(PaginatedListResult { result, page_token });
            }
            count += 1;
            add_entry(&mut result, &entry);
            last = Some(entry.key().to_owned());
        }
        Ok(PaginatedListResult {
            result,
            page_token: None,
        })
    }
}

async fn next_object(mut walk: KeyWalk) -> Result<Option<(ObjectMeta, KeyWalk)>> {
    while let Some(entry) = walk.next_entry().await? {
        if let KeyEntry::Object(object) = entry
            && let Some(meta) = meta_of(&object)
        {
            return Ok(Some((meta, walk)));
        }
    }
    Ok(None)
}

/// A prefix of the trait ends between names.
fn directory_prefix(prefix: Option<&Path>) -> String {
    match prefix.map_or("", Path::as_ref) {
        "" => String::new(),
        path => format!("{path}/"),
    }
}

fn empty_list() -> ListResult {
    ListResult {
        common_prefixes: Vec::new(),
        objects: Vec::new(),
        extensions: Extensions::default(),
    }
}

fn add_entry(listed: &mut ListResult, entry: &KeyEntry) {
    match entry {
        KeyEntry::Object(object) => listed.objects.extend(meta_of(object)),
        KeyEntry::History(_) => {} // only listings of versions have them
        KeyEntry::Prefix(prefix) => {
            let prefix = Path::parse(prefix).ok();
            listed.common_prefixes.extend(prefix);
        }
    }
}
