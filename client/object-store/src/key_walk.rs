//! Listing objects in the order of their keys.
//!
//! A shard lists a directory in that order, in which a directory `a` stands for everything that
//! begins with `a/`: after a file `a.txt`, before a file `a0`. The walk goes down into directories,
//! and looks into the next few at the same time. It asks for about as many names as its caller
//! wants, so a listing costs what it returns.

use std::collections::VecDeque;

use eggs_client::proto::LIST_ENTRIES_MAX;
use eggs_client::{InodeId, NameScope, SortedEntry, SortedListing, SortedPage};
use futures::future::{BoxFuture, FutureExt as _, try_join_all};

use crate::directories::{is_directory, is_implicit, listing_of};
use crate::key::{KEY_BYTES_MAX, split_names, text_of};
use crate::object_error::key_error;
use crate::{FoundObject, KeyHistory, ObjectError, ObjectKey, ObjectTree, Versioning};

/// Entries of a directory that are looked into at the same time.
const AHEAD: usize = 16;
/// Most names that are fetched of a directory before the walk gets there.
const AHEAD_NAMES: usize = 64;
/// Keys with a common prefix that the walk passes before it jumps behind them.
const PASSED_MAX: usize = 32;

/// Which objects are listed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyListing<'a> {
    /// Their keys begin like this; it may end within a name.
    pub prefix: &'a str,
    /// Their keys, or the common part of them, come after this one.
    pub after: &'a str,
    /// Keys that are equal up to this text, after the prefix, are one entry. Empty for none.
    pub delimiter: &'a str,
    /// How many entries the caller expects to take. It may take more.
    pub wanted: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyEntry {
    Object(FoundObject),
    /// The versions of a key, in a listing of versions.
    History(KeyHistory),
    /// What the keys of some objects have in common, up to and with the delimiter.
    Prefix(String),
}

impl KeyEntry {
    /// The key or the common part: a listing after it goes on behind this entry.
    pub fn key(&self) -> &str {
        match self {
            Self::Object(object) => &object.key,
            Self::History(history) => &history.key,
            Self::Prefix(prefix) => prefix,
        }
    }
}

/// The beginning of a key up to and with the first delimiter after the prefix, if there is one.
pub fn common_prefix<'a>(key: &'a str, prefix: &str, delimiter: &str) -> Option<&'a str> {
    let rest = key.strip_prefix(prefix).filter(|_| !delimiter.is_empty())?;
    key.get(..prefix.len() + rest.find(delimiter)? + delimiter.len())
}

/// A listing under way. What is written or deleted meanwhile may be met or not.
pub struct KeyWalk {
    prefix: String,
    delimiter: String,
    /// The common prefix that was returned last, or after which the listing begins.
    passed: String,
    walk: TreeWalk,
}

/// A walk that knows only the delimiter `/`.
struct TreeWalk {
    tree: ObjectTree,
    scope: NameScope,
    /// True if a directory is one entry.
    is_rolled: bool,
    /// The entries that the caller still expects to take.
    wanted: usize,
    /// The directories on the way down.
    levels: Vec<WalkLevel>,
}

/// A directory that is being listed.
struct WalkLevel {
    /// Its key with a `/` at the end; empty for that of the tree.
    path: String,
    /// Relative to it. `None` if the listing begins before the key of the directory itself.
    after: Option<Vec<u8>>,
    /// The request for the next page; `None` at the end.
    listing: Option<SortedListing>,
    dir: InodeId,
    page: VecDeque<SortedEntry>,
    ready: VecDeque<WalkStep>,
}

/// An entry that was looked into.
enum WalkStep {
    Entry(KeyEntry),
    Directory(WalkLevel),
}

impl ObjectTree {
    /// Begins a listing.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn list(&self, listing: KeyListing<'_>) -> Result<KeyWalk, ObjectError> {
        self.start_walk(listing, NameScope::Current).await
    }

    /// Begins a listing of versions. With versioning, it has a [`KeyEntry::History`] for each key
    /// of a file that has a version or a marker.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn list_versions(&self, listing: KeyListing<'_>) -> Result<KeyWalk, ObjectError> {
        match self.versioning {
            Versioning::Off => self.list(listing).await,
            Versioning::Enabled { .. } | Versioning::Suspended { .. } => {
                self.start_walk(listing, NameScope::WithOld).await
            }
        }
    }

    async fn start_walk(
        &self,
        listing: KeyListing<'_>,
        scope: NameScope,
    ) -> Result<KeyWalk, ObjectError> {
        let mut walk = TreeWalk {
            tree: self.clone(),
            scope,
            is_rolled: listing.delimiter == "/",
            wanted: listing.wanted,
            levels: Vec::new(),
        };
        walk.seek(listing.prefix, listing.after.as_bytes()).await?;
        Ok(KeyWalk {
            prefix: listing.prefix.to_owned(),
            delimiter: listing.delimiter.to_owned(),
            passed: listing.after.to_owned(),
            walk,
        })
    }
}

impl KeyWalk {
    /// The next entry; `None` at the end.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). To retry, begin a new listing after the last key:
    /// this one would skip entries.
    pub async fn next_entry(&mut self) -> Result<Option<KeyEntry>, ObjectError> {
        let mut passed = 0;
        while let Some(entry) = self.walk.next_entry().await? {
            let Some(common) = common_prefix(entry.key(), &self.prefix, &self.delimiter) else {
                return Ok(Some(entry));
            };
            if common != self.passed {
                common.clone_into(&mut self.passed);
                return Ok(Some(KeyEntry::Prefix(self.passed.clone())));
            }
            passed += 1;
            if passed == PASSED_MAX {
                // No text has this byte.
                let end = [self.passed.as_bytes(), &[u8::MAX]].concat();
                self.walk.wanted = PASSED_MAX * 2;
                self.walk.seek(&self.prefix, &end).await?;
            }
        }
        Ok(None)
    }
}

impl TreeWalk {
    /// Goes to the first key with a prefix that comes after `after`.
    async fn seek(&mut self, prefix: &str, after: &[u8]) -> Result<(), ObjectError> {
        self.levels.clear();
        let (path, begin) = prefix.split_at(prefix.rfind('/').map_or(0, |slash| slash + 1));
        let way = path.strip_suffix('/').map_or(Ok(Vec::new()), split_names);
        let after = match after.strip_prefix(path.as_bytes()) {
            Some(after) => Some(&after[..after.len().min(KEY_BYTES_MAX)]),
            None if after < path.as_bytes() => None,
            None => return Ok(()),
        };
        // No object has a key whose beginning is no path.
        let (Ok(way), ..=KEY_BYTES_MAX) = (way, prefix.len()) else {
            return Ok(());
        };
        if let Some(dir) = self
            .tree
            .find_directory(&way)
            .await
            .map_err(key_error(&prefix))?
        {
            let mut level = self.new_level(dir, path.to_owned(), begin, after);
            level.fetch_page(&self.tree, self.wanted).await?;
            self.levels.push(level);
        }
        Ok(())
    }

    fn new_level(
        &self,
        dir: InodeId,
        path: String,
        begin: &str,
        after: Option<&[u8]>,
    ) -> WalkLevel {
        let from = after.map_or(Vec::new(), |after| {
            match after.iter().position(|byte| *byte == b'/') {
                Some(slash) => after[..=slash].to_vec(), // the directory that leads there
                None => [after, &[0]].concat(),
            }
        });
        let listing = SortedListing {
            prefix: begin.into(),
            from,
            scope: self.scope,
            ..listing_of(dir, 0)
        };
        WalkLevel {
            path,
            after: after.map(<[u8]>::to_vec),
            listing: Some(listing),
            dir,
            page: VecDeque::new(),
            ready: VecDeque::new(),
        }
    }

    async fn next_entry(&mut self) -> Result<Option<KeyEntry>, ObjectError> {
        while let Some(level) = self.levels.last_mut() {
            match level.ready.pop_front() {
                Some(WalkStep::Entry(entry)) => {
                    self.wanted = self.wanted.saturating_sub(1);
                    return Ok(Some(entry));
                }
                Some(WalkStep::Directory(below)) => self.levels.push(below),
                None => match level.page.front() {
                    Some(entry) if self.scope == NameScope::Current && !is_directory(entry) => {
                        let entry = level.page.pop_front();
                        let object = entry.and_then(|entry| level.object_of(&entry));
                        let step = object.map(KeyEntry::Object).map(WalkStep::Entry);
                        level.ready.extend(step);
                    }
                    Some(_) => self.look_ahead().await?,
                    None if level.listing.is_none() => drop(self.levels.pop()),
                    None => _ = level.fetch_page(&self.tree, self.wanted).await?,
                },
            }
        }
        Ok(None)
    }

    /// Looks into the next entries of the last directory.
    async fn look_ahead(&mut self) -> Result<(), ObjectError> {
        let Some(mut level) = self.levels.pop() else {
            return Ok(());
        };
        let count = match self.wanted {
            0 => AHEAD,
            wanted => wanted.min(AHEAD),
        };
        let entries: Vec<_> = level.page.drain(..count.min(level.page.len())).collect();
        let looks = entries
            .iter()
            .map(|entry| self.classify_entry(&level, entry));
        let steps = try_join_all(looks.collect::<Vec<_>>()).await?;
        level.ready.extend(steps.into_iter().flatten());
        self.levels.push(level);
        Ok(())
    }

    /// What an entry of a directory is to the listing.
    async fn classify_entry(
        &self,
        level: &WalkLevel,
        entry: &SortedEntry,
    ) -> Result<Option<WalkStep>, ObjectError> {
        let Some(name) = text_of(&entry.name) else {
            return Ok(None);
        };
        let Some(dentry) = entry.dentry.filter(|_| is_directory(entry)) else {
            return self.classify_file(level, entry, name).await;
        };
        let path = format!("{}{name}/", level.path);
        let after = level.after.as_deref();
        let after = after.and_then(|after| after.strip_prefix(name.as_bytes())?.strip_prefix(b"/"));
        let mut below = self.new_level(dentry.inode, path.clone(), "", after);
        if !self.is_rolled {
            below
                .fetch_page(&self.tree, self.wanted.min(AHEAD_NAMES))
                .await?;
            return Ok(Some(WalkStep::Directory(below)));
        }
        if after.is_some_and(<[u8]>::is_empty) {
            return Ok(None); // the listing goes on behind this prefix
        }
        let is_explicit = below.fetch_page(&self.tree, 1).await? && after.is_none();
        let is_shown = is_explicit || self.has_entry(below).await?;
        Ok(is_shown.then_some(WalkStep::Entry(KeyEntry::Prefix(path))))
    }

    async fn classify_file(
        &self,
        level: &WalkLevel,
        entry: &SortedEntry,
        name: &str,
    ) -> Result<Option<WalkStep>, ObjectError> {
        let object = level.object_of(entry);
        let found = match (self.scope, ObjectKey::new(&format!("{}{name}", level.path))) {
            (NameScope::WithOld, Ok(key)) => {
                let history = self.tree.history_in(Some(level.dir), &key, object).await?;
                (!history.entries.is_empty()).then_some(KeyEntry::History(history))
            }
            (NameScope::Current, _) | (_, Err(_)) => object.map(KeyEntry::Object),
        };
        Ok(found.map(WalkStep::Entry))
    }

    /// Returns true if a listing of a directory is not empty.
    fn has_entry(&self, level: WalkLevel) -> BoxFuture<'static, Result<bool, ObjectError>> {
        let mut walk = Self {
            tree: self.tree.clone(),
            scope: self.scope,
            is_rolled: true,
            wanted: 1,
            levels: vec![level],
        };
        async move { Ok(walk.next_entry().await?.is_some()) }.boxed()
    }
}

impl WalkLevel {
    /// Fetches the next page: at least `wanted` names, and twice as many as the last time. Returns
    /// true if the directory exists and is not implicit.
    async fn fetch_page(&mut self, tree: &ObjectTree, wanted: usize) -> Result<bool, ObjectError> {
        let Some(mut listing) = self.listing.take() else {
            return Ok(false);
        };
        let is_first = listing.limit == 0;
        let wanted = u32::try_from(wanted).unwrap_or(u32::MAX);
        listing.limit = (listing.limit * 2).max(wanted).clamp(1, LIST_ENTRIES_MAX);
        let SortedPage {
            own,
            own_xattr,
            entries,
            more,
        } = match tree.client.list_sorted(listing.clone()).await {
            Err(error) if error.is_not_found() => return Ok(false), // removed meanwhile
            page => page.map_err(key_error(&self.path))?,
        };
        if is_first && self.after.is_none() && listing.prefix.is_empty() && !self.path.is_empty() {
            let object = FoundObject::of_directory(&self.path, &own, own_xattr.as_deref());
            let step = object.map(KeyEntry::Object).map(WalkStep::Entry);
            self.ready.extend(step);
        }
        if let Some(last) = entries.last().filter(|_| more) {
            listing.from = last.next_from();
            self.listing = Some(listing);
        }
        self.page = entries.into();
        Ok(!is_implicit(&own))
    }

    /// The object of an entry, if it is a file with a name that a key can have.
    fn object_of(&self, entry: &SortedEntry) -> Option<FoundObject> {
        let key = [self.path.as_str(), text_of(&entry.name)?].concat();
        FoundObject::of_file(key, entry.dentry.as_ref()?, entry.xattr.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_common_prefix_ends_with_the_first_delimiter_after_the_prefix() {
        assert_eq!(common_prefix("a-b--c--d", "a-", "--"), Some("a-b--"));
        assert_eq!(common_prefix("a/b", "a/", "/"), None);
        assert_eq!(common_prefix("a/b", "", ""), None);
        assert_eq!(common_prefix("a/b", "b", "/"), None);
    }
}
