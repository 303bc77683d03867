//! `flock(2)` and the record locks of `fcntl(2)`.

use eggs_open_file::LockRequest;

use crate::file_system::FileSystem;
use crate::kernel::errno::FsResult;
use crate::kernel::interrupts::InterruptWatch;

impl FileSystem {
    /// Takes or ends a lock. With `signal`, waits for the lock until that comes.
    pub async fn set_lock(
        &self,
        handle: u64,
        request: LockRequest,
        signal: Option<InterruptWatch>,
    ) -> FsResult<()> {
        self.locks.set_lock(handle, request, signal).await
    }
}
