//! Makes the kernel drop pages when [`KernelPages`] says so.

use std::ops::Range;
use std::sync::Arc;

use eggs_client::FileReader;
use eggs_open_file::{KernelPages, PageWrite};
use futures::future::OptionFuture;
use parking_lot::{Mutex, MutexGuard};

use super::OpenFiles;
use super::node::FileNode;
use crate::bugs::{MountBug, planted};

/// The kernel's pages of one node.
#[derive(Default)]
pub(crate) struct NodePages {
    state: Mutex<KernelPages<Arc<FileReader>>>,
    /// Held while the kernel drops pages. Requests for the size wait for it.
    dropping: tokio::sync::Mutex<()>,
}

/// A `write` that bypasses the pages. It ends when this is dropped.
pub(crate) struct DirectWrite<'a> {
    pages: &'a NodePages,
    write: PageWrite,
    _readers_wait: Option<tokio::sync::MutexGuard<'a, ()>>,
}

impl NodePages {
    /// The state machine, for an event or a question. Never held across an await.
    pub(crate) fn lock(&self) -> MutexGuard<'_, KernelPages<Arc<FileReader>>> {
        self.state.lock()
    }

    /// Comes before the write locks the file.
    pub(crate) async fn begin_write(&self) -> DirectWrite<'_> {
        let write = self.lock().begin_write();
        let dropping = write.holds_readers.then(|| self.dropping.lock());
        DirectWrite {
            pages: self,
            write,
            _readers_wait: OptionFuture::from(dropping).await,
        }
    }

    /// Returns true if the mount must report no hole, because a mapping may have filled it.
    pub(crate) fn hide_holes(&self) -> bool {
        self.lock().may_be_dirty() && !planted(MountBug::MappedBytesHidden)
    }
}

impl Drop for DirectWrite<'_> {
    fn drop(&mut self) {
        self.pages.lock().end_write(self.write);
    }
}

impl OpenFiles {
    /// Makes the kernel drop the pages of a node if they are of other content. That waits for reads
    /// under way, so the caller must not lock the file, nor be answering a read or write of it.
    pub(crate) async fn drop_outdated_pages(&self, node: &FileNode) {
        let _dropping = node.pages.dropping.lock().await;
        if !node.pages.lock().begin_drop() {
            return;
        }
        // A request that only reads is dropped if its process is killed.
        let _ends = PageDrop(&node.pages);
        if !planted(MountBug::PagesKept) {
            self.mount.kernel.drop_pages(node.id, 0..0).await;
        }
    }

    /// The same in a task, for a caller that must not wait.
    pub(crate) fn drop_outdated_pages_soon(self: &Arc<Self>, node: &Arc<FileNode>) {
        if node.pages.lock().are_outdated() {
            let (files, node) = (self.clone(), node.clone());
            tokio::spawn(async move { files.drop_outdated_pages(&node).await });
        }
    }

    /// The kernel drops the pages of a write before it, but not always after it.
    pub(crate) async fn drop_written_pages(
        &self,
        node: &FileNode,
        range: Range<u64>,
        may_continue: bool,
    ) {
        if node.pages.lock().on_written(may_continue) {
            self.mount.kernel.drop_pages(node.id, range).await;
        }
    }

    /// Makes the kernel write back what mappings have changed. The caller must not lock the file.
    pub(crate) async fn fetch_dirty_pages(&self, node: &FileNode) {
        if node.pages.lock().may_be_dirty() {
            self.mount.kernel.drop_pages(node.id, 0..0).await;
        }
    }
}

struct PageDrop<'a>(&'a NodePages);

impl Drop for PageDrop<'_> {
    fn drop(&mut self) {
        self.0.lock().finish_drop();
    }
}
