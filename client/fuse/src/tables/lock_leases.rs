//! How much time the locks of each file have left. Stores read this, because they cannot wait for
//! the table of the locks: its user may wait for them.

use std::collections::HashMap;
use std::time::Duration;

use eggs_client::boot_time;
use eggs_proto::{InodeId, LOCK_RENEW_MS};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::kernel::errno::{Errno, FsResult};

/// The pause between two looks at an overdue renewal.
const LOOK_PAUSE: Duration = Duration::from_millis(64);

#[derive(Default)]
pub(crate) struct LockLeases(Mutex<HashMap<InodeId, LockLease>>);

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
    fn is_overdue(self) -> bool {
        match self {
            Self::Granted(began, since_boot) => {
                let age = began.elapsed().max(boot_time().saturating_sub(since_boot));
                age > Duration::from_millis(2 * LOCK_RENEW_MS)
            }
            Self::Inherited | Self::Expired => true,
        }
    }
}

impl LockLeases {
    pub(crate) fn insert(&self, file: InodeId, lease: LockLease) {
        self.0.lock().insert(file, lease);
    }

    pub(crate) fn remove(&self, file: InodeId) {
        self.0.lock().remove(&file);
    }

    pub(crate) fn overdue_lease(&self, file: InodeId) -> Option<LockLease> {
        self.0
            .lock()
            .get(&file)
            .copied()
            .filter(|it| it.is_overdue())
    }

    /// Waits for an overdue renewal of the locks of a file. Fails if another host may have them.
    pub(crate) async fn confirm_locks(&self, file: InodeId, wait_max: Duration) -> FsResult<()> {
        let began = Instant::now();
        while let Some(lease) = self.overdue_lease(file) {
            if matches!(lease, LockLease::Expired) || began.elapsed() > wait_max {
                return Err(Errno::IO);
            }
            tokio::time::sleep(LOOK_PAUSE).await;
        }
        Ok(())
    }
}
