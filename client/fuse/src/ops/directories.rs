//! Making, removing and reading directories.

use std::sync::Arc;

use eggs_proto::InodeId;
use eggs_proto::cdc::EntryName;

use crate::attr::{SeenAttributes, to_node};
use crate::bugs::{MountBug, planted};
use crate::directory::{DirectoryItem, OpenDirectory};
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};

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
        if self
            .groups
            .find_group(&self.cluster, place.dir)
            .await?
            .is_some()
        {
            new.mode |= libc::S_ISGID;
        }
        let attributes = self.cluster.make_directory(&place, new).await?;
        self.groups.record_directory(&attributes);
        Ok(self.record_created(place, attributes))
    }

    /// Removes an empty directory.
    pub(crate) async fn remove_directory(&self, place: EntryName) -> FsResult<()> {
        self.check_removable(&place)?;
        self.wait_until_empty(&place).await?;
        self.cluster.remove_directory(&place).await?;
        let removed = self.names.lock().inode_at(&place);
        let _no_fsync_follows = removed.and_then(|dir| self.loans.take_loss(dir));
        self.names.lock().record_unlink(&place);
        Ok(())
    }

    /// Waits for the closes at a name. Fails if it is a directory with a new file of this mount.
    pub(super) async fn wait_until_empty(&self, place: &EntryName) -> FsResult<()> {
        let known = self.names.lock().inode_at(place);
        self.gates.pending_for(known.as_slice()).wait().await;
        self.loans.return_loans(|dir, _| Some(dir) == known).await;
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

    /// Passes the entries after `offset` to `fits`, until it returns false.
    pub(crate) async fn read_directory(
        &self,
        open: &OpenDirectory,
        offset: u64,
        fits: impl FnMut(DirectoryItem<'_>) -> bool,
    ) -> FsResult<()> {
        let new_files = || async {
            let new_files = self.files.in_directory(open.dir);
            self.loans.drain_directory(open.dir).await;
            new_files
        };
        open.read_entries(&self.cluster, new_files, offset, fits)
            .await
    }

    /// The state of an open directory.
    pub(crate) fn open_directory(&self, handle: u64, dir: InodeId) -> FsResult<Arc<OpenDirectory>> {
        let place = self.names.lock().last_place(to_node(dir)).map(|at| at.dir);
        let open = || OpenDirectory::new(dir, place.unwrap_or(dir));
        self.handles.directory(handle, open)
    }
}
