//! Makes a writable tree equal to a frozen one, without copying content.
//!
//! A clone is a restore into a new directory. `names` compares the trees level by level, `files`
//! makes files that share the extents of their originals, and `directories` sets the attributes of
//! directories at the end. Only ordinary requests are needed, so restricted identities can do it.
//!
//! **Invariant:** a restore never changes the inode of a file. It replaces the name, so the file
//! becomes an old version, and its other hard links stay as they are.

mod compare;
mod directories;
mod files;
mod names;
mod original;

use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::pin::pin;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{InodeId, Name, Refusal};
use futures::future::{Either, select};
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::Semaphore;

use self::directories::{DirectoryPair, ScratchDirectories};
use self::names::FilePair;
use crate::client::Client;
use crate::error::ClientError;
use crate::namespace::RenameEntry;
use crate::tree::{EntryPath, OptionalResult as _, PathContext as _, PathError, RunMode};

/// Most files that are compared or made concurrently.
const FILES_IN_FLIGHT: usize = 128;
/// Most directories whose listings are in memory at once.
const DIRECTORIES_IN_FLIGHT: usize = 32;

/// Restores and clones frozen directories.
///
/// The result has the modes, owners, modification times, extended attributes, special files and
/// hard links of the original. A restricted identity owns the files whose owner it may not set.
pub struct SnapshotRestorer<'a> {
    /// The connection to the cluster.
    pub client: &'a Client,
    /// Receives each entry that was handled, and what happened to it.
    pub on_entry: &'a (dyn Fn(RestoreAction, &Path) + Sync),
}

/// What [`SnapshotRestorer::restore_tree`] has to do.
#[derive(Clone, Copy, Debug)]
pub struct RestoreRequest<'a> {
    /// The frozen directory.
    pub source: InodeId,
    /// The directory that becomes equal to it.
    pub target: InodeId,
    /// The path of `target` for errors.
    pub path: &'a Path,
    /// The names that lead to the only entry to restore. Empty for the whole tree.
    pub only: &'a [Name],
    /// Whether to change anything.
    pub mode: RunMode,
}

/// What a restore does with an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RestoreAction {
    /// The entry is equal to its original.
    Keep,
    /// The entry was missing.
    Create,
    /// The file is replaced, or the directory gets its former attributes.
    Change,
    /// The original lacks the entry. A directory counts once.
    Remove,
}

/// The result of a restore or a clone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RestoreCounts {
    /// Entries with [`RestoreAction::Create`].
    pub created: u64,
    /// Entries with [`RestoreAction::Change`].
    pub changed: u64,
    /// Entries with [`RestoreAction::Remove`].
    pub removed: u64,
    /// Entries with [`RestoreAction::Keep`].
    pub unchanged: u64,
    /// Bytes of new files that needed no new blocks.
    pub shared_bytes: u64,
    /// Bytes that were stored again, because too many files share their extents already.
    pub copied_bytes: u64,
}

/// One restore.
struct RunningRestore<'a> {
    client: &'a Client,
    on_entry: &'a (dyn Fn(RestoreAction, &Path) + Sync),
    request: RestoreRequest<'a>,
    permits: Semaphore,
    counts: Mutex<RestoreCounts>,
    scratch: ScratchDirectories,
    /// The former modes of the directories that the restore has made writable.
    opened: Mutex<HashMap<InodeId, u32>>,
    /// The names of files with hard links, by their frozen inodes. They come last.
    linked: Mutex<HashMap<InodeId, Vec<FilePair>>>,
}

impl SnapshotRestorer<'_> {
    /// Makes a directory equal to a frozen one. It touches only the entries that differ. Other
    /// clients see the changes one by one.
    ///
    /// # Errors
    /// `NotFound` if the original lacks [`RestoreRequest::only`], and `HasSnapshots` if a directory
    /// with snapshots would have to go. Nothing has changed after these two. Any other error of a
    /// request ends the restore, too. A retry is safe, and does the remaining work.
    pub async fn restore_tree(
        &self,
        request: RestoreRequest<'_>,
    ) -> Result<RestoreCounts, PathError> {
        let restore = self.begin(request);
        let top = restore.top_pair().await?;
        restore.check_request().await?;
        Box::pin(restore.run(top)).await
    }

    /// Makes a new directory that is equal to the frozen directory `source`. It appears whole or
    /// not at all. If `interruption` completes first, the clone is given up, and the result is
    /// `None`.
    ///
    /// # Errors
    /// `Exists` if the target exists, or any error of a request. The unfinished clone is removed
    /// then, if the cluster answers. A retry is safe.
    pub async fn clone_tree(
        &self,
        source: InodeId,
        target: &EntryPath,
        interruption: impl Future<Output = ()>,
    ) -> Result<Option<RestoreCounts>, PathError> {
        let (client, dir, path) = (self.client, target.dir, &target.path);
        let existing = client.lookup(dir, &target.name).await.if_found();
        let is_free =
            existing.and_then(|found| found.map_or(Ok(()), |_| Err(Refusal::Exists.into())));
        is_free.with_path("create", path)?;

        let name = temporary_name("clone");
        let hidden = EntryName { dir, name };
        let original = client.stat(source).await.with_path("read", path)?;
        let made = directories::make_directory(client, hidden.clone(), &original).await;
        let made = made.with_path("create", path)?;
        let restore = self.begin(RestoreRequest {
            source,
            target: made,
            path,
            only: &[],
            mode: RunMode::Do,
        });
        let filling = Box::pin(async {
            let top = restore.top_pair().await?;
            restore
                .run(DirectoryPair {
                    is_new: true,
                    ..top
                })
                .await
        });
        let mut result = match select(filling, pin!(interruption)).await {
            Either::Left((filled, _)) => filled.map(Some),
            Either::Right(_) => Ok(None),
        };
        if let Ok(Some(_)) = result {
            let name = target.name.clone();
            let entry = RenameEntry {
                source: hidden.clone(),
                target: EntryName { dir, name },
            };
            match client.rename(entry, Replace::Never).await {
                Ok(()) => return result,
                Err(error @ ClientError::Refused(_)) => {
                    result = Err(error).with_path("create", path);
                }
                // The rename may still happen, so the tree must stay whole.
                Err(error) => return Err(error).with_path("create", path),
            }
        }
        let leftover = EntryPath {
            dir,
            path: path.with_file_name(OsStr::from_bytes(hidden.name.as_bytes())),
            name: hidden.name,
        };
        let removed = remove_directory(client, &leftover, made).await;
        result.and(removed).map(|()| None)
    }

    fn begin<'a>(&'a self, request: RestoreRequest<'a>) -> RunningRestore<'a> {
        RunningRestore {
            client: self.client,
            on_entry: self.on_entry,
            request,
            permits: Semaphore::new(FILES_IN_FLIGHT),
            counts: Mutex::default(),
            scratch: ScratchDirectories::default(),
            opened: Mutex::default(),
            linked: Mutex::default(),
        }
    }
}

impl RunningRestore<'_> {
    async fn run(&self, top: DirectoryPair) -> Result<RestoreCounts, PathError> {
        let restored = self.restore_names(top).await;
        let removed = self.scratch.remove_all(self.client).await;
        let levels = restored?;
        removed?;
        self.finish_directories(levels).await?;
        Ok(*self.counts.lock())
    }

    fn is_dry_run(&self) -> bool {
        self.request.mode == RunMode::Plan
    }

    fn count_entry(&self, action: RestoreAction, path: &Path) {
        let mut counts = self.counts.lock();
        match action {
            RestoreAction::Keep => counts.unchanged += 1,
            RestoreAction::Create => counts.created += 1,
            RestoreAction::Change => counts.changed += 1,
            RestoreAction::Remove => counts.removed += 1,
        }
        drop(counts);
        (self.on_entry)(action, path);
    }
}

/// Returns a hidden name that no other entry has.
fn temporary_name(purpose: &str) -> Name {
    let text = format!(".eggscli-{purpose}-{:016x}", rand::random::<u64>());
    Name::new(text).expect("the name is short, and has no separator")
}

/// Removes a directory with all that is below it.
async fn remove_directory(
    client: &Client,
    entry: &EntryPath,
    inode: InodeId,
) -> Result<(), PathError> {
    let removal = client.remove_tree(entry, inode, |_, error| Err(error));
    removal.await.map(drop).with_path("remove", &entry.path)
}
