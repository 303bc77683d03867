//! Lists one directory in the order of keys, page by page.
//!
//! A shard lists a directory `a` at the place of `a/`, but a symlink `a` at the place of `a`, even
//! if it leads to a directory. So such a link waits here until the listing has passed `a.txt`. A
//! listing that begins after `a.txt` looks for it.

use std::collections::{BTreeMap, VecDeque};

use eggs_client::proto::{ContentTime, LIST_ENTRIES_MAX};
use eggs_client::{
    ClientError, Dentry, InodeKind, Name, NameScope, OptionalResult as _, Refusal, SortedEntry,
    SortedListing, SortedPage,
};
use futures::future::try_join;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::directories::{is_implicit, listing_of};
use crate::key::text_of;
use crate::object_error::key_error;
use crate::record::{RECORD, StoredRecord};
use crate::route::KeyRoute;
use crate::{FoundObject, ObjectError, ObjectTree};

/// Requests about single entries that run at the same time.
const IN_FLIGHT: usize = 32;
/// From this number of changed files on, a second listing is cheaper than a request for each.
const RELISTED_MIN: usize = 8;

/// What a name of a directory is to a listing.
pub(crate) enum ListedName {
    Object(FoundObject),
    /// The key has no object. It may have old versions.
    Vacant(String),
    /// A directory, or a symlink to one. Its key ends with `/`.
    Directory(String, KeyRoute),
}

impl ListedName {
    fn key(&self) -> &str {
        match self {
            Self::Object(object) => &object.key,
            Self::Vacant(key) | Self::Directory(key, _) => key,
        }
    }
}

/// A directory that is being listed.
pub(crate) struct DirectoryPages {
    /// Its key with a `/` at the end; empty for that of the tree.
    pub(crate) path: String,
    pub(crate) route: KeyRoute,
    /// Relative to it. `None` if the listing begins before the key of the directory itself.
    pub(crate) after: Option<Vec<u8>>,
    /// The request for the next page; `None` at the end.
    listing: Option<SortedListing>,
    /// The object whose key is `path`, if the listing has one.
    pub(crate) own: Option<Box<FoundObject>>,
    /// The next names, in order.
    pub(crate) page: VecDeque<ListedName>,
    /// Links to directories whose place is in a later page.
    waiting: Vec<ListedName>,
}

impl DirectoryPages {
    /// Prepares a listing of the names that begin with `begin`. It sends no request.
    pub(crate) fn new(
        (path, route): (String, KeyRoute),
        begin: &str,
        after: Option<&[u8]>,
        scope: NameScope,
    ) -> Self {
        let from = after.map_or(Vec::new(), |after| {
            match after.iter().position(|byte| *byte == b'/') {
                Some(slash) => after[..=slash].to_vec(), // the directory that leads there
                None => [after, &[0]].concat(),
            }
        });
        let listing = SortedListing {
            prefix: begin.into(),
            from,
            scope,
            ..listing_of(route.dir(), 0)
        };
        Self {
            path,
            route,
            after: after.map(<[u8]>::to_vec),
            listing: Some(listing),
            own: None,
            page: VecDeque::new(),
            waiting: Vec::new(),
        }
    }

    pub(crate) const fn has_more_pages(&self) -> bool {
        self.listing.is_some()
    }

    /// Fetches the next page: at least `wanted` names, and twice as many as the last time. Returns
    /// true if the directory exists and is not implicit.
    pub(crate) async fn fetch_page(
        &mut self,
        tree: &ObjectTree,
        wanted: usize,
    ) -> Result<bool, ObjectError> {
        let Some(listing) = self.listing.take() else {
            return Ok(false);
        };
        match Box::pin(self.read_page(tree, listing, wanted)).await {
            Err(error) if error.is_not_found() => Ok(false), // removed meanwhile
            read => read.map_err(key_error(&self.path)),
        }
    }

    async fn read_page(
        &mut self,
        tree: &ObjectTree,
        mut listing: SortedListing,
        wanted: usize,
    ) -> Result<bool, ClientError> {
        let is_first = listing.limit == 0;
        let wanted = u32::try_from(wanted).unwrap_or(u32::MAX);
        listing.limit = (listing.limit * 2).max(wanted).clamp(1, LIST_ENTRIES_MAX);
        let earlier = match is_first {
            true => names_before(&listing),
            false => Vec::new(),
        };
        let (listed, mut links) = try_join(
            tree.client.list_sorted(listing.clone()),
            self.find_links(tree, earlier),
        )
        .await?;
        let SortedPage {
            own,
            own_xattr,
            entries,
            more,
        } = listed;
        if is_first && self.after.is_none() && listing.prefix.is_empty() && !self.path.is_empty() {
            let record = own_xattr.as_deref();
            let object = FoundObject::of_directory(&self.path, &own, record, self.route.named);
            self.own = object.map(Box::new);
        }
        let next = entries.last().filter(|_| more).map(SortedEntry::next_from);
        let mut names = Vec::with_capacity(entries.len());
        for entry in entries {
            let link = entry.dentry.filter(is_link);
            match (text_of(&entry.name), link) {
                (None, _) => {}
                (Some(name), Some(link)) => links.push((self.key_of(name), link)),
                (Some(name), None) => names.push(self.describe_entry(name, &entry)),
            }
        }
        fetch_content_times(tree, &listing, &mut names).await?;
        if !links.is_empty() || !self.waiting.is_empty() {
            names.append(&mut self.waiting);
            names.extend(self.follow_links(tree, links).await?);
            // Of a link before the listing, only the directory to which it leads is in it.
            names.retain(|it| self.relative_key(it) >= &listing.from[..]);
            names.sort_by(|one, other| one.key().cmp(other.key()));
            if let Some(next) = &next {
                let end = names.partition_point(|it| self.relative_key(it) < &next[..]);
                self.waiting = names.split_off(end);
            }
        }
        self.page = names.into();
        self.listing = next.map(|from| SortedListing { from, ..listing });
        Ok(!is_implicit(&own))
    }

    fn key_of(&self, name: &str) -> String {
        [&self.path, name].concat()
    }

    fn relative_key<'a>(&self, name: &'a ListedName) -> &'a [u8] {
        &name.key().as_bytes()[self.path.len()..]
    }

    fn describe_entry(&self, name: &str, entry: &SortedEntry) -> ListedName {
        let key = self.key_of(name);
        match entry.dentry {
            Some(dentry) if dentry.inode.is_directory() => {
                ListedName::Directory(key + "/", self.route.clone().push_entry(dentry))
            }
            dentry => dentry
                .and_then(|it| FoundObject::of_file(key, &it, entry.xattr.as_deref()))
                .map(|object| ListedName::Object(object.named_since(self.route.named)))
                .unwrap_or_else(|| ListedName::Vacant(self.key_of(name))),
        }
    }

    /// The symlinks among some names, with their keys.
    async fn find_links(
        &self,
        tree: &ObjectTree,
        names: Vec<Name>,
    ) -> Result<Vec<(String, Dentry)>, ClientError> {
        let each = stream::iter(names).map(|name| async move {
            let link = tree.find_entry(self.route.dir(), &name).await?;
            let key = text_of(&name).map(|name| self.key_of(name));
            Ok(Vec::from_iter(key.zip(link.filter(is_link))))
        });
        each.buffer_unordered(IN_FLIGHT).try_concat().await
    }

    /// A link that leads to no file leaves its own key vacant.
    async fn follow_links(
        &self,
        tree: &ObjectTree,
        links: Vec<(String, Dentry)>,
    ) -> Result<Vec<ListedName>, ClientError> {
        let each = stream::iter(links).map(|(key, link)| async move {
            let route = match tree.follow_link(&self.route, link).await {
                Err(ClientError::Refused(Refusal::Denied(_))) => None,
                route => route?,
            };
            Ok(match route {
                Some(route) if route.file.is_none() => vec![
                    ListedName::Directory(format!("{key}/"), route),
                    ListedName::Vacant(key),
                ],
                Some(route) => vec![describe_linked(tree, key, &route, link).await?],
                None => vec![ListedName::Vacant(key)],
            })
        });
        each.buffer_unordered(IN_FLIGHT).try_concat().await
    }
}

fn is_link(dentry: &Dentry) -> bool {
    dentry.inode.kind() == InodeKind::Symlink
}

/// The names that the shard lists before a bound, but that would follow it as directories.
fn names_before(listing: &SortedListing) -> Vec<Name> {
    let from = &listing.from;
    let ends = (0..from.len()).filter(|end| from[*end] <= b'/');
    let names = ends.map(|end| &from[..end]);
    let names = names.filter(|name| name.starts_with(&listing.prefix));
    names.filter_map(|name| Name::new(name).ok()).collect()
}

async fn describe_linked(
    tree: &ObjectTree,
    key: String,
    route: &KeyRoute,
    link: Dentry,
) -> Result<ListedName, ClientError> {
    let Some(mut object) = FoundObject::of_route(key.clone(), route, Some(link.inode)) else {
        return Ok(ListedName::Vacant(key));
    };
    let record = match tree.read_xattr(object.inode, RECORD).await {
        Err(ClientError::Refused(Refusal::Denied(_) | Refusal::NotFound)) => None,
        record => record?,
    };
    object.set_record(record.and_then(|bytes| StoredRecord::of_file(&bytes, object.version)));
    tree.fetch_content_time(&mut object).await?;
    Ok(ListedName::Object(object))
}

/// Finds out when the files of a page have got their content.
async fn fetch_content_times(
    tree: &ObjectTree,
    listing: &SortedListing,
    names: &mut [ListedName],
) -> Result<(), ClientError> {
    let objects = names.iter_mut().filter_map(|name| match name {
        ListedName::Object(object) => object.may_have_changed().then_some(object),
        ListedName::Vacant(_) | ListedName::Directory(..) => None,
    });
    let mut objects = Vec::from_iter(objects);
    if objects.len() >= RELISTED_MIN && tree.has_content_times() {
        let again = SortedListing {
            xattr: ContentTime::xattr_name(),
            ..listing.clone()
        };
        let page = tree.client.list_sorted(again).await.if_found()?;
        let entries = page.into_iter().flat_map(|page| page.entries);
        let values = entries.filter_map(|entry| Some((entry.dentry?.inode, entry.xattr)));
        let values = BTreeMap::from_iter(values);
        objects.retain_mut(|object| {
            let value = values.get(&object.inode);
            value.inspect(|it| object.set_content_time(it.as_deref()));
            value.is_none()
        });
    }
    let each = Vec::from_iter(objects.into_iter().map(|it| tree.fetch_content_time(it)));
    let each = stream::iter(each).buffer_unordered(IN_FLIGHT);
    each.try_collect().await
}

#[cfg(test)]
mod tests {
    use eggs_client::InodeId;

    use super::*;

    #[test]
    fn a_listing_looks_for_the_links_that_it_has_jumped_over() {
        let names = |prefix: &str, from: &str| {
            let listing = SortedListing {
                prefix: prefix.into(),
                from: from.into(),
                ..listing_of(InodeId::ROOT, 1)
            };
            Vec::from_iter(names_before(&listing).iter().map(Name::to_string))
        };
        assert_eq!(names("", "v1-b_c.txt\0"), ["v1", "v1-b_c", "v1-b_c.txt"]);
        assert_eq!(names("v1-", "v1-b/"), ["v1-b"]);
        assert!(names("", "").is_empty());
    }
}
