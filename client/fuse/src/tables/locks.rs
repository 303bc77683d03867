//! The advisory locks that processes of this mount hold, by file.

use std::collections::HashMap;
use std::sync::Arc;

use eggs_open_file::FileLocks;
use eggs_proto::InodeId;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio_util::task::AbortOnDropHandle;

pub(crate) struct MountLocks {
    /// The number by which the shards know them.
    pub(crate) client: u64,
    pub(crate) files: Mutex<HashMap<InodeId, Arc<tokio::sync::Mutex<LockedRanges>>>>,
    pub(crate) freed: Notify,
}

#[derive(Default)]
pub(crate) struct LockedRanges {
    pub(crate) table: FileLocks,
    /// Runs while the shard has locks of the file.
    pub(crate) renewal: Option<AbortOnDropHandle<()>>,
    /// Whether they have expired, so that another host may have had them.
    pub(crate) is_lost: bool,
}

/// Exclusive access to the locks of one file. The last user removes the entry if it is empty.
pub(crate) struct LocksTurn<'a> {
    locks: &'a MountLocks,
    file: InodeId,
    pub(crate) ranges: OwnedMutexGuard<LockedRanges>,
}

impl Drop for LocksTurn<'_> {
    fn drop(&mut self) {
        let mut files = self.locks.files.lock();
        let users = Arc::strong_count(OwnedMutexGuard::mutex(&self.ranges));
        if self.ranges.table.is_empty() && users == 2 {
            files.remove(&self.file);
        }
    }
}

impl MountLocks {
    pub(crate) fn new(client: u64) -> Self {
        Self {
            client,
            files: Mutex::default(),
            freed: Notify::new(),
        }
    }

    pub(crate) async fn lock_file(&self, file: InodeId) -> LocksTurn<'_> {
        let ranges = self.files.lock().entry(file).or_default().clone();
        LocksTurn {
            locks: self,
            file,
            ranges: ranges.lock_owned().await,
        }
    }
}
