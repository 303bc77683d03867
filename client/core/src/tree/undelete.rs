//! Restoring whole trees.
//!
//! A removed directory has no entries, only old versions. So the client restores the directory
//! first and then its content. For each free name it takes the version that was removed last. It
//! leaves out drafts that were set aside, because the tree never had them.
//! It restores many names concurrently, and reports failures without stopping.
//!
//! **Invariant:** the client never replaces an existing name.

use std::collections::BTreeMap;

use eggs_proto::shard::{OldVersion, Replace};
use eggs_proto::{InodeId, Name, Time};
use futures::TryStreamExt as _;
use parking_lot::Mutex;

use crate::client::Client;
use crate::error::ClientError;
use crate::fold_tree;
use crate::namespace::{is_kept, was_shown};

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

/// An inode and its path. If it is removed, also its directory and its version there.
type RestoreJob = (InodeId, Vec<u8>, Option<(InodeId, OldVersion)>);

impl Client {
    /// Restores the deleted content of a directory and of everything below it.
    ///
    /// Calls `report` with the result of each version.
    ///
    /// # Errors
    /// The first error of listing a directory, after everything else was restored. A retry is safe.
    pub async fn undelete_tree(
        &self,
        dir: InodeId,
        options: TreeOptions,
        report: impl FnMut(Undeleted),
    ) -> Result<(), ClientError> {
        let report = &Mutex::new(report);
        let enter = |(inode, path, removed): RestoreJob| async move {
            if let Some((dir, version)) = removed {
                let name = &version.key.name;
                let outcome = match options.intent {
                    RunMode::Plan => Ok(()),
                    RunMode::Do => self.undelete(dir, &version, name, Replace::Never).await,
                };
                let descends = outcome.is_ok() && inode.is_directory();
                report.lock()(Undeleted {
                    path: path.clone(),
                    version,
                    outcome,
                });
                if !descends {
                    return Ok::<_, ClientError>((Ok(()), Vec::new()));
                }
            }
            let found = self.find_restorable(inode, &path, options.deleted_after);
            Ok(match found.await {
                Ok(jobs) => (Ok(()), jobs),
                Err(error) => (Err(error), Vec::new()),
            })
        };
        let leave = |own, below: Vec<_>| async { Ok(below.into_iter().fold(own, Result::and)) };
        fold_tree((dir, Vec::new(), None), enter, leave).await?
    }

    /// Returns the newest version of each free name, and the existing subdirectories.
    async fn find_restorable(
        &self,
        dir: InodeId,
        path: &[u8],
        since: Option<Time>,
    ) -> Result<Vec<RestoreJob>, ClientError> {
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
        let removed =
            |old: OldVersion| (old.inode, join_path(path, &old.key.name), Some((dir, old)));
        let existing = names
            .iter()
            .map(|(name, inode)| (*inode, join_path(path, name), None));
        Ok(versions.into_iter().map(removed).chain(existing).collect())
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
