//! Making, removing and reading directories.

use std::sync::Arc;

use eggs_proto::InodeId;
use eggs_proto::cdc::EntryName;

use super::SeenAttributes;
use crate::attr::node;
use crate::directory::OpenDirectory;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::handles::Handle;

impl FileSystem {
    /// Makes a directory.
    pub(crate) async fn make_directory(
        &self,
        who: Caller,
        place: EntryName,
        mode: u32,
    ) -> FsResult<SeenAttributes> {
        self.must_be_free(&place)?;
        let new = self.owned_directory(who, place.dir, mode).await?;
        let attributes = self.cluster.make_directory(&place, new).await?;
        self.groups.note(&attributes);
        Ok(self.made(place, attributes))
    }

    /// Removes an empty directory.
    pub(crate) async fn remove_directory(&self, place: EntryName) -> FsResult<()> {
        self.wait_until_empty(&place).await?;
        self.cluster.remove_directory(&place).await?;
        let removed = self.names.lock().inode(&place);
        let _no_fsync_follows = removed.and_then(|dir| self.loans.take_loss(dir));
        self.names.lock().unlinked(&place);
        Ok(())
    }

    /// Waits for the closes at a name. Fails if it is a directory with a new file of this mount.
    pub(super) async fn wait_until_empty(&self, place: &EntryName) -> FsResult<()> {
        let known = self.names.lock().inode(place);
        self.gates.before(known.as_slice()).wait().await;
        self.loans.end(|dir, _| Some(dir) == known).await;
        match known.and_then(|dir| self.files.last_creation(dir)) {
            Some(_) => Err(Errno::NOTEMPTY),
            None => Ok(()),
        }
    }

    /// Reports once that a directory has lost changes. The request has waited for its batches.
    pub(crate) async fn sync_directory(&self, dir: InodeId) -> FsResult<()> {
        match self.loans.take_loss(dir) {
            Some(errno) => Err(errno),
            None if self.loans.has_further_losses() && self.may_borrow(dir).await? => {
                Err(Errno::IO)
            }
            None => Ok(()),
        }
    }

    /// Opens a directory.
    pub(crate) fn open_directory(&self, dir: InodeId) -> u64 {
        let parent = self
            .names
            .lock()
            .last_place(node(dir))
            .map_or(dir, |place| place.dir);
        let directory = Arc::new(OpenDirectory::new(dir, parent));
        self.handles.add(Handle::Directory(directory))
    }
}
