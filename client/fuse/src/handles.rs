//! Open files and directories by the number that the kernel carries for us.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use eggs_proto::InodeId;
use parking_lot::Mutex;

use crate::backend::{ContentReader, StorageBackend};
use crate::directory::OpenDirectory;
use crate::errno::FsResult;
use crate::publication::Access;
use crate::shared_file::SharedFile;

/// Most readers of a file that one open looks at.
const READERS_MAX: usize = 32;

/// What is open.
#[derive(Clone)]
pub enum Handle {
    /// A published file.
    Read(Arc<dyn ContentReader>),
    /// A published file that was empty when it was opened to be read.
    Empty(Arc<EmptyFile>),
    /// A file being written.
    Shared(Arc<SharedFile>, Access),
    /// A directory.
    Directory(Arc<OpenDirectory>),
}

/// A file that was empty when it was opened. It may get content once.
pub struct EmptyFile {
    /// The file.
    pub inode: InodeId,
    content: OnceLock<Arc<dyn ContentReader>>,
}

impl EmptyFile {
    /// A file without content.
    pub const fn new(inode: InodeId) -> Self {
        Self {
            inode,
            content: OnceLock::new(),
        }
    }

    /// The content, if another client has published it meanwhile.
    pub async fn content(&self, backend: &dyn StorageBackend) -> FsResult<Arc<dyn ContentReader>> {
        if let Some(reader) = self.content.get() {
            return Ok(reader.clone());
        }
        let reader = backend.open(self.inode).await?;
        if reader.size() == 0 {
            return Ok(reader);
        }
        Ok(self.content.get_or_init(|| reader).clone())
    }
}

/// All handles.
#[derive(Default)]
pub struct HandleTable {
    next: AtomicU64,
    open: Mutex<HashMap<u64, Handle>>,
    /// The thread that opened each [`Handle::Read`], by inode and handle.
    readers: Mutex<BTreeMap<(InodeId, u64), u32>>,
}

impl HandleTable {
    /// Adds a handle and numbers it.
    pub fn add(&self, handle: Handle) -> u64 {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.open.lock().insert(number, handle);
        number
    }

    /// Adds a handle by which a thread reads a published file.
    pub fn add_reader(&self, reader: Arc<dyn ContentReader>, thread: u32) -> u64 {
        let inode = reader.inode();
        let number = self.add(Handle::Read(reader));
        self.readers.lock().insert((inode, number), thread);
        number
    }

    /// The threads that opened the newest handles of a published file.
    pub fn readers_of(&self, inode: InodeId) -> Vec<u32> {
        let readers = self.readers.lock();
        let newest = readers.range((inode, 0)..=(inode, u64::MAX)).rev();
        newest
            .take(READERS_MAX)
            .map(|(_, thread)| *thread)
            .collect()
    }

    /// The handle of a number.
    pub fn get(&self, number: u64) -> Option<Handle> {
        self.open.lock().get(&number).cloned()
    }

    /// Ends a handle.
    pub fn remove(&self, number: u64) -> Option<Handle> {
        let handle = self.open.lock().remove(&number);
        if let Some(Handle::Read(reader)) = &handle {
            self.readers.lock().remove(&(reader.inode(), number));
        }
        handle
    }
}
