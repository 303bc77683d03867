//! Listing objects in the order of their keys.
//!
//! Directories are gone through from the first to the last, the next few at the same time. Memory:
//! up to 65,536 names of each directory on the way down.

use std::collections::VecDeque;

use eggs_client::ClientError;
use eggs_proto::InodeId;
use eggs_proto::shard::ListEntry;
use futures::future::{BoxFuture, FutureExt as _};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::key::names;
use crate::object_error::failed;
use crate::ordered_names::{KeyScope, NameRange, OrderedNames, text_of};
use crate::{FoundObject, ObjectError, ObjectTree};

/// Entries of a directory that are looked into at the same time.
const AHEAD: usize = 16;

/// What becomes of objects that have a `/` after the prefix of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrefixMode {
    /// They are listed.
    Open,
    /// All that have the same key up to there are one entry.
    Rolled,
}

/// Which objects are listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyListing<'a> {
    /// Their keys begin like this; it may end within a name.
    pub prefix: &'a str,
    /// Their keys, or the common part of them, come after this one.
    pub after: &'a str,
    /// Whether all of them are listed.
    pub mode: PrefixMode,
}

/// An entry of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyEntry {
    /// An object.
    Object(FoundObject),
    /// What the keys of some objects have in common, up to and with a `/`.
    Prefix(String),
}

impl KeyEntry {
    /// The key or the common part: a listing after it goes on behind this entry.
    pub fn key(&self) -> &str {
        match self {
            Self::Object(object) => &object.key,
            Self::Prefix(prefix) => prefix,
        }
    }
}

/// A listing under way. What is written or deleted meanwhile may be met or not.
pub struct KeyWalk {
    tree: ObjectTree,
    mode: PrefixMode,
    scope: KeyScope,
    /// The directories on the way down.
    levels: Vec<WalkLevel>,
}

/// A directory that is being listed.
struct WalkLevel {
    /// Its key with a `/` at the end; empty for that of the tree.
    path: String,
    /// Relative to it.
    after: String,
    names: OrderedNames,
    ready: VecDeque<ReadyEntry>,
}

/// An entry that was looked into.
enum ReadyEntry {
    Entry(KeyEntry),
    Directory(WalkLevel),
}

impl ObjectTree {
    /// Begins a listing.
    pub async fn list(&self, listing: KeyListing<'_>) -> Result<KeyWalk, ObjectError> {
        let KeyListing {
            prefix,
            after,
            mode,
        } = listing;
        let (path, begin) = prefix.split_at(prefix.rfind('/').map_or(0, |slash| slash + 1));
        let way = match path.strip_suffix('/') {
            None => Some(Vec::new()),
            Some(path) => names(path).ok(), // no object has such a key
        };
        let dir = match way {
            Some(way) => self.directory(&way).await.map_err(failed(&prefix))?,
            None => None,
        };
        let after = match after.strip_prefix(path) {
            Some(after) => Some(after),
            None => (after < path).then_some(""),
        };
        let top = dir.zip(after).map(|(dir, after)| {
            let begin = begin.to_owned();
            WalkLevel::new(dir, path.to_owned(), begin, after.to_owned())
        });
        Ok(KeyWalk {
            tree: self.clone(),
            mode,
            scope: KeyScope::Current,
            levels: top.into_iter().collect(),
        })
    }
}

impl WalkLevel {
    fn new(dir: InodeId, path: String, begin: String, after: String) -> Self {
        let range = NameRange {
            begin,
            after: after.clone(),
        };
        Self {
            path,
            after,
            names: OrderedNames::new(dir, range),
            ready: VecDeque::new(),
        }
    }
}

impl KeyWalk {
    /// Also lists deleted objects, each as its last version that is kept. Call it before the first
    /// entry.
    #[must_use]
    pub fn with_deleted(self) -> Self {
        Self {
            scope: KeyScope::Kept,
            ..self
        }
    }

    /// The next entry; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<KeyEntry>, ObjectError> {
        while let Some(level) = self.levels.last_mut() {
            match level.ready.pop_front() {
                Some(ReadyEntry::Entry(entry)) => return Ok(Some(entry)),
                Some(ReadyEntry::Directory(below)) => self.levels.push(below),
                None => {
                    let path = level.path.clone();
                    if !self.look_ahead().await.map_err(failed(&path))? {
                        self.levels.pop();
                    }
                }
            }
        }
        Ok(None)
    }

    /// Looks into the next entries of the last directory. Returns false if there are none.
    async fn look_ahead(&mut self) -> Result<bool, ClientError> {
        let Some(level) = self.levels.last_mut() else {
            return Ok(false);
        };
        let entries = level
            .names
            .take(&self.tree.client, self.scope, AHEAD)
            .await?;
        if entries.is_empty() {
            return Ok(false);
        }
        let looks = entries.into_iter().map(|entry| {
            let place = (level.path.as_str(), level.after.as_str());
            look_into(&self.tree, (self.mode, self.scope), place, entry)
        });
        let found: Vec<Option<ReadyEntry>> =
            stream::iter(looks).buffered(AHEAD).try_collect().await?;
        level.ready.extend(found.into_iter().flatten());
        Ok(true)
    }
}

/// What an entry of a directory is to a listing. `after` is relative to the directory.
async fn look_into(
    tree: &ObjectTree,
    (mode, scope): (PrefixMode, KeyScope),
    (path, after): (&str, &str),
    mut entry: ListEntry,
) -> Result<Option<ReadyEntry>, ClientError> {
    let Some(name) = text_of(&entry) else {
        return Ok(None);
    };
    let inode = entry.dentry.inode;
    if !inode.is_directory() {
        let key = format!("{path}{name}");
        if entry.dentry.attributes.is_none() {
            entry.dentry.attributes = match tree.client.stat(inode).await {
                Err(error) if error.is_not_found() => return Ok(None), // removed meanwhile
                found => Some(found?),
            };
        }
        let object = FoundObject::of(key, &entry.dentry);
        return Ok(object.map(KeyEntry::Object).map(ReadyEntry::Entry));
    }
    let below = format!("{name}/");
    let after = after.strip_prefix(&below);
    let path = format!("{path}{below}");
    match (mode, after) {
        (PrefixMode::Open, after) => {
            let after = after.unwrap_or_default().to_owned();
            let mut level = WalkLevel::new(inode, path, String::new(), after);
            level.names.prepare(&tree.client, scope).await?;
            Ok(Some(ReadyEntry::Directory(level)))
        }
        (PrefixMode::Rolled, None) if scope == KeyScope::Current => {
            let shown = tree.has_objects(inode).await?;
            Ok(shown.then_some(ReadyEntry::Entry(KeyEntry::Prefix(path))))
        }
        // The listing goes on behind it.
        (PrefixMode::Rolled, Some("")) => Ok(None),
        (PrefixMode::Rolled, after) => {
            let after = after.unwrap_or_default();
            let level = WalkLevel::new(inode, path.clone(), String::new(), after.to_owned());
            let shown = has_next(tree, scope, level).await?;
            Ok(shown.then_some(ReadyEntry::Entry(KeyEntry::Prefix(path))))
        }
    }
}

/// Whether there is an object in a directory after a key.
fn has_next(
    tree: &ObjectTree,
    scope: KeyScope,
    level: WalkLevel,
) -> BoxFuture<'_, Result<bool, ClientError>> {
    async move {
        let mut walk = KeyWalk {
            tree: tree.clone(),
            mode: PrefixMode::Open,
            scope,
            levels: vec![level],
        };
        match walk.next().await {
            Ok(found) => Ok(found.is_some()),
            Err(ObjectError::Failed { cause, .. }) => Err(cause),
            Err(_) => Ok(false), // not met: a walk only fails
        }
    }
    .boxed()
}
