//! Open files and directories by the number that the kernel carries for us.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use eggs_open_file::WriteAccess;
use parking_lot::Mutex;

use crate::directory::OpenDirectory;
use crate::errno::{Errno, FsResult};
use crate::node::FileNode;
use crate::reading::HandleReader;
use crate::takeover::{HandleRecord, HandleStanding, Ledger, LedgerKey, LedgerRecord};

/// Each daemon of a mount has 2 to the power of this many numbers.
const NUMBER_BITS: u32 = 44;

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
    pub(crate) standing: HandleStanding,
}

impl FileHandle {
    /// A handle that reads.
    pub(crate) fn new(node: Arc<FileNode>, opener: Option<u32>) -> Self {
        Self {
            node,
            writes: false,
            opener,
            reader: HandleReader::default(),
            standing: HandleStanding::Usable,
        }
    }

    pub(crate) const fn for_writing(mut self) -> Self {
        self.writes = true;
        self
    }

    pub(crate) const fn with_standing(mut self, standing: HandleStanding) -> Self {
        self.standing = standing;
        self
    }

    /// Fails if the handle has lost content or a lock with an earlier daemon.
    pub(crate) fn check_intact(&self) -> FsResult<()> {
        match self.standing {
            HandleStanding::Usable | HandleStanding::Dormant(_) => Ok(()),
            HandleStanding::Lost => Err(Errno::IO),
        }
    }

    fn record(&self, standing: HandleStanding) -> HandleRecord {
        HandleRecord {
            node: self.node.id.0,
            opener: self.opener,
            standing,
        }
    }
}

/// All handles. The ledger has those of files.
pub(crate) struct HandleTable {
    next: AtomicU64,
    open: Mutex<HashMap<u64, Handle>>,
    ledger: Ledger,
}

impl HandleTable {
    /// No handles. Their numbers differ from those of all earlier daemons of the mount.
    pub(crate) fn new(generation: u32, ledger: Ledger) -> Self {
        Self {
            next: AtomicU64::new(u64::from(generation) << NUMBER_BITS),
            open: Mutex::default(),
            ledger,
        }
    }

    /// Adds the handle of a file and numbers it.
    pub(crate) fn add_file(&self, open: FileHandle) -> u64 {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let record = open.record(HandleStanding::Usable);
        self.restore_file(number, open, record);
        number
    }

    /// Adds the handle of a file under a given number.
    pub(crate) fn restore_file(&self, number: u64, open: FileHandle, record: HandleRecord) {
        self.ledger.put(|| LedgerRecord::Handle(number, record));
        let mut view = open.node.view.lock();
        view.writers += u32::from(open.writes);
        view.readers += u32::from(!open.writes);
        drop(view);
        (self.open.lock()).insert(number, Handle::File(Arc::new(open)));
    }

    /// Puts a writer in the place of a dormant one.
    pub(crate) fn replace_file(&self, number: u64, woken: FileHandle) {
        let mut view = woken.node.view.lock();
        (view.writers, view.readers) = (view.writers + 1, view.readers - 1);
        drop(view);
        (self.open.lock()).insert(number, Handle::File(Arc::new(woken)));
    }

    /// Records the rights with which a handle can write after a crash.
    pub(crate) fn record_access(&self, number: u64, access: WriteAccess) {
        if let Ok(open) = self.any_file(number) {
            let record = open.record(HandleStanding::Dormant(access));
            self.ledger.put(|| LedgerRecord::Handle(number, record));
        }
    }

    /// The handle of a file, unless it is lost.
    pub(crate) fn file(&self, number: u64) -> FsResult<Arc<FileHandle>> {
        let open = self.any_file(number)?;
        open.check_intact().map(|()| open)
    }

    /// The handle of a file, also if it is lost.
    pub(crate) fn any_file(&self, number: u64) -> FsResult<Arc<FileHandle>> {
        match self.open.lock().get(&number) {
            Some(Handle::File(file)) => Ok(file.clone()),
            Some(Handle::Directory(_)) | None => Err(Errno::BADF),
        }
    }

    /// A number for a directory. It gets its state when it is first read.
    pub(crate) fn number_directory(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// The state of a directory. A listing continues by its offset alone, so no daemon has to hand
    /// this over.
    pub(crate) fn directory(
        &self,
        number: u64,
        open: impl FnOnce() -> OpenDirectory,
    ) -> FsResult<Arc<OpenDirectory>> {
        let first = || Handle::Directory(Arc::new(open()));
        match self.open.lock().entry(number).or_insert_with(first) {
            Handle::Directory(directory) => Ok(directory.clone()),
            Handle::File(_) => Err(Errno::BADF),
        }
    }

    /// Ends a handle.
    pub(crate) fn remove(&self, number: u64) -> Option<Handle> {
        self.ledger.remove(LedgerKey::Handle(number));
        self.open.lock().remove(&number)
    }
}
