//! The advisory locks that processes of this mount hold, by file.

use std::collections::HashMap;
use std::sync::Arc;

use eggs_open_file::FileLocks;
use eggs_proto::InodeId;
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio_util::task::AbortOnDropHandle;

#[derive(Default)]
pub(super) struct LockTable(Mutex<HashMap<InodeId, Arc<tokio::sync::Mutex<LockedRanges>>>>);

#[derive(Default)]
pub(super) struct LockedRanges {
    pub(super) table: FileLocks,
    /// Runs while the shard has locks of the file.
    pub(super) renewal: Option<AbortOnDropHandle<()>>,
    /// Whether they have expired, so that another host may have had them.
    pub(super) is_lost: bool,
}

/// Exclusive access to the locks of one file. The last user removes the entry if it is empty.
pub(super) struct LocksTurn<'a> {
    locks: &'a LockTable,
    file: InodeId,
    pub(super) ranges: OwnedMutexGuard<LockedRanges>,
}

impl Drop for LocksTurn<'_> {
    fn drop(&mut self) {
        let mut files = self.locks.0.lock();
        let users = Arc::strong_count(OwnedMutexGuard::mutex(&self.ranges));
        if self.ranges.table.is_empty() && users == 2 {
            files.remove(&self.file);
        }
    }
}

impl LockTable {
    /// Returns true if a process holds or wants a lock of the file.
    pub(super) fn contains(&self, file: InodeId) -> bool {
        self.0.lock().contains_key(&file)
    }

    pub(super) fn locked_files(&self) -> Vec<InodeId> {
        self.0.lock().keys().copied().collect()
    }

    pub(super) async fn lock_file(&self, file: InodeId) -> LocksTurn<'_> {
        let ranges = self.0.lock().entry(file).or_default().clone();
        LocksTurn {
            locks: self,
            file,
            ranges: ranges.lock_owned().await,
        }
    }
}
