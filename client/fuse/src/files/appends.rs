//! The timer that stores appended bytes, so that other hosts can follow a log.

use std::sync::Arc;
use std::time::Duration;

use eggs_client::boot_time;

use super::OpenFiles;
use super::node::{FileNode, FileState, require_loaded};
use crate::kernel::errno::FsResult;

/// Appended bytes are stored after this time.
const APPEND_DELAY: Duration = Duration::from_millis(400);

impl OpenFiles {
    /// Starts the timer, if there are appended bytes and it does not run.
    pub(crate) fn store_appends_soon(self: &Arc<Self>, node: &Arc<FileNode>, file: &mut FileState) {
        if file.core.start_timer() {
            let task = self.clone().store_appends(node.clone());
            tokio::spawn(eggs_trace::inherit(task));
        }
    }

    /// Stores appended bytes in a moment, between two system calls. After a failure, the next write
    /// tries again and gets the error.
    async fn store_appends(self: Arc<Self>, node: Arc<FileNode>) -> FsResult<()> {
        loop {
            tokio::time::sleep(APPEND_DELAY).await;
            let mut file = require_loaded(node.lock_slot().await)?;
            if !file.core.on_timer(boot_time()) {
                return Ok(());
            }
            if self.run_due_steps(&node, file).await.is_err() {
                tokio::time::sleep(10 * APPEND_DELAY).await;
            }
        }
    }
}
