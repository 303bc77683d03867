//! `flock(2)`. See [`crate::file_locks`].

use eggs_proto::InodeId;

use crate::errno::{Errno, FsResult};
use crate::file_locks::{LockKind, LockRequest};
use crate::file_system::FileSystem;
use crate::interrupts::InterruptWatch;

impl FileSystem {
    /// Takes a lock for an open file, or ends it. With `signal`, waits until that comes.
    pub async fn flock(
        &self,
        (inode, handle): (InodeId, u64),
        kind: Option<LockKind>,
        signal: Option<InterruptWatch>,
    ) -> FsResult<()> {
        let Some(kind) = kind else {
            self.locks.unlock(handle);
            return Ok(());
        };
        let file = self.names.lock().version_key(inode);
        let request = LockRequest { handle, file, kind };
        let Some(signal) = signal else {
            let is_taken = self.locks.try_lock(request);
            return is_taken.then_some(()).ok_or(Errno(libc::EWOULDBLOCK));
        };
        tokio::select! {
            biased;
            () = signal.wait() => Err(Errno::INTR),
            () = self.locks.lock(request) => Ok(()),
        }
    }
}
