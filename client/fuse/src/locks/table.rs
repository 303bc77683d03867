//! The advisory locks that processes of this mount hold, by file.

use std::collections::HashMap;
use std::sync::Arc;

use eggs_open_file::FileLocks;
use eggs_proto::shard::LockRange;
use eggs_proto::{InodeId, LOCK_RANGES_MAX};
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio_util::task::AbortOnDropHandle;

use crate::files::node::FileNode;

#[derive(Default)]
pub(super) struct LockTable(Mutex<HashMap<InodeId, Arc<tokio::sync::Mutex<LockedRanges>>>>);

#[derive(Default)]
pub(super) struct LockedRanges {
    pub(super) table: FileLocks,
    /// The ranges that the shard has granted. They cover the table, and may be more.
    pub(super) granted: Vec<LockRange>,
    /// Whether the shard recalls them before it refuses another host. Only then may they be more.
    pub(super) is_recallable: bool,
    /// Set if a process has unlocked ranges, and the kernel may still have what it wrote through a
    /// mapping of this node. The mount needs these ranges until it has published those bytes.
    pub(super) unpublished: Option<(Arc<FileNode>, Vec<LockRange>)>,
    /// Runs while the shard has locks of the file.
    pub(super) renewal: Option<AbortOnDropHandle<()>>,
    /// Whether they have expired, so that another host may have had them.
    pub(super) is_lost: bool,
}

impl LockedRanges {
    /// The ranges that the mount cannot return, if its processes have these locks.
    pub(super) fn needed_with(&self, table: &FileLocks) -> Vec<LockRange> {
        table.ranges_with(self.unpublished.as_ref().map_or(&[], |(_, ranges)| ranges))
    }

    pub(super) fn needed(&self) -> Vec<LockRange> {
        self.needed_with(&self.table)
    }

    /// The ranges to ask the shard for, so that the processes can have the locks `next`. `None` if
    /// the granted ones will do.
    pub(super) fn grow_for(&self, next: &FileLocks) -> Option<Vec<LockRange>> {
        let all = next.ranges_with(&self.granted);
        match all.len() < LOCK_RANGES_MAX / 2 {
            _ if next.is_covered_by(&self.granted) => None,
            true => Some(all),
            false => self.shrink_to(next),
        }
    }

    /// The same for a mount that keeps no unused range.
    pub(super) fn shrink_to(&self, next: &FileLocks) -> Option<Vec<LockRange>> {
        let needed = self.needed_with(next);
        (needed != self.granted || needed != self.needed()).then_some(needed)
    }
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
        if self.ranges.table.is_empty() && self.ranges.granted.is_empty() && users == 2 {
            files.remove(&self.file);
        }
    }
}

impl LockTable {
    /// Returns true if a process holds or wants a lock of the file, or the mount keeps one.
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
