//! Ends a process whose store has left its place.
//!
//! The store writes to open files. That still succeeds after an operator has deleted or replaced
//! them, or has detached their disk. But the next start would not find these writes.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use eggs_raft::Node;
use eggs_raft::lost_store::{LOG_MARK, STORE};
use eggs_rpc::next_tick;

/// Time between two checks.
const PERIOD: Duration = Duration::from_secs(1);

/// Watches the store in the directory of a process. Returns only after it has ended the process.
pub(crate) async fn watch_store(dir: PathBuf, replicas: Arc<Node>) {
    // The store keeps this file open, so no other file gets its inode number.
    let (mark, mut first) = (dir.join(STORE).join(LOG_MARK), None);
    loop {
        let path = mark.clone();
        // The store itself reports other errors of its disk.
        if let Ok(Ok(found)) = tokio::task::spawn_blocking(move || inode_at(&path)).await
            && (found.is_none() || *first.get_or_insert(found) != found)
        {
            let dir = dir.display();
            return replicas.report_fatal(&format!(
                "the store in {dir} was deleted, moved, unmounted or replaced while in use"
            ));
        }
        next_tick(PERIOD).await;
    }
}

/// The device and the inode number behind a path; `None` if there is no such file.
fn inode_at(path: &Path) -> io::Result<Option<(u64, u64)>> {
    match fs::metadata(path) {
        Ok(found) => Ok(Some((found.dev(), found.ino()))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}
