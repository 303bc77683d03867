//! Files that programs have closed and that are not stored yet, on a mount with `--write-behind`.
//!
//! **Invariant:** a request for such a file waits until the file is stored, unless the mount can
//! answer it alone.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::{AttributeChange, Attributes, InodeId};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

use crate::errno::{Errno, FsResult};
use crate::late_changes::{LateChanges, LateSender};
use crate::publish_barrier::{BarrierWait, PublishBarrier, PublishGate};
use crate::shared_file::SharedFile;
use crate::write_behind::LateErrors;

/// Content of all files in the backlog, in KiB. A `close` waits while the backlog is full.
const BACKLOG_KIB_MAX: usize = 64 << 10;
/// A file counts as at least this much, in KiB, which limits the number of files to 256.
const FILE_KIB_MIN: u64 = 256;
/// A file counts as at most this much, in KiB. The content of larger files is elsewhere.
const FILE_KIB_MAX: u64 = 1024;
/// How long a closed file waits for others. Files that a shard gets together share one commit.
const GATHER_MAX: Duration = Duration::from_millis(20);

/// The closed files, and the changes of directories that follow them.
#[derive(Debug)]
pub struct PublishBacklog {
    room: Arc<Semaphore>,
    files: PublishBarrier,
    /// Ends when the gathered files are sent.
    gathering: Mutex<CancellationToken>,
    directories: PublishBarrier,
    changes: Mutex<LateChanges>,
    errors: Mutex<LateErrors>,
}

impl Default for PublishBacklog {
    fn default() -> Self {
        Self {
            room: Arc::new(Semaphore::new(BACKLOG_KIB_MAX)),
            files: PublishBarrier::default(),
            directories: PublishBarrier::default(),
            gathering: Mutex::default(),
            changes: Mutex::default(),
            errors: Mutex::default(),
        }
    }
}

impl PublishBacklog {
    /// Waits until a file of this size fits. The file gives its room back when the result is
    /// dropped.
    pub async fn room_for(&self, bytes: u64) -> Option<OwnedSemaphorePermit> {
        let kib = (bytes >> 10).clamp(FILE_KIB_MIN, FILE_KIB_MAX);
        let room = self.room.clone().acquire_many_owned(kib as u32).await;
        room.ok() // it fails only if the semaphore is closed, which never happens
    }

    /// Adds a file until the result is dropped.
    pub fn add(&self, file: &SharedFile) -> PublishGate {
        self.files.close([file.place().dir, file.node])
    }

    /// Joins the next batch at once. The result waits until that batch is sent.
    pub fn gather(&self) -> impl Future<Output = ()> + use<> {
        let mut gathering = self.gathering.lock();
        if gathering.is_cancelled() {
            *gathering = CancellationToken::new();
        }
        let batch = gathering.clone();
        async move {
            let _either = tokio::time::timeout(GATHER_MAX, batch.cancelled()).await;
            batch.cancel();
        }
    }

    /// Waits until these files are stored. They no longer wait for others.
    pub async fn hurry(&self, files: BarrierWait) {
        if !files.is_empty() {
            self.gathering.lock().cancel();
            files.wait().await;
        }
    }

    /// The files of this inode: the file itself, or all of a directory.
    pub fn of(&self, inode: InodeId) -> BarrierWait {
        self.files.before(&[inode])
    }

    /// All files and changes of directories.
    pub fn all(&self) -> BarrierWait {
        self.files.all().and(self.directories.all())
    }

    /// Adds a change of a directory.
    pub fn add_change(&self, dir: InodeId, change: AttributeChange) -> LateSender {
        self.changes.lock().add(dir, change)
    }

    /// The changes of a directory are being sent until the result is dropped.
    pub fn changing(&self, dir: InodeId) -> PublishGate {
        self.directories.close([dir, dir])
    }

    /// The changes of a directory that are not sent yet.
    pub fn changes_of(&self, dir: InodeId) -> BarrierWait {
        self.directories.before(&[dir])
    }

    /// Returns the change to send next.
    pub fn next_change(&self, dir: InodeId) -> Option<AttributeChange> {
        self.changes.lock().next(dir)
    }

    /// Attributes with all changes of directories.
    pub fn shown(&self, attributes: Attributes) -> Attributes {
        self.changes.lock().shown(attributes)
    }

    /// Asks the cluster for attributes, and adds all changes of directories. The answer may be
    /// older than a change that is sent while it is on its way.
    pub async fn ask(
        &self,
        request: impl Future<Output = FsResult<Attributes>>,
    ) -> FsResult<Attributes> {
        let before = self.changes.lock().clone();
        Ok(self.shown(before.shown(request.await?)))
    }

    /// A file of a directory is lost, and no process was told.
    pub fn lost(&self, dir: InodeId, errno: Errno) {
        self.errors.lock().add(dir, errno);
    }

    /// Reports a file of this directory that was lost earlier.
    pub fn report(&self, dir: InodeId) -> FsResult<()> {
        self.errors.lock().take(dir).map_or(Ok(()), Err)
    }

    /// Reports any file that was lost earlier.
    pub fn report_all(&self) -> FsResult<()> {
        self.errors.lock().take_all().map_or(Ok(()), Err)
    }
}
