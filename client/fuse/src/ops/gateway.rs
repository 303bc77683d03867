//! A mount that an NFS server exports: `--gateway` (ADR 98).
//!
//! The server is a program like any other under the policy `edit on`. But it closes files when it
//! likes, and does not pass the errors of `close` on. So the mount keeps what it could not store.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::{EditPolicy, InodeId};
use fuser::INodeNo;

use crate::file_system::FileSystem;
use crate::files::node::FileNode;
use crate::kernel::attr::to_inode;
use crate::kernel::errno::{Errno, FsResult};

/// With this many closed files that cannot be stored, the mount opens no file for writing.
const STRANDED_MAX: usize = 1024;
/// The pause between two attempts to store such a file.
const STORE_PAUSE: Duration = Duration::from_secs(5);

impl FileSystem {
    /// Refuses a root in which NFS clients cannot write. With version 3, only `close` would fail.
    pub async fn check_exportable(&self) -> anyhow::Result<()> {
        let is_writable_export = self.mount.settings.gateway && !self.is_read_only();
        anyhow::ensure!(
            !is_writable_export
                || self.mount.client.policies(self.root).await?.edit == EditPolicy::On,
            "NFS clients need the policy `edit on` to write: run `eggscli policy set DIR edit on` \
             for the exported directory, or add --read-only"
        );
        Ok(())
    }

    /// Refuses to open a file of a directory for writing. NFS clients write whole pages in any
    /// order, so another policy would accept some parts of a file and refuse others.
    pub(super) fn check_exported_write(&self, dir: InodeId, policy: EditPolicy) -> FsResult<()> {
        if policy != EditPolicy::On {
            return Err(self.refuse_edit(dir));
        }
        if self.stranded.lock().len() >= STRANDED_MAX {
            tracing::warn!("NFS clients cannot write until the cluster takes their earlier writes");
            return Err(Errno::IO);
        }
        Ok(())
    }

    /// Keeps a closed file in the mount until its changes are stored, or the file is removed.
    pub(super) fn keep_stranded(self: &Arc<Self>, id: INodeNo) -> FsResult<()> {
        let inode = to_inode(id)?;
        if self.stranded.lock().insert(id) {
            let node = self.files.nodes.acquire_node(id, inode, &self.mount.ledger);
            tokio::spawn(self.clone().store_stranded(node, inode));
        }
        Ok(())
    }

    async fn store_stranded(self: Arc<Self>, node: Arc<FileNode>, inode: InodeId) {
        loop {
            tokio::time::sleep(STORE_PAUSE).await;
            let links = self.stat_inode(inode).await.map(|file| file.links);
            let Ok(mut file) = node.lock().await else {
                continue;
            };
            if matches!(links, Ok(0) | Err(Errno::NOENT)) || !file.core.has_stranded_changes() {
                // The file is locked, so a release that fails from now on starts another task.
                self.stranded.lock().remove(&node.id);
                self.files.nodes.release_node(&node);
                return;
            }
            file.core.make_durable();
            let _is_logged = self.files.run_due_steps(&node, file).await;
        }
    }
}
