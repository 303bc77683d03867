//! Restoring whole trees.
//!
//! A removed directory has no entries, only old versions. So the client restores the directory
//! first and then its content. `undelete_plan.rs` chooses the versions.
//! It restores many names concurrently, and reports failures without stopping.
//!
//! **Invariant:** the client never replaces an existing name.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{OldVersion, Replace};
use eggs_proto::{InodeId, Name, Refusal, Time};
use futures::TryStreamExt as _;
use parking_lot::Mutex;

use super::undelete_plan::{ReturningInode, plan_undelete};
use crate::client::Client;
use crate::error::ClientError;
use crate::fold_tree;
use crate::namespace::is_kept;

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

/// A directory with its path, and what to restore in it.
enum RestoreJob {
    /// All its content.
    Content(InodeId, Vec<u8>),
    /// The names of one inode, and then its content.
    Names(InodeId, Vec<u8>, Box<ReturningInode>),
}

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
        let enter = |job: RestoreJob| async move {
            let (dir, path) = match job {
                RestoreJob::Content(dir, path) => (dir, path),
                RestoreJob::Names(dir, path, mut returning) => {
                    let mut below = None;
                    for version in std::mem::take(&mut returning.names) {
                        let outcome = match options.intent {
                            RunMode::Plan => returning.check_restorable(),
                            RunMode::Do => self.restore_name(dir, &mut returning, &version).await,
                        };
                        let path = join_path(&path, &version.key.name);
                        if outcome.is_ok() && version.inode.is_directory() {
                            below = Some((version.inode, path.clone()));
                        }
                        report.lock()(Undeleted {
                            path,
                            version,
                            outcome,
                        });
                    }
                    let Some(below) = below else {
                        return Ok::<_, ClientError>((Ok(()), Vec::new()));
                    };
                    below
                }
            };
            let found = self.find_restorable(dir, &path, options.deleted_after);
            Ok(match found.await {
                Ok(jobs) => (Ok(()), jobs),
                Err(error) => (Err(error), Vec::new()),
            })
        };
        let leave = |own, below: Vec<_>| async { Ok(below.into_iter().fold(own, Result::and)) };
        fold_tree(RestoreJob::Content(dir, Vec::new()), enter, leave).await?
    }

    /// Restores the old version that owns an inode, or links the inode if it has a name by now.
    async fn restore_name(
        &self,
        dir: InodeId,
        returning: &mut ReturningInode,
        version: &OldVersion,
    ) -> Result<(), ClientError> {
        let name = &version.key.name;
        if let (Some(current), false) = (&returning.current, version.owned) {
            let [source, target] = [current, name].map(|it| EntryName::new(dir, it.clone()));
            return self.hard_link(source, target, returning.inode).await;
        }
        let owner = version
            .owned
            .then_some(version)
            .or(returning.owner.as_ref());
        let owner = owner.ok_or(Refusal::NoVersion)?;
        self.undelete(dir, owner, name, Replace::Never).await?;
        returning.current = Some(name.clone());
        Ok(())
    }

    /// Returns the inodes that get names back, and the existing subdirectories.
    async fn find_restorable(
        &self,
        dir: InodeId,
        path: &[u8],
        since: Option<Time>,
    ) -> Result<Vec<RestoreJob>, ClientError> {
        let entries: Vec<_> = self.stream_entries(dir).try_collect().await?;
        let versions: Vec<_> = self.stream_old_versions(dir).try_collect().await?;
        let returning = plan_undelete(&entries, &versions, since).into_iter();
        let returning = returning.map(|it| RestoreJob::Names(dir, path.to_vec(), it.into()));
        let existing = entries.iter().filter(|it| it.dentry.inode.is_directory());
        let existing =
            existing.map(|it| RestoreJob::Content(it.dentry.inode, join_path(path, &it.name)));
        Ok(returning.chain(existing).collect())
    }
}

impl ReturningInode {
    /// Fails if the last name of the file has left its directory.
    fn check_restorable(&self) -> Result<(), ClientError> {
        let has_file = self.current.is_some() || self.owner.is_some();
        has_file.then_some(()).ok_or(Refusal::NoVersion.into())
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
