//! `chmod`, `chown`, `utimensat`, `truncate`, `statfs`.

use std::sync::Arc;

use eggs_proto::{AttributeChange, Attributes, InodeId, NewTime};

use super::lookup::SeenAttributes;
use crate::backend::FreeSpace;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::handles::Handle;
use crate::shared_file::SharedFile;

/// What is to be changed.
#[derive(Clone, Copy, Debug, Default)]
pub struct SetattrRequest {
    /// New size.
    pub size: Option<u64>,
    /// The open file, with `ftruncate`.
    pub handle: Option<u64>,
    /// Everything else.
    pub attributes: AttributeChange,
}

impl FileSystem {
    /// Changes attributes, of a file being written also its size.
    pub async fn setattr(
        self: &Arc<Self>,
        who: Caller,
        inode: InodeId,
        change: SetattrRequest,
    ) -> FsResult<SeenAttributes> {
        if self.settings.write_behind && inode.is_directory() {
            let attributes = self.change_directory(inode, change.attributes).await?;
            self.groups.note(&attributes);
            return Ok(SeenAttributes::published(attributes));
        }
        if change.size.is_some() {
            self.stored(inode).await;
        }
        let open = match change.handle.and_then(|handle| self.handles.get(handle)) {
            Some(Handle::Shared(file, _)) => Some(file),
            Some(Handle::Read(_) | Handle::Empty(_) | Handle::Directory(_)) | None => None,
        };
        if let Some(file) = open.or_else(|| self.files.get(inode)) {
            match change.size {
                Some(size) if file.has_writers() => self.truncate_open(who, &file, size).await?,
                Some(size) => self.resize_and_publish(who, &file, size).await?, // no close follows
                None => {}
            }
            self.change_open(&file, change.attributes).await?;
            return self.getattr(who, inode).await;
        }
        if let Some(size) = change.size {
            let current = self.backend.stat(inode).await?;
            if size != current.size || self.names.lock().is_superseded(inode) {
                self.resize(who, &current, size).await?;
            } else {
                may_be_refused(self.set(inode, touch()).await.map(drop))?;
            }
        }
        let attributes = self.set(inode, change.attributes).await?;
        self.groups.note(&attributes);
        Ok(SeenAttributes::published(attributes))
    }

    /// Cuts or extends an open file. Its time changes also if its size does not: `> stamp`.
    pub(super) async fn truncate_open(
        &self,
        who: Caller,
        file: &SharedFile,
        size: u64,
    ) -> FsResult<()> {
        let keeps_size = file.attributes().size == size;
        file.truncate(who, size).await?;
        if !keeps_size {
            return Ok(());
        }
        may_be_refused(self.change_open(file, touch()).await)
    }

    async fn change_open(&self, file: &SharedFile, change: AttributeChange) -> FsResult<()> {
        if change != AttributeChange::default()
            && let Some(visible) = file.change(change)
        {
            self.backend.set_attributes(visible, change).await?;
        }
        Ok(())
    }

    async fn set(&self, inode: InodeId, change: AttributeChange) -> FsResult<Attributes> {
        if change == AttributeChange::default() {
            return self.backend.stat(inode).await;
        }
        self.backend.set_attributes(inode, change).await
    }

    /// How much fits into a directory, or into the one of a file.
    pub async fn space(&self, inode: InodeId) -> FsResult<FreeSpace> {
        let place = self.names.lock().place(inode).map(|place| place.dir);
        let dir = if inode.is_directory() {
            inode
        } else {
            place.unwrap_or(InodeId::ROOT)
        };
        self.backend.space(dir).await
    }
}

fn touch() -> AttributeChange {
    AttributeChange {
        mtime: Some(NewTime::Now),
        ..AttributeChange::default()
    }
}

/// A truncation succeeds without its new time if another client has removed the file, or if the
/// identity of the mount does not own it.
fn may_be_refused(touched: FsResult<()>) -> FsResult<()> {
    match touched {
        Err(Errno::NOENT | Errno::ACCES | Errno::PERM) => Ok(()),
        other => other,
    }
}
