//! Making, removing and reading directories.

use std::sync::Arc;

use eggs_proto::{Attributes, InodeId};

use crate::directory::OpenDirectory;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::handles::Handle;
use eggs_proto::cdc::EntryName;

impl FileSystem {
    /// Makes a directory.
    pub async fn make_directory(
        &self,
        who: Caller,
        place: EntryName,
        mode: u32,
    ) -> FsResult<Attributes> {
        self.must_be_free(&place)?;
        let new = self.owned_directory(who, place.dir, mode).await?;
        let attributes = self.backend.make_directory(&place, new).await?;
        self.groups.note(&attributes);
        self.names.lock().looked_up(place, attributes.inode);
        Ok(attributes)
    }

    /// Removes an empty directory. One in which a file is being written here is not empty.
    pub async fn remove_directory(&self, place: EntryName) -> FsResult<()> {
        self.changes_sent(place.dir).await;
        let dir = self.names.lock().inode(&place);
        if dir.is_some_and(|dir| !self.files.in_directory(dir).is_empty()) {
            return Err(Errno::NOTEMPTY);
        }
        self.backend.remove_directory(&place).await?;
        self.names.lock().unlinked(&place);
        Ok(())
    }

    /// Opens a directory.
    pub fn open_directory(&self, dir: InodeId) -> u64 {
        let parent = self.names.lock().place(dir).map_or(dir, |place| place.dir);
        let directory = Arc::new(OpenDirectory::new(dir, parent));
        self.handles.add(Handle::Directory(directory))
    }

    /// The open directory of a handle.
    pub(crate) fn directory(&self, handle: u64) -> FsResult<Arc<OpenDirectory>> {
        match self.handles.get(handle) {
            Some(Handle::Directory(directory)) => Ok(directory),
            Some(Handle::Read(_) | Handle::Empty(_) | Handle::Shared(..)) | None => {
                Err(Errno::BADF)
            }
        }
    }

    /// Closes a directory.
    pub fn close_directory(&self, handle: u64) {
        self.handles.remove(handle);
    }
}
