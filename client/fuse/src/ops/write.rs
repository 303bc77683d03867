//! Writing open files.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use eggs_client::{SeekTarget, boot_time};
use eggs_open_file::{TableOwner, WritePosition};
use eggs_proto::{FILE_BYTES_MAX, NewTime, PAGE_BYTES};

use super::read::read_within;
use crate::file_system::FileSystem;
use crate::files::node::{FileNode, FileState, LockedFile};
use crate::kernel::attr::{mtime_change, now};
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};
use crate::metrics;

/// Largest write request, in bytes; the kernel's limit by default.
pub const WRITE_BYTES_MAX: u32 = 1 << 20;
/// The limit of reads and writes that the mount asks for. Only some kernels grant it.
pub(crate) const REQUEST_BYTES_MAX: u32 = 2 << 20;

/// Returns true if a request fills one of the two limits, so that its `write` may have more parts.
fn may_be_split(len: u64) -> bool {
    let fills = |limit: u64| (limit - PAGE_BYTES as u64 + 1..=limit).contains(&len);
    fills(WRITE_BYTES_MAX.into()) || fills(REQUEST_BYTES_MAX.into())
}

/// One write of a process, or of pages that processes have mapped.
pub struct WriteRequest {
    pub handle: u64,
    /// The process; `None` for mapped pages.
    pub owner: Option<TableOwner>,
    /// Where in the file; ignored with `O_APPEND`.
    pub offset: u64,
    /// Flags of the open file.
    pub flags: i32,
    /// The bytes, at most 1 MiB.
    pub data: Bytes,
}

/// A part of a file that goes into another one.
pub(crate) struct CopyRequest {
    /// Handle of the file that has the bytes.
    pub(crate) source: u64,
    pub(crate) source_offset: u64,
    /// Handle of the file that gets them.
    pub(crate) target: u64,
    pub(crate) target_offset: u64,
    /// How many, at most.
    pub(crate) len: u64,
}

/// The size that a program asks for, in bytes.
#[derive(Clone, Copy)]
pub(super) enum NewSize {
    /// Zero, by `O_TRUNC`.
    Replaced,
    /// By `ftruncate`.
    Exactly { handle: u64, size: u64 },
    /// By `fallocate`.
    AtLeast { handle: u64, size: u64 },
}

impl FileSystem {
    /// Writes to an open file; at its end if that is how it was opened.
    pub async fn write(self: &Arc<Self>, who: Caller, write: WriteRequest) -> FsResult<u32> {
        let node = &self.files.node_to_change(write.handle).await?;
        let len = u32::try_from(write.data.len()).map_err(|_| Errno::INVAL)?;
        match write.owner {
            _ if len == 0 => {}
            Some(owner) => self.write_for_process(who, node, owner, write).await?,
            None => self.write_back(node, write).await?,
        }
        metrics::add_to(|all| &all.written_bytes, len as usize);
        Ok(len)
    }

    async fn write_for_process(
        self: &Arc<Self>,
        who: Caller,
        node: &Arc<FileNode>,
        owner: TableOwner,
        write: WriteRequest,
    ) -> FsResult<()> {
        let _readers_wait = node.pages.begin_write().await;
        let position = match write.flags & libc::O_APPEND {
            0 => WritePosition::At(write.offset),
            _ => WritePosition::End,
        };
        let mut file = node.lock().await?;
        file.core.prepare_write(position);
        file.core.prepare_growth(write.handle, position);
        file = self.files.run_due_steps(node, file).await?;
        let (offset, len) = (file.core.offset_of(position), write.data.len() as u64);
        let range = offset..offset.saturating_add(len);
        self.check_write(node, &mut file, write.handle, position, &range)
            .await?;
        self.keep_bytes(Some(who), node, &mut file, (owner, position), write.data)
            .await?;
        let is_full = may_be_split(len);
        file.core.note_split(is_full.then(boot_time));
        if write.flags & libc::O_DSYNC != 0 {
            file.core.make_visible();
        }
        self.files.finish_write(node, file, len).await?;
        self.files.drop_written_pages(node, range, is_full).await;
        Ok(())
    }

    /// Takes the pages of a mapping. No call waits for them, so neither a policy nor a quota may
    /// refuse them here.
    async fn write_back(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut write: WriteRequest,
    ) -> FsResult<()> {
        let mut file = self
            .drop_unchanged(node, node.lock().await?, &mut write)
            .await?;
        if write.data.is_empty() {
            return Ok(());
        }
        let position = WritePosition::At(write.offset);
        file.core.prepare_write(position);
        file = match self.files.run_due_steps(node, file).await {
            Ok(file) => file,
            // The next `close` reports the failure. Only appends cannot wait beside these pages.
            Err(errno) => {
                let file = node.lock().await?;
                if file.core.has_unsaved_appends() {
                    return Err(errno);
                }
                file
            }
        };
        file.core.prepare_writeback(write.offset);
        self.keep_bytes(
            None,
            node,
            &mut file,
            (TableOwner::UNKNOWN, position),
            write.data,
        )
        .await?;
        file.core.accept_write();
        self.files.run_due_steps(node, file).await.map(drop)
    }

    /// Checks size limit, policies and quota now, because few programs check `close`.
    async fn check_write(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        file: &mut FileState,
        handle: u64,
        position: WritePosition,
        range: &Range<u64>,
    ) -> FsResult<()> {
        if range.end > FILE_BYTES_MAX {
            return Err(Errno::FBIG);
        }
        let fixed = file.core.fixed_bytes(Some(handle));
        if position == WritePosition::At(range.start) && range.start < fixed {
            let stored = match find_stored(file, range.start).await {
                Err(Errno::STALE) => {
                    self.files.follow_edit(node, file, range.start).await?;
                    find_stored(file, range.start).await?
                }
                found => found?,
            };
            if fixed == u64::MAX || stored.is_some_and(|stored| stored < range.end.min(fixed)) {
                return Err(self.refuse_edit(file.place.dir));
            }
        }
        file.check_retention()?;
        self.claim_room(file, range.clone()).await
    }

    /// Refuses to change a range of a file if a quota has no room for the result.
    async fn claim_room(&self, file: &mut FileState, range: Range<u64>) -> FsResult<()> {
        let mut wanted = file.quota_charge(range.end.max(file.core.size()));
        if range.start >= file.counted_bytes && !file.core.is_replacement() {
            wanted.old_bytes = 0; // growth leaves no old version
        }
        self.files
            .raise_claim(file.place.dir, &mut file.claim, wanted)
            .await
    }

    /// Makes the bytes of a process a part of the file.
    async fn keep_bytes(
        &self,
        who: Option<Caller>,
        node: &FileNode,
        file: &mut FileState,
        (owner, position): (TableOwner, WritePosition),
        data: Bytes,
    ) -> FsResult<()> {
        let set_ids = self.files.drop_privileges(who, node, file).await?;
        let (dir, inode) = (file.place.dir, file.inode());
        let stream = || self.mount.client.create_content(dir, inode);
        // A failed stream loses its bytes, and an NFS client would repeat its COMMIT for ever.
        let may_stream = !file.core.is_append(position) && !self.mount.settings.gateway;
        let stream = may_stream.then_some(stream);
        let (offset, len) = (file.core.offset_of(position), data.len() as u64);
        let (core, spool) = (&file.core, &self.mount.settings.spool_dir);
        file.content
            .write(core, offset, data, stream, spool)
            .await?;
        file.core.on_write(owner, position, len);
        file.attributes.lock().on_write(now(), len, set_ids);
        Ok(())
    }

    /// Gives an open file a size. Its time changes also if its size does not.
    pub(super) async fn resize(
        self: &Arc<Self>,
        who: Caller,
        node: &Arc<FileNode>,
        mut file: LockedFile,
        new: NewSize,
    ) -> FsResult<LockedFile> {
        let (handle, mut size) = match new {
            NewSize::Replaced => (None, 0),
            NewSize::Exactly { handle, size } | NewSize::AtLeast { handle, size } => {
                (Some(handle), size)
            }
        };
        if size > FILE_BYTES_MAX {
            return Err(Errno::FBIG);
        }
        file.check_retention()?;
        let (known, fixed) = (file.core.size(), file.core.fixed_bytes(handle));
        file.core.prepare_resize(size);
        file = self.files.run_due_steps(node, file).await?;
        // Another host may have changed the size.
        let current = file.core.size();
        if matches!(new, NewSize::AtLeast { .. }) {
            size = size.max(current);
        }
        let cuts_foreign_bytes = fixed > 0 && current != known && size < current;
        if size != 0 && size != current && (size < fixed || cuts_foreign_bytes) {
            return Err(self.refuse_edit(file.place.dir));
        }
        let may_be_outdated = file.core.differs_from_cluster() && !file.keeps_attributes();
        if size == 0 && file.core.base_size() == 0 && may_be_outdated && file.draft.is_none() {
            let current = self.stat_inode(file.inode()).await?;
            file.core.set_replaced(current.content());
        }
        if size > current {
            self.claim_room(&mut file, current..size).await?;
        }
        let set_ids = self.files.drop_privileges(Some(who), node, &file).await?;
        let state = &mut *file;
        if size < state.core.size() || size == 0 {
            let spool = &self.mount.settings.spool_dir;
            state.content.truncate(&state.core, size, spool).await?;
        }
        match handle {
            Some(handle) => state.core.on_resize(handle, size),
            None => state.core.on_replace(),
        }
        if size == 0 {
            state.began_by = who.pid;
        }
        state.attributes.lock().on_write(now(), 0, set_ids);
        let touch = mtime_change(NewTime::Now);
        match self.files.change_attributes(state, touch).await {
            // An identity may truncate a file that it does not own.
            Ok(()) | Err(Errno::ACCES | Errno::PERM) => self.files.run_due_steps(node, file).await,
            Err(errno) => Err(errno),
        }
    }

    /// Copies a part of a stored file into an open one without moving its bytes:
    /// `copy_file_range(2)`, which `cp` uses. If that is not possible, the kernel reads and writes
    /// them.
    pub(crate) async fn copy_range(
        self: &Arc<Self>,
        who: Caller,
        copy: CopyRequest,
    ) -> FsResult<u64> {
        let source = self.files.handles.file(copy.source)?;
        let stored = source.node.view.lock().stored.clone();
        let source = source.reader.for_content(&*stored.ok_or(Errno::OPNOTSUPP)?);
        let node = &self.files.node_to_change(copy.target).await?;
        let (offset, mut file) = (copy.target_offset, node.lock().await?);
        file.core.prepare_write(WritePosition::At(offset));
        file = self.files.run_due_steps(node, file).await?;
        let len = copy
            .len
            .min(source.size().saturating_sub(copy.source_offset));
        file.check_retention()?;
        self.claim_room(&mut file, offset..offset.saturating_add(len))
            .await?;
        let set_ids = self.files.drop_privileges(Some(who), node, &file).await?;
        // The next edit of a changed source may leave nothing of it but the blocks of known
        // extents.
        if offset == 0 && source.content().version != source.inode() {
            source.fetch_layout().await.map_err(|_| Errno::OPNOTSUPP)?;
        }
        let state = &mut *file;
        let is_near = source.inode().shard() == state.inode().shard();
        let is_next = (copy.source_offset, offset) == (state.core.size(), state.core.size());
        if !is_near || !is_next || (len > 0 && !state.content.copy_from(&state.core, &source)) {
            return Err(Errno::OPNOTSUPP);
        }
        if len > 0 {
            state
                .core
                .on_write(TableOwner::UNKNOWN, WritePosition::At(offset), len);
            state.attributes.lock().on_write(now(), len, set_ids);
            self.files.finish_write(node, file, len).await?;
        }
        Ok(len)
    }

    /// Extends an open file. Space is never reserved, and punching holes is refused.
    pub(crate) async fn allocate(
        self: &Arc<Self>,
        who: Caller,
        handle: u64,
        end: u64,
        mode: i32,
    ) -> FsResult<()> {
        let node = &self.files.node_to_change(handle).await?;
        let file = node.lock().await?;
        match mode {
            0 if end > file.core.size() => {
                let new = NewSize::AtLeast { handle, size: end };
                self.resize(who, node, file, new).await.map(drop)
            }
            0 | libc::FALLOC_FL_KEEP_SIZE => self
                .files
                .drop_privileges(Some(who), node, &file)
                .await
                .map(drop),
            _ => Err(Errno::OPNOTSUPP),
        }
    }

    /// The kernel writes whole pages back. The bytes at both ends that no program has changed must
    /// not overwrite what another host has written there.
    async fn drop_unchanged(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut file: LockedFile,
        write: &mut WriteRequest,
    ) -> FsResult<LockedFile> {
        let range = write.offset..write.offset + write.data.len() as u64;
        let (earlier, mut old) = (node.pages.lock().on_writeback().cloned(), None);
        if let Some(earlier) = earlier {
            let base = file.content.base.replace(earlier);
            old = read_within(&mut file, range.clone()).await.ok();
            file.content.base = base;
        }
        let old = match old {
            Some(old) => old,
            None => {
                let read = self.read_following(node, file, range).await?;
                file = read.0;
                read.1
            }
        };
        let differs = |(old, new): (&u8, &u8)| old != new;
        let first = old.iter().zip(&write.data[..]).position(differs);
        let last = old.iter().zip(&write.data[..]).rposition(differs);
        let changed = first
            .zip(last)
            .map_or(0..0, |(first, last)| first..last + 1);
        write.offset += changed.start as u64;
        write.data = write.data.slice(changed);
        Ok(file)
    }
}

/// The first byte from `offset` on that the cluster stores.
async fn find_stored(file: &mut FileState, offset: u64) -> FsResult<Option<u64>> {
    match &file.content.base {
        Some(base) => Ok(base.seek(offset, SeekTarget::Data).await?),
        None => Ok(None),
    }
}
