//! Making, removing and syncing directories.

use eggs_proto::InodeId;
use eggs_proto::cdc::EntryName;

use crate::attr::{SeenAttributes, created_attributes};
use crate::bugs::{MountBug, planted};
use crate::caller::Caller;
use crate::errno::{Errno, FsResult};
use crate::file_system::FileSystem;

impl FileSystem {
    /// Makes a directory.
    pub(crate) async fn make_directory(
        &self,
        who: Caller,
        place: EntryName,
        mode: u32,
    ) -> FsResult<SeenAttributes> {
        self.check_name_free(&place)?;
        let mut new = self.new_file_attributes(who, place.dir, mode).await?;
        if self.inherited_group(place.dir).await?.is_some() {
            new.mode |= libc::S_ISGID;
        }
        let made = self.client.make_directory(place.dir, &place.name, new);
        Ok(self.record_created(&place, created_attributes(made.await?, 0, new)))
    }

    /// Removes an empty directory.
    pub(crate) async fn remove_directory(&self, place: EntryName) -> FsResult<()> {
        self.check_removable(&place)?;
        self.wait_until_empty(&place).await?;
        self.client.remove_directory(place.dir, &place.name).await?;
        let removed = self.names.lock().inode_at(&place);
        let _no_fsync_follows = removed.and_then(|dir| self.loans.take_loss(dir));
        self.names.lock().record_unlink(&place);
        Ok(())
    }

    /// Waits for the closes at a name. Fails if it is a directory with a new file of this mount.
    pub(super) async fn wait_until_empty(&self, place: &EntryName) -> FsResult<()> {
        let known = self.names.lock().inode_at(place);
        self.gates.pending_for(known.as_slice()).await;
        self.loans.return_loans(|dir| Some(dir) == known).await;
        match known.and_then(|dir| self.files.last_creation(dir)) {
            Some(_) => Err(Errno::NOTEMPTY),
            None => Ok(()),
        }
    }

    /// Reports once that a directory has lost changes. The request has waited for its batches.
    pub async fn sync_directory(&self, dir: InodeId) -> FsResult<()> {
        match self.loans.take_loss(dir) {
            Some(_) if planted(MountBug::LossUnreported) => Ok(()),
            Some(errno) => Err(errno),
            None if self.loans.has_further_losses() && self.may_borrow(dir).await? => {
                Err(Errno::IO)
            }
            None => Ok(()),
        }
    }
}
