//! Listing objects in the order of their keys.
//!
//! A shard lists a directory in that order, in which a directory `a` stands for everything that
//! begins with `a/`: after a file `a.txt`, before a file `a0`. The walk goes down into directories,
//! and looks into the next few at the same time. It asks for about as many names as its caller
//! wants, so a listing costs what it returns.

use std::collections::VecDeque;

use eggs_client::{ClientError, NameScope, Refusal};
use futures::future::{BoxFuture, FutureExt as _, try_join_all};

use crate::directory_pages::{DirectoryPages, ListedName};
use crate::key::{KEY_BYTES_MAX, split_names};
use crate::object_error::key_error;
use crate::route::KeyRoute;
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

/// A directory that the walk is in.
struct WalkLevel {
    names: DirectoryPages,
    ready: VecDeque<WalkStep>,
}

/// An entry that was looked into.
enum WalkStep {
    Entry(KeyEntry),
    Directory(DirectoryPages),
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
        let route = self.tree.follow_to_directory(&way).await;
        if let Some(route) = route.map_err(key_error(&prefix))? {
            let mut names = DirectoryPages::new((path.to_owned(), route), begin, after, self.scope);
            names.fetch_page(&self.tree, self.wanted).await?;
            self.levels.push(names.into());
        }
        Ok(())
    }

    async fn next_entry(&mut self) -> Result<Option<KeyEntry>, ObjectError> {
        while let Some(WalkLevel { names, ready }) = self.levels.last_mut() {
            let is_plain = |name: &mut ListedName| {
                self.scope == NameScope::Current && !matches!(name, ListedName::Directory(..))
            };
            let entry = match ready.pop_front() {
                Some(WalkStep::Entry(entry)) => entry,
                Some(WalkStep::Directory(below)) => {
                    self.levels.push(below.into());
                    continue;
                }
                None => match names.page.pop_front_if(is_plain) {
                    Some(ListedName::Object(object)) => KeyEntry::Object(object),
                    Some(ListedName::Vacant(_) | ListedName::Directory(..)) => continue,
                    None => {
                        self.refill_level().await?;
                        continue;
                    }
                },
            };
            self.wanted = self.wanted.saturating_sub(1);
            return Ok(Some(entry));
        }
        Ok(None)
    }

    /// Looks into the next names of the last directory, or fetches more, or leaves it.
    async fn refill_level(&mut self) -> Result<(), ObjectError> {
        let Some(mut level) = self.levels.pop() else {
            return Ok(());
        };
        let names = &mut level.names;
        if !names.page.is_empty() {
            let count = match self.wanted {
                0 => AHEAD,
                wanted => wanted.min(AHEAD),
            };
            let next = Vec::from_iter(names.page.drain(..count.min(names.page.len())));
            let looks = next.into_iter().map(|name| self.classify_name(names, name));
            let steps = try_join_all(looks.collect::<Vec<_>>()).await?;
            level.ready.extend(steps.into_iter().flatten());
        } else if names.has_more_pages() {
            names.fetch_page(&self.tree, self.wanted).await?;
        } else {
            return Ok(());
        }
        self.levels.push(level);
        Ok(())
    }

    /// What a name of a directory is to the listing.
    async fn classify_name(
        &self,
        names: &DirectoryPages,
        name: ListedName,
    ) -> Result<Option<WalkStep>, ObjectError> {
        let (key, object) = match name {
            ListedName::Directory(path, route) => {
                return self.classify_directory(names, path, route).await;
            }
            ListedName::Object(object) => (ObjectKey::new(&object.key), Some(object)),
            ListedName::Vacant(key) => (ObjectKey::new(&key), None),
        };
        let found = match (self.scope, key) {
            (NameScope::WithOld, Ok(key)) => {
                let dir = Some(names.route.dir());
                let history = self.tree.history_in(dir, &key, object).await?;
                (!history.entries.is_empty()).then_some(KeyEntry::History(history))
            }
            (NameScope::Current, _) | (_, Err(_)) => object.map(KeyEntry::Object),
        };
        Ok(found.map(WalkStep::Entry))
    }

    async fn classify_directory(
        &self,
        above: &DirectoryPages,
        path: String,
        route: KeyRoute,
    ) -> Result<Option<WalkStep>, ObjectError> {
        let name = &path.as_bytes()[above.path.len()..];
        let after = above.after.as_deref();
        let after = after.and_then(|after| after.strip_prefix(name));
        let mut below = DirectoryPages::new((path.clone(), route), "", after, self.scope);
        if !self.is_rolled {
            let wanted = self.wanted.min(AHEAD_NAMES);
            below.fetch_page(&self.tree, wanted).await?;
            return Ok(Some(WalkStep::Directory(below)));
        }
        if after.is_some_and(<[u8]>::is_empty) {
            return Ok(None); // the listing goes on behind this prefix
        }
        let is_explicit = match below.fetch_page(&self.tree, 1).await {
            // `ls` also shows a directory that it may not enter.
            Err(ObjectError::Failed {
                cause: ClientError::Refused(Refusal::Denied(_)),
                ..
            }) => true,
            fetched => fetched?,
        };
        let is_shown = is_explicit && after.is_none() || self.has_entry(below).await?;
        Ok(is_shown.then_some(WalkStep::Entry(KeyEntry::Prefix(path))))
    }

    /// Returns true if a listing of a directory is not empty.
    fn has_entry(&self, names: DirectoryPages) -> BoxFuture<'static, Result<bool, ObjectError>> {
        let mut walk = Self {
            tree: self.tree.clone(),
            scope: self.scope,
            is_rolled: true,
            wanted: 1,
            levels: vec![names.into()],
        };
        async move { Ok(walk.next_entry().await?.is_some()) }.boxed()
    }
}

impl From<DirectoryPages> for WalkLevel {
    /// Takes a directory whose first page is there.
    fn from(mut names: DirectoryPages) -> Self {
        let own = names.own.take().map(|own| KeyEntry::Object(*own));
        let ready = own.map(WalkStep::Entry).into_iter().collect();
        Self { names, ready }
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
