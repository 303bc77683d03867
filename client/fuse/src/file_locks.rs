//! The locks of `flock(2)`, between the processes of this mount.
//!
//! The kernel would keep them by inode, but each version of a file is another inode. So a program
//! that rewrites a file under its lock would lose the lock. Here all versions share one
//! ([`crate::versions`]).
//!
//! **Invariant:** a file has one exclusive lock, or any number of shared ones.

use std::collections::HashMap;
use std::pin::pin;

use eggs_client::NameLock;
use eggs_proto::InodeId;
use eggs_proto::shard::LockKind;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::errno::{Errno, FsResult};

/// Which processes a lock excludes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum FlockScope {
    /// Those of this mount.
    #[default]
    Mount,
    /// Also those of other mounts with this choice.
    Cluster,
}

/// Reads the `l_type` of a request; `None` for `F_UNLCK`.
pub const fn lock_kind(kind: i32) -> FsResult<Option<LockKind>> {
    match kind {
        libc::F_RDLCK => Ok(Some(LockKind::Shared)),
        libc::F_WRLCK => Ok(Some(LockKind::Exclusive)),
        libc::F_UNLCK => Ok(None),
        _ => Err(Errno::INVAL),
    }
}

/// A lock that a handle asks for.
#[derive(Clone, Copy, Debug)]
pub struct LockRequest {
    /// The open file. All its descriptors share the lock.
    pub handle: u64,
    /// What stands for all versions of the file.
    pub file: InodeId,
    /// The kind.
    pub kind: LockKind,
}

/// All locks. Each handle has at most one.
#[derive(Debug, Default)]
pub struct FileLocks {
    table: Mutex<LockTable>,
    freed: Notify,
    /// By handle.
    in_cluster: Mutex<HashMap<u64, NameLock>>,
}

#[derive(Debug, Default)]
struct LockTable {
    handles: HashMap<u64, InodeId>,
    /// With the number of holders.
    files: HashMap<InodeId, (LockKind, usize)>,
}

impl LockTable {
    /// Returns false if the handle had no lock.
    fn remove(&mut self, handle: u64) -> bool {
        let Some(file) = self.handles.remove(&handle) else {
            return false;
        };
        match self.files.get_mut(&file) {
            Some((_, holders @ 2..)) => *holders -= 1,
            Some(_) | None => drop(self.files.remove(&file)),
        }
        true
    }
}

impl FileLocks {
    /// Returns false if another handle has a conflicting lock. As in Linux, the handle loses its
    /// earlier lock in any case, so two conversions cannot wait for each other.
    pub fn try_lock(&self, LockRequest { handle, file, kind }: LockRequest) -> bool {
        let mut table = self.table.lock();
        if table.remove(handle) {
            self.freed.notify_waiters();
        }
        let (held, holders) = table.files.entry(file).or_insert((kind, 0));
        if *holders > 0 && (*held, kind) != (LockKind::Shared, LockKind::Shared) {
            return false;
        }
        *holders += 1;
        table.handles.insert(handle, file);
        true
    }

    /// Waits for the lock. Dropping the future takes none.
    pub async fn lock(&self, request: LockRequest) {
        loop {
            let mut freed = pin!(self.freed.notified());
            freed.as_mut().enable(); // before the attempt, so that no release is missed
            if self.try_lock(request) {
                return;
            }
            freed.await;
        }
    }

    /// Notes that the lock of a handle also excludes other mounts.
    pub fn add_cluster_lock(&self, handle: u64, lock: NameLock) {
        self.in_cluster.lock().insert(handle, lock);
    }

    /// Removes that lock from the table. It lasts until the caller ends it.
    pub fn take_cluster_lock(&self, handle: u64) -> Option<NameLock> {
        self.in_cluster.lock().remove(&handle)
    }

    /// The same for all handles.
    pub fn take_cluster_locks(&self) -> impl Iterator<Item = NameLock> + use<> {
        std::mem::take(&mut *self.in_cluster.lock()).into_values()
    }

    /// Ends the lock of a handle within this mount, if it has one.
    pub fn unlock(&self, handle: u64) {
        if self.table.lock().remove(handle) {
            self.freed.notify_waiters();
        }
    }
}
