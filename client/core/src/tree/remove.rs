//! Recursive removal. It unlinks files level by level from the top, and then removes the
//! directories from the bottom.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use eggs_proto::{InodeId, Name, Refusal};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::client::Client;
use crate::error::ClientError;

/// Most concurrent listings, and most concurrent removals.
const IN_FLIGHT: usize = 64;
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
    /// Removes the directory `inode`, whose name is `top`, with everything below it. Keeps the
    /// paths of all its directories in memory.
    ///
    /// # Errors
    /// Each failure is passed to `on_failure`, which returns an error to stop the removal. The
    /// failure is `NotEmpty` if other clients keep adding entries. A retry is safe.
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
}

struct TreeRemoval<'a, F> {
    client: &'a Client,
    permits: Semaphore,
    counts: Mutex<RemovalCounts>,
    on_failure: F,
}

impl<F: Fn(&Path, ClientError) -> Result<(), ClientError>> TreeRemoval<'_, F> {
    async fn remove_content(&self, top: EntryPath, inode: InodeId) -> Result<(), ClientError> {
        let mut levels = Vec::new();
        let mut level = self.unlink_files(top, inode).await?;
        while !level.is_empty() {
            levels.push(level.clone());
            let below = stream::iter(level).map(|(entry, dir)| self.unlink_files(entry, dir));
            level = below.buffer_unordered(IN_FLIGHT).try_concat().await?;
        }
        while let Some(level) = levels.pop() {
            let removals = stream::iter(level).map(|(entry, _)| async move {
                match self.client.remove_directory(entry.dir, &entry.name).await {
                    // Either a failure below it was reported, or the next round empties it.
                    Err(ClientError::Refused(Refusal::NotEmpty)) => Ok(()),
                    removed => self.record_result(&entry, removed),
                }
            });
            let removals = removals.buffer_unordered(IN_FLIGHT);
            removals.try_collect::<()>().await?;
        }
        Ok(())
    }

    /// Unlinks the files and symlinks of a directory, and returns its subdirectories.
    async fn unlink_files(
        &self,
        parent: EntryPath,
        dir: InodeId,
    ) -> Result<Vec<(EntryPath, InodeId)>, ClientError> {
        let parent = &parent;
        let removals = self.client.stream_entries(dir).map(|listed| async move {
            let (name, inode) = match listed {
                Ok(listed) => (listed.name, listed.dentry.inode),
                Err(error) => return self.record_result(parent, Err(error)).map(|()| Vec::new()),
            };
            let path = parent.path.join(OsStr::from_bytes(name.as_bytes()));
            let entry = EntryPath { dir, name, path };
            if inode.is_directory() {
                return Ok(vec![(entry, inode)]);
            }
            let _permit = self.permits.acquire().await;
            self.record_result(&entry, self.client.unlink(dir, &entry.name, None).await)?;
            Ok(Vec::new())
        });
        removals.buffer_unordered(IN_FLIGHT).try_concat().await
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
