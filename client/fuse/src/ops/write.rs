//! Reading and writing open files.

use std::sync::Arc;

use bytes::Bytes;
use eggs_client::Sought;
use fuser::{LockOwner, WriteFlags};

use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::handles::Handle;
use crate::publication::{Access, TableOwner};
use crate::shared_file::SharedFile;

/// Why the kernel reads or writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoOrigin {
    /// A process called `read` or `write`.
    SystemCall,
    /// Processes have mapped the file, and share its pages.
    PageCache,
}

impl IoOrigin {
    /// Pages that the kernel reads belong to no process.
    pub const fn of_read(owner: Option<LockOwner>) -> Self {
        match owner {
            Some(_) => Self::SystemCall,
            None => Self::PageCache,
        }
    }

    /// The kernel marks pages that it writes.
    pub const fn of_write(flags: WriteFlags) -> Self {
        if flags.contains(WriteFlags::FUSE_WRITE_CACHE) {
            Self::PageCache
        } else {
            Self::SystemCall
        }
    }
}

/// One write of a process, or of pages that processes have mapped.
pub struct WriteRequest {
    /// The handle.
    pub handle: u64,
    /// The table of descriptors of the process.
    pub owner: TableOwner,
    /// Where in the file; ignored with `O_APPEND`.
    pub offset: u64,
    /// Flags of the open file.
    pub flags: i32,
    /// Why the kernel writes.
    pub origin: IoOrigin,
    /// What to write.
    pub data: Bytes,
}

/// A part of a file that goes into another one.
pub struct CopyRequest {
    /// Handle of the file that has the bytes.
    pub source: u64,
    /// Where they begin in it.
    pub source_offset: u64,
    /// Handle of the file that gets them.
    pub target: u64,
    /// Where they are going to begin in it.
    pub target_offset: u64,
    /// How many, at most.
    pub len: u64,
}

impl FileSystem {
    /// Reads from an open file.
    pub async fn read(
        &self,
        handle: u64,
        offset: u64,
        len: u32,
        origin: IoOrigin,
    ) -> FsResult<Bytes> {
        match self.handles.get(handle) {
            Some(Handle::Read(reader)) => reader.read_at(offset, len as usize).await,
            Some(Handle::Shared(file, _)) => {
                if origin == IoOrigin::PageCache {
                    file.mapped();
                }
                file.read(offset, len as usize).await
            }
            Some(Handle::Empty(empty)) => match self.files.get(empty.inode) {
                Some(file) => file.read(offset, len as usize).await,
                None => {
                    let reader = empty.content(self.backend.as_ref()).await?;
                    reader.read_at(offset, len as usize).await
                }
            },
            Some(Handle::Directory(_)) => Err(Errno::ISDIR),
            None => Err(Errno::BADF),
        }
    }

    /// Finds data or a hole in an open file.
    pub async fn seek(&self, handle: u64, offset: u64, sought: Sought) -> FsResult<u64> {
        let found = match self.handles.get(handle) {
            Some(Handle::Read(reader)) => reader.seek(offset, sought).await?,
            Some(Handle::Shared(file, _)) => file.seek(offset, sought).await?,
            Some(Handle::Empty(empty)) => match self.files.get(empty.inode) {
                Some(file) => file.seek(offset, sought).await?,
                None => {
                    let reader = empty.content(self.backend.as_ref()).await?;
                    reader.seek(offset, sought).await?
                }
            },
            Some(Handle::Directory(_)) => return Err(Errno::ISDIR),
            None => return Err(Errno::BADF),
        };
        found.ok_or(Errno::NXIO)
    }

    /// Writes to an open file; at its end if that is how it was opened.
    pub async fn write(self: &Arc<Self>, who: Caller, request: WriteRequest) -> FsResult<u32> {
        let file = self.written(request.handle).await?;
        let len = u32::try_from(request.data.len()).map_err(|_| Errno::INVAL)?;
        if request.origin == IoOrigin::PageCache {
            file.write_pages(request.offset, request.data).await?;
            self.hold_while_mapped(&file).await;
            return Ok(len);
        }
        let offset = (request.flags & libc::O_APPEND == 0).then_some(request.offset);
        file.write(who, request.owner, offset, request.data).await?;
        if offset.is_none() {
            file.mark_as_log();
        }
        if request.flags & libc::O_DSYNC != 0 {
            file.needs_durability();
        }
        Ok(len)
    }

    /// Copies a part of a published file into an open one without moving its bytes:
    /// `copy_file_range(2)`, which `cp` uses. If that is not possible, the kernel reads and writes
    /// them.
    pub async fn copy_range(&self, who: Caller, copy: CopyRequest) -> FsResult<u64> {
        let source = match self.handles.get(copy.source) {
            Some(Handle::Read(reader)) => reader,
            Some(Handle::Shared(..) | Handle::Empty(_) | Handle::Directory(_)) => {
                return Err(Errno::OPNOTSUPP);
            }
            None => return Err(Errno::BADF),
        };
        let file = self.written(copy.target).await?;
        let offsets = (copy.source_offset, copy.target_offset);
        let copied = file.copy_from(who, &source, offsets, copy.len).await?;
        copied.ok_or(Errno::OPNOTSUPP)
    }

    /// Extends an open file. Space is never reserved, and punching holes is refused.
    pub async fn allocate(
        &self,
        who: Caller,
        handle: u64,
        range: std::ops::Range<u64>,
        mode: i32,
    ) -> FsResult<()> {
        let file = self.written(handle).await?;
        match mode {
            0 => file.extend(who, range.end).await,
            // Space is never reserved, so this only checks the range.
            libc::FALLOC_FL_KEEP_SIZE => Ok(()),
            _ => Err(Errno::OPNOTSUPP),
        }
    }

    /// Waits for what is on its way to the disks. Where files can be edited, it also becomes
    /// visible: a program that edits expects to keep everything before an `fsync`. Elsewhere that
    /// is what closing is for.
    pub async fn sync(&self, handle: u64) -> FsResult<()> {
        match self.handles.get(handle) {
            Some(Handle::Shared(file, _)) => {
                self.sync_closed(&file).await?;
                if self.may_edit(file.place().dir).await? {
                    self.publish(&file).await
                } else {
                    file.sync().await
                }
            }
            Some(Handle::Read(_) | Handle::Empty(_) | Handle::Directory(_)) => Ok(()),
            None => Err(Errno::BADF),
        }
    }

    /// What a `close` has acknowledged is stored before another descriptor changes it.
    async fn written(&self, handle: u64) -> FsResult<Arc<SharedFile>> {
        match self.handles.get(handle) {
            Some(Handle::Shared(file, Access::Write)) => {
                self.stored(file.node).await;
                Ok(file)
            }
            Some(
                Handle::Shared(_, Access::Read)
                | Handle::Read(_)
                | Handle::Empty(_)
                | Handle::Directory(_),
            )
            | None => Err(Errno::BADF),
        }
    }
}
