//! A mount that an NFS server exports: `--gateway` (ADR 98).
//!
//! The server's clients know a file by its node. So a file has one node, which follows the cluster.
//!
//! **Invariant:** a read never gets older content than the attributes that were answered before it.
//! NFS clients cache content under these attributes.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::{Attributes, EditPolicy, InodeId};
use fuser::INodeNo;
use parking_lot::Mutex;

use crate::attr::{SeenAttributes, to_inode};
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

    /// Lets an open file follow the cluster, and returns its attributes.
    pub(super) async fn follow_exported(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
    ) -> FsResult<SeenAttributes> {
        let (inode, stored) = (self.inode_of(node.id)?, node.view.lock().stored.clone());
        if let Some(stored) = stored {
            let current = self.cluster.stat(inode).await?;
            if current.content() == stored.content() {
                return Ok(SeenAttributes::open(node.id, current));
            }
        }
        // With the lock, no commit of this mount can pass for a change by another host.
        let locked = node.lock().await;
        let current = self.cluster.stat(inode).await?;
        let mut file = match locked {
            Err(Errno::STALE) => return Ok(SeenAttributes::open(node.id, current)), // not loaded
            locked => locked?,
        };
        file.core.follow_cluster(current.content());
        let followed = self.settle_file(node, file).await.map(drop);
        let view = node.view.lock();
        // `fsync` reports changes that cannot be stored. The file can still be removed.
        if view.stored.is_some() {
            followed?;
        }
        let own = view.attributes.unwrap_or(current);
        let attributes = Attributes {
            size: own.size,
            mtime: own.mtime,
            ctime: own.ctime.max(current.ctime),
            ..current
        };
        Ok(SeenAttributes::open(node.id, attributes))
    }

    /// The open file with this number, if this mount is a gateway.
    pub(super) fn exported_node(&self, id: INodeNo) -> Option<Arc<FileNode>> {
        self.settings.gateway.then(|| self.files.get(id))?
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
