//! Open files and directories by the number that the kernel carries for us.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use crate::files::node::FileNode;
use crate::files::reading::HandleReader;
use crate::kernel::errno::{Errno, FsResult};
use crate::tables::directory::ListingCursor;
use crate::takeover::{HandleRecord, HandleStanding, Ledger, LedgerKey, LedgerRecord};

/// Each daemon of a mount has 2 to the power of this many numbers.
const NUMBER_BITS: u32 = 44;

/// One open of a file. All duplicates of its descriptor share it.
pub(crate) struct FileHandle {
    pub(crate) node: Arc<FileNode>,
    /// Whether it may write. Such a handle bypasses the kernel's page cache.
    pub(crate) writes: bool,
    /// The user who opened it, for the audit log.
    pub(crate) opener: Option<u32>,
    pub(crate) program: eggs_proto::ProgramName,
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
            program: eggs_trace::current_program().0,
            reader: HandleReader::default(),
            standing: HandleStanding::Usable,
        }
    }

    /// Fails if the handle has lost content or a lock.
    pub(crate) fn check_intact(&self) -> FsResult<()> {
        match self.standing {
            HandleStanding::Usable | HandleStanding::Dormant(_) => Ok(()),
            HandleStanding::Lost => Err(Errno::IO),
        }
    }

    /// The handle no longer counts as a reader or writer of its node.
    pub(crate) fn leave_node(&self) {
        let mut view = self.node.view.lock();
        view.writers -= u32::from(self.writes);
        view.readers -= u32::from(!self.writes);
    }

    fn to_record(&self, number: u64, standing: HandleStanding) -> LedgerRecord {
        let record = HandleRecord {
            node: self.node.id.0,
            opener: self.opener,
            standing,
        };
        LedgerRecord::Handle(number, record)
    }
}

/// All handles. The ledger has those of files.
#[derive(Default)]
pub(crate) struct HandleTable {
    next: AtomicU64,
    files: Mutex<HashMap<u64, Arc<FileHandle>>>,
    /// A listing continues by its offset alone, so no daemon has to hand these over.
    pub(crate) directories: Mutex<HashMap<u64, Arc<tokio::sync::Mutex<ListingCursor>>>>,
    ledger: Ledger,
}

impl HandleTable {
    /// No handles. Their numbers differ from those of all earlier daemons of the mount.
    pub(crate) fn new(generation: u32, ledger: Ledger) -> Self {
        Self {
            next: AtomicU64::new(u64::from(generation) << NUMBER_BITS),
            ledger,
            ..Self::default()
        }
    }

    pub(crate) fn next_number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Adds or replaces the handle of a file.
    pub(crate) fn put_file(&self, number: u64, open: FileHandle, after_crash: HandleStanding) {
        let mut view = open.node.view.lock();
        view.writers += u32::from(open.writes);
        view.readers += u32::from(!open.writes);
        drop(view);
        let replaced = self.files.lock().insert(number, Arc::new(open));
        replaced.inspect(|old| old.leave_node());
        self.record_standing(number, after_crash);
    }

    /// Records what a handle can do after a crash.
    pub(crate) fn record_standing(&self, number: u64, standing: HandleStanding) {
        if let Ok(open) = self.any_file(number) {
            self.ledger.put(|| open.to_record(number, standing));
        }
    }

    /// Makes all further calls on the selected handles fail, also `close`. That tells their
    /// programs of a loss that no call was waiting for.
    pub(crate) fn lose_handles(&self, is_meant: impl Fn(u64, &FileHandle) -> bool) {
        let mut files = self.files.lock();
        for (number, open) in files.iter_mut().filter(|(it, open)| is_meant(**it, open)) {
            let mut lost = FileHandle::new(open.node.clone(), open.opener);
            (lost.writes, lost.standing) = (open.writes, HandleStanding::Lost);
            self.ledger.put(|| lost.to_record(*number, lost.standing));
            *open = Arc::new(lost);
        }
    }

    /// The handle of a file, unless it is lost.
    pub(crate) fn file(&self, number: u64) -> FsResult<Arc<FileHandle>> {
        let open = self.any_file(number)?;
        open.check_intact().map(|()| open)
    }

    /// The handle of a file, also if it is lost.
    pub(crate) fn any_file(&self, number: u64) -> FsResult<Arc<FileHandle>> {
        self.files.lock().get(&number).cloned().ok_or(Errno::BADF)
    }

    /// Ends the handle of a file. [`FileHandle::leave_node`] must follow.
    pub(crate) fn remove_file(&self, number: u64) -> Option<Arc<FileHandle>> {
        self.ledger.remove(LedgerKey::Handle(number));
        self.files.lock().remove(&number)
    }
}
