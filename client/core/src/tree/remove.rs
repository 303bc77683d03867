//! Recursive removal.
//!
//! **Invariant:** a listing pauses for its subdirectories, so a wide directory needs little memory.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use eggs_proto::shard::DirectoryCursor;
use eggs_proto::{InodeId, Name, Refusal};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::client::Client;
use crate::error::ClientError;
use crate::fold_tree;

/// Most files that are unlinked at once.
const IN_FLIGHT: usize = 64;
/// Entries per request. A listing pauses once it has found this many subdirectories.
const PAGE_ENTRIES: u32 = 512;
/// How often to empty a tree to which other clients keep adding entries.
const ROUNDS_MAX: u32 = 3;

/// A name in a directory of the cluster.
#[derive(Clone, Debug)]
pub struct EntryPath {
    /// The directory.
    pub dir: InodeId,
    /// The name.
    pub name: Name,
    /// The path that errors report.
    pub path: PathBuf,
}

/// The result of [`Client::remove_tree`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RemovalCounts {
    /// Removed files, symlinks and directories.
    pub removed: u64,
    /// Failures that were reported.
    pub failed: u64,
}

impl Client {
    /// Removes the directory `inode`, whose name is `top`, with everything below it.
    ///
    /// # Errors
    /// Each failure is passed to `on_failure`, which returns an error to stop the removal. The
    /// failure is `NotEmpty` if other clients keep adding entries. A directory with snapshots fails
    /// with `HasSnapshots`, and keeps its entries. A retry is safe.
    pub async fn remove_tree(
        &self,
        top: &EntryPath,
        inode: InodeId,
        on_failure: impl Fn(&Path, ClientError) -> Result<(), ClientError>,
    ) -> Result<RemovalCounts, ClientError> {
        let removal = TreeRemoval {
            client: self,
            permits: Semaphore::new(IN_FLIGHT),
            counts: Mutex::default(),
            on_failure,
        };
        for round in 1..=ROUNDS_MAX {
            removal.remove_content(top.clone(), inode).await?;
            if removal.counts.lock().failed > 0 {
                break;
            }
            let removed = self.remove_directory(top.dir, &top.name).await;
            if removed != Err(Refusal::NotEmpty.into()) || round == ROUNDS_MAX {
                removal.record_result(top, removed)?;
                break;
            }
        }
        Ok(removal.counts.into_inner())
    }

    /// Refuses a directory that could not be removed even if it were empty.
    ///
    /// # Errors
    /// `ReadOnly`, `HasSnapshots`. Also the [common errors](crate#errors). A retry is safe.
    pub async fn check_removable(&self, dir: InodeId) -> Result<(), ClientError> {
        if dir.is_read_only() {
            return Err(Refusal::ReadOnly.into());
        }
        match self.snapshot_catalog(dir).await?.published().next() {
            Some(_) => Err(Refusal::HasSnapshots.into()),
            None => Ok(()),
        }
    }
}

struct TreeRemoval<'a, F> {
    client: &'a Client,
    permits: Semaphore,
    counts: Mutex<RemovalCounts>,
    on_failure: F,
}

/// A directory that is being emptied.
struct PendingDirectory {
    entry: EntryPath,
    inode: InodeId,
    /// Where its paused listing continues.
    after: Option<DirectoryCursor>,
}

impl<F: Fn(&Path, ClientError) -> Result<(), ClientError>> TreeRemoval<'_, F> {
    async fn remove_content(&self, entry: EntryPath, inode: InodeId) -> Result<(), ClientError> {
        let enter = |dir: PendingDirectory| async move {
            // The caller removes the top directory.
            let removes = dir.after.is_none() && dir.inode != inode;
            Ok((
                removes.then(|| dir.entry.clone()),
                self.unlink_files(dir).await?,
            ))
        };
        let leave = |entry: Option<EntryPath>, _| async move {
            let Some(entry) = entry else { return Ok(()) };
            match self.client.remove_directory(entry.dir, &entry.name).await {
                // Either a failure below it was reported, or the next round empties it.
                Err(ClientError::Refused(Refusal::NotEmpty | Refusal::HasSnapshots)) => Ok(()),
                removed => self.record_result(&entry, removed),
            }
        };
        fold_tree(
            PendingDirectory {
                entry,
                inode,
                after: None,
            },
            enter,
            leave,
        )
        .await
    }

    /// Unlinks files and symlinks until the listing ends or pauses. Returns the subdirectories,
    /// and the rest of a paused listing.
    async fn unlink_files(
        &self,
        mut parent: PendingDirectory,
    ) -> Result<Vec<PendingDirectory>, ClientError> {
        let (dir, mut below) = (parent.inode, Vec::new());
        loop {
            let after = parent.after.take();
            let listing = async {
                if after.is_none() {
                    self.client.check_removable(dir).await?;
                }
                self.client.list(dir, after, PAGE_ENTRIES).await
            };
            let page = match listing.await {
                Ok(page) => page,
                Err(error) => {
                    return self
                        .record_result(&parent.entry, Err(error))
                        .map(|()| below);
                }
            };
            parent.after = page.cursor().filter(|_| page.more);
            let mut files = Vec::new();
            for listed in page.entries {
                let (name, inode, after) = (listed.name, listed.dentry.inode, None);
                let path = parent.entry.path.join(OsStr::from_bytes(name.as_bytes()));
                let entry = EntryPath { dir, name, path };
                if inode.is_directory() {
                    below.push(PendingDirectory {
                        entry,
                        inode,
                        after,
                    });
                } else {
                    files.push(entry);
                }
            }
            let removals = stream::iter(files).map(|entry| async move {
                let _permit = self.permits.acquire().await;
                self.record_result(&entry, self.client.unlink(dir, &entry.name, None).await)
            });
            let removals = removals.buffer_unordered(IN_FLIGHT);
            removals.try_collect::<()>().await?;
            if parent.after.is_none() || below.len() >= PAGE_ENTRIES as usize {
                below.extend(parent.after.is_some().then_some(parent));
                return Ok(below);
            }
        }
    }

    fn record_result(
        &self,
        entry: &EntryPath,
        result: Result<(), ClientError>,
    ) -> Result<(), ClientError> {
        match result {
            Ok(()) => self.counts.lock().removed += 1,
            Err(error) if error.is_not_found() => {} // another client was faster
            Err(error) => {
                self.counts.lock().failed += 1;
                (self.on_failure)(&entry.path, error)?;
            }
        }
        Ok(())
    }
}
