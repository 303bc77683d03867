//! Restoring whole trees.
//!
//! A removed directory has no entries, only old versions. So the client restores the directory
//! first and then its content. For each free name it takes the version that was removed last. It
//! leaves out drafts that were set aside, because the tree never had them.
//! It restores many names of one directory concurrently, and reports failures without stopping.
//!
//! **Invariant:** the client never replaces an existing name.

use std::collections::BTreeMap;

use eggs_proto::shard::{DirectoryCursor, Replace, Snapshot, SnapshotKey};
use eggs_proto::{InodeId, LIST_ENTRIES_MAX, Name, Time};
use futures::stream::{self, StreamExt as _};

use super::history::{is_kept, was_shown};
use crate::client::Client;
use crate::error::ClientError;

/// Number of names to restore concurrently.
const IN_FLIGHT: usize = 32;

/// Whether to change anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// Restore the versions.
    Do,
    /// Only report what would be restored.
    Plan,
}

/// Result for one restored version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undeleted {
    /// Path relative to the start directory, without a leading `/`.
    pub path: Vec<u8>,
    /// The version.
    pub version: Snapshot,
    /// Whether it was restored.
    pub outcome: Result<(), ClientError>,
}

/// Options of [`Client::undelete_tree`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TreeOptions {
    /// Restore only what was deleted at this time or later.
    pub deleted_after: Option<Time>,
    /// Whether to change anything.
    pub intent: Intent,
}

/// A directory to restore the content of.
struct PendingDirectory {
    dir: InodeId,
    path: Vec<u8>,
}

/// What a directory has, and what can be restored into it.
#[derive(Default)]
struct DirectoryContent {
    /// The newest version of each free name, ordered by hash and name.
    versions: Vec<Snapshot>,
    /// Existing subdirectories.
    directories: Vec<(Name, InodeId)>,
}

impl Client {
    /// Restores the deleted content of a directory and of everything below it.
    ///
    /// Calls `tell` with the result of each version. Returns the last error of reading a directory,
    /// after restoring everything else. Needs many requests; the time-out applies to each of them.
    pub async fn undelete_tree(
        &self,
        dir: InodeId,
        options: TreeOptions,
        mut tell: impl FnMut(Undeleted),
    ) -> Result<(), ClientError> {
        let path = Vec::new();
        let mut todo = vec![PendingDirectory { dir, path }];
        let mut failed = Ok(());
        while let Some(PendingDirectory { dir, path }) = todo.pop() {
            let inside = match self.inside(dir, options.deleted_after).await {
                Ok(inside) => inside,
                Err(error) => {
                    failed = Err(error);
                    continue;
                }
            };
            todo.extend(
                inside
                    .directories
                    .into_iter()
                    .map(|(name, dir)| PendingDirectory {
                        dir,
                        path: join(&path, &name),
                    }),
            );
            let each = inside.versions.into_iter().map(|version| async {
                let outcome = match options.intent {
                    Intent::Plan => Ok(()),
                    Intent::Do => {
                        let name = version.key.name.clone();
                        self.undelete(dir, &version, &name, Replace::Never).await
                    }
                };
                (version, outcome)
            });
            let mut done = stream::iter(each).buffer_unordered(IN_FLIGHT);
            while let Some((version, outcome)) = done.next().await {
                let path = join(&path, &version.key.name);
                if outcome.is_ok() && version.inode.is_directory() {
                    let (dir, path) = (version.inode, path.clone());
                    todo.push(PendingDirectory { dir, path });
                }
                tell(Undeleted {
                    path,
                    version,
                    outcome,
                });
            }
        }
        failed
    }

    async fn inside(
        &self,
        dir: InodeId,
        since: Option<Time>,
    ) -> Result<DirectoryContent, ClientError> {
        let mut inside = DirectoryContent::default();
        let mut names: BTreeMap<Name, InodeId> = BTreeMap::new();
        let mut after: Option<DirectoryCursor> = None;
        loop {
            let page = self.list(dir, after, LIST_ENTRIES_MAX).await?;
            after = page.cursor();
            let entries = page.entries.into_iter();
            names.extend(entries.map(|entry| (entry.name, entry.dentry.inode)));
            if !page.more || after.is_none() {
                break;
            }
        }
        let mut after: Option<SnapshotKey> = None;
        loop {
            let page = self.snapshots(dir, after, LIST_ENTRIES_MAX).await?;
            after = page.snapshots.last().map(|last| last.key.clone());
            for version in page.snapshots {
                let wanted = since.is_none_or(|since| version.removed >= since);
                let wanted = wanted && was_shown(&version);
                if !wanted || !is_kept(&version) || names.contains_key(&version.key.name) {
                    continue;
                }
                match inside.versions.last_mut() {
                    // Versions of one name are adjacent.
                    Some(other) if other.key.name == version.key.name => {
                        if version.removed >= other.removed {
                            *other = version;
                        }
                    }
                    Some(_) | None => inside.versions.push(version),
                }
            }
            if !page.more || after.is_none() {
                break;
            }
        }
        let directories = names.into_iter().filter(|(_, inode)| inode.is_directory());
        inside.directories = directories.collect();
        Ok(inside)
    }
}

fn join(path: &[u8], name: &Name) -> Vec<u8> {
    let mut joined = path.to_vec();
    if !joined.is_empty() {
        joined.push(b'/');
    }
    joined.extend_from_slice(name.as_bytes());
    joined
}
