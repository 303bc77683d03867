//! A mount that an NFS server exports: `--gateway` (ADR 98).
//!
//! The server is a program like any other under the policy `edit on`. But it closes files when it
//! likes, and does not pass the errors of `close` on. So the mount keeps what it could not store.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::{EditPolicy, InodeId};
use fuser::INodeNo;
use parking_lot::Mutex;

use crate::attr::to_inode;
use crate::cluster::Cluster;
use crate::errno::{Errno, FsResult};
use crate::file_system::FileSystem;
use crate::node::FileNode;

/// With this many closed files that cannot be stored, the mount opens no file for writing.
const STRANDED_MAX: usize = 1024;
/// The pause between two attempts to store such a file.
const STORE_PAUSE: Duration = Duration::from_secs(5);

/// The closed files whose changes the mount still has to store.
#[derive(Default)]
pub(crate) struct StrandedFiles(Mutex<HashSet<INodeNo>>);

impl Cluster {
    /// Refuses a root in which NFS clients cannot write. With version 3, only `close` would fail.
    pub async fn check_exportable(&self) -> anyhow::Result<()> {
        let policy = self.client.policies(self.root).await?.edit;
        anyhow::ensure!(
            policy == EditPolicy::On,
            "NFS clients need the policy `edit on` to write: run `eggscli policy set DIR edit on` \
             for the exported directory, or add --read-only"
        );
        Ok(())
    }
}

impl FileSystem {
    /// Refuses to open a file of a directory for writing. NFS clients write whole pages in any
    /// order, so another policy would accept some parts of a file and refuse others.
    pub(super) async fn check_exported_write(&self, dir: InodeId) -> FsResult<()> {
        if self.cluster.edit_policy(dir).await? != EditPolicy::On {
            return Err(self.refuse_edit(dir));
        }
        if self.stranded.0.lock().len() >= STRANDED_MAX {
            tracing::warn!("NFS clients cannot write until the cluster takes their earlier writes");
            return Err(Errno::IO);
        }
        Ok(())
    }

    /// Keeps a closed file in the mount until its changes are stored, or the file is removed.
    pub(super) fn keep_stranded(self: &Arc<Self>, id: INodeNo) -> FsResult<()> {
        let inode = to_inode(id)?;
        if self.stranded.0.lock().insert(id) {
            let node = self.files.acquire_node(id, inode);
            tokio::spawn(self.clone().store_stranded(node, inode));
        }
        Ok(())
    }

    async fn store_stranded(self: Arc<Self>, node: Arc<FileNode>, inode: InodeId) {
        loop {
            tokio::time::sleep(STORE_PAUSE).await;
            let links = self.cluster.stat(inode).await.map(|file| file.links);
            let Ok(mut file) = node.lock().await else {
                continue;
            };
            if matches!(links, Ok(0) | Err(Errno::NOENT)) || !file.core.has_stranded_changes() {
                // The file is locked, so a release that fails from now on starts another task.
                self.stranded.0.lock().remove(&node.id);
                self.files.release_node(&node);
                return;
            }
            file.core.make_durable();
            let _is_logged = self.settle_file(&node, file).await;
        }
    }
}
