//! Reading open files.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use eggs_client::{CacheAction, CacheReply, CacheRequest, SeekTarget};

use crate::bugs::{MountBug, planted};
use crate::file_system::FileSystem;
use crate::files::node::{FileNode, FileState, LockedFile};
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};
use crate::metrics;

/// Where the bytes of a read go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadPath {
    /// Into the kernel's pages, for a reader or a mapping.
    PageCache,
    /// Straight to a program.
    Direct,
}

impl FileSystem {
    pub async fn read(
        self: &Arc<Self>,
        handle: u64,
        offset: u64,
        len: u32,
        path: ReadPath,
    ) -> FsResult<Bytes> {
        let open = self.files.use_handle(handle).await?;
        let node = &open.node;
        if path == ReadPath::PageCache && (open.writes || !planted(MountBug::DepartedReaderIgnored))
        {
            node.pages.lock().on_fill();
        }
        let stored = node.view.lock().stored.clone();
        // The kernel asks for the size before it reads at the end, unless it bypasses its cache.
        let range = offset..offset.saturating_add(len.into());
        let read = match stored.filter(|stored| !open.writes || range.end <= stored.size()) {
            Some(stored) => match self.walks.read_prefetched(&stored, range.clone()).await {
                Some(fetched) => Ok(fetched),
                None => open.reader.read(&stored, offset, len).await,
            },
            None => {
                let mut file = node.lock().await?;
                if file.core.has_unsaved_appends() && range.end > file.core.base_size() {
                    file.core.make_durable();
                    file = self.files.run_due_steps(node, file).await?;
                } else if !file.core.differs_from_cluster() {
                    let current = self.stat_inode(file.inode()).await?;
                    self.files.follow_cluster(node, &mut file, current).await?;
                }
                read_within(&mut file, range.clone()).await
            }
        };
        let bytes = match read {
            Err(Errno::STALE) => {
                let file = node.lock().await?;
                self.read_following(node, file, range).await?.1
            }
            read => read?,
        };
        metrics::add_to(|all| &all.read_bytes, bytes.len());
        Ok(bytes)
    }

    /// Reads from a locked file, which follows if another host has edited its base away.
    pub(super) async fn read_following(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut file: LockedFile,
        range: Range<u64>,
    ) -> FsResult<(LockedFile, Bytes)> {
        match read_within(&mut file, range.clone()).await {
            Err(Errno::STALE) => {}
            read => return Ok((file, read?)),
        }
        if file.core.has_unsaved_appends() {
            file.core.make_durable();
            file = self.files.run_due_steps(node, file).await?;
        }
        self.files.follow_edit(node, &mut file, range.start).await?;
        let bytes = read_within(&mut file, range).await?;
        Ok((file, bytes))
    }

    /// Answers `eggscli cache` for an open file, or for the whole cache. An error is a short
    /// sentence.
    pub(crate) async fn control_cache(
        &self,
        who: Caller,
        handle: Option<u64>,
        request: CacheRequest,
    ) -> Result<CacheReply, String> {
        let cache = self
            .mount
            .client
            .cache()
            .ok_or("its mount has no cache; mount it with --cache DIR")?;
        if matches!(request.action, CacheAction::Pin | CacheAction::Unpin)
            && ![0, rustix::process::geteuid().as_raw()].contains(&who.identified().uid)
        {
            return Err("only root and the user of its mount may change pins".into());
        }
        let stored = handle.map(|handle| {
            self.files
                .handles
                .file(handle)
                .ok()?
                .node
                .view
                .lock()
                .stored
                .clone()
        });
        let file = stored
            .map(|it| it.ok_or("a program is writing it; close it first"))
            .transpose()?;
        let served = cache.serve_request(file.as_deref(), request).await;
        served.map_err(|error| {
            error
                .to_string()
                .escape_default()
                .take(CacheRequest::ARGUMENT_BYTES - 8)
                .collect()
        })
    }

    /// Finds data or a hole in an open file.
    pub async fn seek(&self, handle: u64, offset: u64, sought: SeekTarget) -> FsResult<u64> {
        let open = self.files.handles.file(handle)?;
        let file = open.node.lock().await?;
        let found = match open.node.pages.hide_holes() {
            true => Err(Errno::STALE),
            false => file.content.seek(&file.core, offset, sought).await,
        };
        match (found, sought) {
            _ if offset >= file.core.size() => Err(Errno::NXIO),
            // A mapping or another host is editing the file. It is always right to report no hole.
            (Err(Errno::STALE), SeekTarget::Data) => Ok(offset),
            (Err(Errno::STALE), SeekTarget::Hole) => Ok(file.core.size()),
            (found, _) => found?.ok_or(Errno::NXIO),
        }
    }
}

pub(super) async fn read_within(file: &mut FileState, range: Range<u64>) -> FsResult<Bytes> {
    let range = range.start..range.end.min(file.core.size());
    file.content.read(&file.core, range).await
}
