//! Making, removing and syncing directories.

use eggs_proto::cdc::EntryName;
use eggs_proto::{InodeId, InodeKind};
use std::sync::Arc;

use crate::bugs::{MountBug, planted};
use crate::file_system::FileSystem;
use crate::kernel::attr::{SeenAttributes, created_attributes};
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};

impl FileSystem {
    pub async fn make_directory(
        self: &Arc<Self>,
        who: Caller,
        place: EntryName,
        mode: u32,
    ) -> FsResult<SeenAttributes> {
        self.check_name_free(&place)?;
        let new = self
            .plan_inode(who, place.dir, InodeKind::Directory, mode)
            .await?;
        let delegated = match new.acls.is_empty() && self.delegations.may_acquire(place.dir).await?
        {
            true => self.mkdir_delegated(&place, new.exact).await,
            false => None,
        };
        let made = match delegated {
            Some(made) => made,
            None => {
                self.mount
                    .client
                    .make_directory(place.dir, &place.name, new.requested)
                    .await?
            }
        };
        Ok(self.record_created(&place, created_attributes(made, 0, new.exact)))
    }

    pub async fn remove_directory(self: &Arc<Self>, place: EntryName) -> FsResult<()> {
        self.check_removable(&place)?;
        self.wait_until_empty(&place).await?;
        let removed = self.mount.names.lock().inode_at(&place);
        let delegated = match removed.filter(|dir| self.delegations.acquired(*dir).is_some()) {
            Some(dir) if self.delegations.may_acquire(place.dir).await? => {
                self.rmdir_delegated(&place, dir).await
            }
            Some(_) | None => None,
        };
        if delegated.is_none() {
            self.hand_to_cluster(&place).await;
            self.mount
                .client
                .remove_directory(place.dir, &place.name)
                .await?;
        }
        let _no_fsync_follows = removed.and_then(|dir| self.delegations.losses.take_loss(dir));
        self.mount.names.lock().record_unlink(&place);
        Ok(())
    }

    /// Waits for the closes at a name. Fails if it is a directory with a new file of this mount.
    pub(super) async fn wait_until_empty(&self, place: &EntryName) -> FsResult<()> {
        let known = self.mount.names.lock().inode_at(place);
        self.mount.gates.pending_for(known.as_slice()).await;

        match known.and_then(|dir| self.files.nodes.last_creation(dir)) {
            Some(_) => Err(Errno::NOTEMPTY),
            None => Ok(()),
        }
    }

    /// Sends the queued changes of a directory that the cluster is about to move or remove.
    pub(super) async fn hand_to_cluster(&self, place: &EntryName) {
        let known = self.mount.names.lock().inode_at(place);
        if let Some(dir) = known.filter(|inode| inode.is_directory()) {
            self.delegations.hand_to_cluster(dir).await;
        }
    }

    /// Waits for the batches of a directory, and reports once that it has lost changes.
    pub async fn sync_directory(&self, dir: InodeId) -> FsResult<()> {
        self.delegations.drain_directory(dir).await;
        match self.delegations.losses.take_loss(dir) {
            Some(errno) => match planted(MountBug::LossUnreported) {
                false => Err(errno),
                true => Ok(()),
            },
            None if self.delegations.losses.has_further_losses()
                && self.delegations.may_acquire(dir).await? =>
            {
                Err(Errno::IO)
            }
            None => Ok(()),
        }
    }
}
