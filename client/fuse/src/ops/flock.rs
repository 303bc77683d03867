//! `flock(2)`. [`crate::file_locks`] keeps the processes of this mount apart. With
//! [`FlockScope::Cluster`], a lock on the name of the file keeps the mounts apart (ADR 64).

use std::pin::pin;
use std::time::{Duration, Instant};

use eggs_proto::InodeId;
use eggs_proto::shard::LockKind;

use crate::errno::{Errno, FsResult};
use crate::file_locks::{FlockScope, LockRequest};
use crate::file_system::FileSystem;
use crate::interrupts::InterruptWatch;

/// The first pause between two attempts to get a lock that another host has. Pauses double.
const PAUSE_MIN: Duration = Duration::from_millis(4);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// `close` returns before the mount learns of it. So a process that does not want to wait still
/// gives another host this much time to end the lock of a closed file.
const CLOSE_DELAY: Duration = Duration::from_millis(50);

impl FileSystem {
    /// Takes a lock for an open file, or ends it. With `signal`, waits until that comes.
    pub async fn flock(
        &self,
        (inode, handle): (InodeId, u64),
        kind: Option<LockKind>,
        signal: Option<InterruptWatch>,
    ) -> FsResult<()> {
        let Some(kind) = kind else {
            let ended = self.unlock_in_cluster(handle).await;
            self.locks.unlock(handle);
            return ended;
        };
        let file = self.names.lock().version_key(inode);
        let request = LockRequest { handle, file, kind };
        // The old lock covers the first attempt, so that no other host comes in between.
        if let Some(before) = self.locks.take_cluster_lock(handle) {
            let is_taken =
                self.locks.try_lock(request) && self.lock_in_cluster(inode, request).await?;
            before.unlock().await;
            if is_taken {
                return Ok(());
            }
        }
        let Some(signal) = signal else {
            return self.try_lock(inode, request).await;
        };
        let (mut signal, mut pause) = (pin!(signal.wait()), PAUSE_MIN);
        loop {
            tokio::select! {
                biased;
                () = &mut signal => return Err(Errno::INTR),
                () = self.locks.lock(request) => {}
            }
            if self.lock_in_cluster(inode, request).await? {
                return Ok(());
            }
            if tokio::time::timeout(pause, &mut signal).await.is_ok() {
                return Err(Errno::INTR);
            }
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    async fn try_lock(&self, inode: InodeId, request: LockRequest) -> FsResult<()> {
        let (began, mut pause) = (Instant::now(), PAUSE_MIN);
        while self.locks.try_lock(request) {
            let is_last = began.elapsed() >= CLOSE_DELAY;
            if self.lock_in_cluster(inode, request).await? {
                return Ok(());
            }
            if is_last {
                break;
            }
            tokio::time::sleep(pause).await;
            pause *= 2;
        }
        Err(Errno(libc::EWOULDBLOCK))
    }

    /// Extends a lock of this mount to all mounts. If that fails, the handle has no lock at all.
    async fn lock_in_cluster(&self, inode: InodeId, request: LockRequest) -> FsResult<bool> {
        let place = match self.settings.flock {
            FlockScope::Mount => None,
            FlockScope::Cluster => self.names.lock().last_place(inode).cloned(),
        };
        let Some(place) = place else {
            return Ok(true); // other hosts cannot open a removed file
        };
        let taken = self.backend.try_lock(place, request).await;
        if let Ok(Some(lock)) = taken {
            self.locks.add_cluster_lock(request.handle, lock);
            return Ok(true);
        }
        self.locks.unlock(request.handle);
        taken.map(|_| false)
    }

    /// Ends all locks in the cluster, because the mount ends.
    pub async fn unlock_all_in_cluster(&self) {
        let locks = self.locks.take_cluster_locks();
        futures::future::join_all(locks.map(eggs_client::NameLock::unlock)).await;
    }

    /// Lets other mounts have the lock of a handle. Fails with `ENOLCK` if they may have had it.
    pub async fn unlock_in_cluster(&self, handle: u64) -> FsResult<()> {
        match self.locks.take_cluster_lock(handle) {
            Some(lock) => lock.unlock().await.then_some(()).ok_or(Errno::NOLCK),
            None => Ok(()),
        }
    }
}
