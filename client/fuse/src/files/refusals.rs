//! Lets programs meet a refusal of the cluster in `open` or `write`, where they look (ADR 122).

use std::sync::{Arc, Weak};
use std::time::Duration;

use eggs_client::boot_time;
use eggs_proto::{Attributes, FileTime, InodeId};

use super::OpenFiles;
use super::node::{FileNode, FileState, LockedFile, placeholder_name};
use crate::bugs::{MountBug, planted};
use crate::kernel::attr::to_node;
use crate::kernel::errno::{Errno, FsResult};

/// Each new file that is still open after this time keeps other hosts from removing its directory.
const GUARD_AFTER: Duration = Duration::from_secs(1);

impl OpenFiles {
    /// Returns true if the cluster has lately refused what a program may write in this directory.
    pub(crate) fn expects_refusal(&self, dir: InodeId) -> bool {
        self.refusals.lock().is_expected(dir) && !planted(MountBug::RefusalForgotten)
    }

    /// The mount could not store this many bytes of a file.
    pub(super) fn note_refusal(&self, file: &mut FileState, errno: Errno, bytes: u64) {
        (file.last_failure, file.written_through) = (Some(errno), 0);
        (self.refusals.lock()).on_refusal(file.place.dir, errno.0, bytes, boot_time());
    }

    /// Executes the steps of a `write` of this many bytes. Returns whether the call succeeds.
    pub(crate) async fn finish_write(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut file: LockedFile,
        bytes: u64,
    ) -> FsResult<()> {
        let writes_through = self.expects_refusal(file.place.dir) && !file.core.is_nameless();
        if writes_through {
            file.core.make_durable();
        }
        let mut file = self.run_due_steps(node, file).await?;
        file.core.accept_write();
        self.store_appends_soon(node, &mut file);
        if writes_through {
            file.written_through += bytes;
            (self.refusals.lock()).on_stored(file.place.dir, file.written_through, boot_time());
        }
        Ok(())
    }

    /// Returns true if `open` has to reserve a name for a hidden file in this directory. Otherwise
    /// another host could remove the directory, or the cluster is likely to refuse the file.
    pub(crate) async fn needs_guard(&self, dir: InodeId) -> bool {
        if self.expects_refusal(dir) {
            return true;
        }
        let known = self.mount.names.lock().last_attributes(to_node(dir));
        let may_go = known.is_none_or(may_be_removed) && self.nodes.new_count(dir) == 0;
        may_go
            && !planted(MountBug::EmptyDirectoryUnguarded)
            && (self.mount.client.stat(dir).await).map_or(true, may_be_removed)
    }

    /// Guards the directory of a new file if that stays open. The other entries may go meanwhile.
    pub(crate) async fn guard_directory_later(self: Arc<Self>, node: Weak<FileNode>) -> Option<()> {
        tokio::time::sleep(GUARD_AFTER).await;
        let mut file = node.upgrade()?.lock().await.ok()?;
        self.guard_directory(&mut file).await
    }

    /// Reserves a name that no reader sees, unless the file has a name or a draft in the cluster.
    pub(super) async fn guard_directory(&self, file: &mut FileState) -> Option<()> {
        let guard = placeholder_name(file.place.dir, file.inode()).ok()?;
        let is_needed = file.core.is_new() && !file.is_exclusive && file.reservation.is_none();
        let transient = file.content.transient().filter(|_| is_needed)?;
        match transient.reserve_name(&guard.name).await {
            Ok(()) => file.reservation = transient.cookie().await.ok(),
            Err(error) => self.note_refusal(file, error.into(), 0),
        }
        Some(())
    }
}

/// Returns true for an empty directory, and for one that the S3 server removes with its last
/// object. Such an implicit directory has the access time 0 (ADR 79).
fn may_be_removed(dir: Attributes) -> bool {
    dir.size == 0 || dir.atime == FileTime(0)
}
