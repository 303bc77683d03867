//! Open files and directories by the number that the kernel carries for us.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::directory::OpenDirectory;
use crate::errno::{Errno, FsResult};
use crate::node::FileNode;
use crate::reading::HandleReader;

/// What is open.
#[derive(Clone)]
pub(crate) enum Handle {
    File(Arc<FileHandle>),
    Directory(Arc<OpenDirectory>),
}

/// One open of a file. All duplicates of its descriptor share it.
pub(crate) struct FileHandle {
    pub(crate) node: Arc<FileNode>,
    /// Whether it may write. Such a handle bypasses the kernel's page cache.
    pub(crate) writes: bool,
    /// The user who opened it, for the audit log.
    pub(crate) opener: Option<u32>,
    pub(crate) reader: HandleReader,
}

/// All handles.
#[derive(Default)]
pub(crate) struct HandleTable {
    next: AtomicU64,
    open: Mutex<HashMap<u64, Handle>>,
}

impl HandleTable {
    /// Adds a handle and numbers it.
    pub(crate) fn add(&self, handle: Handle) -> u64 {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        self.open.lock().insert(number, handle);
        number
    }

    pub(crate) fn file(&self, number: u64) -> FsResult<Arc<FileHandle>> {
        match self.open.lock().get(&number) {
            Some(Handle::File(file)) => Ok(file.clone()),
            Some(Handle::Directory(_)) | None => Err(Errno::BADF),
        }
    }

    pub(crate) fn directory(&self, number: u64) -> FsResult<Arc<OpenDirectory>> {
        match self.open.lock().get(&number) {
            Some(Handle::Directory(directory)) => Ok(directory.clone()),
            Some(Handle::File(_)) | None => Err(Errno::BADF),
        }
    }

    /// Ends a handle.
    pub(crate) fn remove(&self, number: u64) -> Option<Handle> {
        self.open.lock().remove(&number)
    }
}
