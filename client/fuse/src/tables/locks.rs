//! The advisory locks that processes of this mount hold, by file.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_client::boot_time;
use eggs_open_file::FileLocks;
use eggs_proto::{InodeId, LOCK_RENEW_MS};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

pub(crate) struct MountLocks {
    /// The number by which the shards know them.
    pub(crate) client: u64,
    pub(crate) files: Mutex<HashMap<InodeId, Arc<tokio::sync::Mutex<LockedRanges>>>>,
    /// Stores read this. They cannot wait for [`Self::files`], whose user may wait for them.
    pub(crate) leases: Mutex<HashMap<InodeId, LockLease>>,
    pub(crate) freed: Notify,
}

/// What the mount knows about the time that the locks of a file have left.
#[derive(Clone, Copy)]
pub(crate) enum LockLease {
    /// The shard has granted a request that began then. Only the boot time counts a suspension.
    Granted(Instant, Duration),
    /// An earlier daemon has sent the last renewal.
    Inherited,
    /// The changes that the locks have guarded are not yet set aside.
    Expired,
}

impl LockLease {
    pub(crate) fn from_now() -> Self {
        Self::Granted(Instant::now(), boot_time())
    }

    /// Returns true if a renewal is missing. Otherwise the locks outlast any request.
    pub(crate) fn is_overdue(self) -> bool {
        match self {
            Self::Granted(began, since_boot) => {
                let age = began.elapsed().max(boot_time().saturating_sub(since_boot));
                age > Duration::from_millis(2 * LOCK_RENEW_MS)
            }
            Self::Inherited | Self::Expired => true,
        }
    }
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
            leases: Mutex::default(),
            freed: Notify::new(),
        }
    }

    pub(crate) fn overdue_lease(&self, file: InodeId) -> Option<LockLease> {
        self.leases
            .lock()
            .get(&file)
            .copied()
            .filter(|it| it.is_overdue())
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
