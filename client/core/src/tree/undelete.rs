//! Restoring whole trees.
//!
//! A removed directory has no entries, only old versions. So the client restores the directory
//! first and then its content. For each free name it takes the version that was removed last. It
//! leaves out drafts that were set aside, because the tree never had them.
//! It restores many names of one directory concurrently, and reports failures without stopping.
//!
//! **Invariant:** the client never replaces an existing name.

use std::collections::BTreeMap;

use eggs_proto::shard::{OldVersion, Replace};
use eggs_proto::{InodeId, Name, Time};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::client::Client;
use crate::error::ClientError;
use crate::namespace::{is_kept, was_shown};

/// Number of names to restore concurrently.
const IN_FLIGHT: usize = 32;

/// Whether to change anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunMode {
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
    pub version: OldVersion,
    /// Whether it was restored.
    pub outcome: Result<(), ClientError>,
}

/// Options of [`Client::undelete_tree`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TreeOptions {
    /// Restore only what was deleted at this time or later.
    pub deleted_after: Option<Time>,
    /// Whether to change anything.
    pub intent: RunMode,
}

/// What a directory has, and what can be restored into it.
struct DirectoryContent {
    /// The newest version of each free name, ordered by hash and name.
    versions: Vec<OldVersion>,
    /// Existing subdirectories.
    directories: BTreeMap<Name, InodeId>,
}

impl Client {
    /// Restores the deleted content of a directory and of everything below it.
    ///
    /// Calls `report` with the result of each version.
    ///
    /// # Errors
    /// The last error of listing a directory, after everything else was restored. A retry is safe.
    pub async fn undelete_tree(
        &self,
        dir: InodeId,
        options: TreeOptions,
        mut report: impl FnMut(Undeleted),
    ) -> Result<(), ClientError> {
        let mut todo = vec![(dir, Vec::new())];
        let mut failed = Ok(());
        while let Some((dir, path)) = todo.pop() {
            let inside = match self.find_restorable(dir, options.deleted_after).await {
                Ok(inside) => inside,
                Err(error) => {
                    failed = Err(error);
                    continue;
                }
            };
            for (name, dir) in inside.directories {
                todo.push((dir, join_path(&path, &name)));
            }
            let each = inside.versions.into_iter().map(|version| async {
                let outcome = match options.intent {
                    RunMode::Plan => Ok(()),
                    RunMode::Do => {
                        let name = version.key.name.clone();
                        self.undelete(dir, &version, &name, Replace::Never).await
                    }
                };
                (version, outcome)
            });
            let mut done = stream::iter(each).buffer_unordered(IN_FLIGHT);
            while let Some((version, outcome)) = done.next().await {
                let path = join_path(&path, &version.key.name);
                if outcome.is_ok() && version.inode.is_directory() {
                    todo.push((version.inode, path.clone()));
                }
                report(Undeleted {
                    path,
                    version,
                    outcome,
                });
            }
        }
        failed
    }

    async fn find_restorable(
        &self,
        dir: InodeId,
        since: Option<Time>,
    ) -> Result<DirectoryContent, ClientError> {
        let entries = self.stream_entries(dir);
        let names = entries.map_ok(|entry| (entry.name, entry.dentry.inode));
        let mut names: BTreeMap<Name, InodeId> = names.try_collect().await?;
        let (mut versions, mut old) = (Vec::new(), self.stream_old_versions(dir));
        while let Some(version) = old.try_next().await? {
            let is_wanted = Some(version.removed) >= since && was_shown(&version);
            if is_wanted && !names.contains_key(&version.key.name) {
                push_if_newest(&mut versions, version);
            }
        }
        names.retain(|_, inode| inode.is_directory());
        Ok(DirectoryContent {
            versions,
            directories: names,
        })
    }
}

/// Collects the newest restorable version of each name. The versions must arrive in the order of
/// [`Client::stream_old_versions`], in which those of one name are adjacent.
pub fn push_if_newest(newest: &mut Vec<OldVersion>, version: OldVersion) {
    match newest
        .last_mut()
        .filter(|last| last.key.name == version.key.name)
    {
        _ if !is_kept(&version) => {}
        Some(last) if version.removed >= last.removed => *last = version,
        Some(_) => {}
        None => newest.push(version),
    }
}

fn join_path(path: &[u8], name: &Name) -> Vec<u8> {
    let mut joined = path.to_vec();
    if !joined.is_empty() {
        joined.push(b'/');
    }
    joined.extend_from_slice(name.as_bytes());
    joined
}
