//! Open files by the number that the kernel carries for us.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use fuser::INodeNo;
use parking_lot::Mutex;

use crate::files::OpenFiles;
use crate::files::node::FileNode;
use crate::files::reading::HandleReader;
use crate::kernel::attr::to_inode;
use crate::kernel::errno::{Errno, FsResult};
use crate::ledger::{HandleRecord, HandleStanding, Ledger, LedgerKey, LedgerRecord};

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
        match self.writes {
            true => self.node.view.lock().writers -= 1,
            false => self.node.pages.lock().remove_reader(),
        }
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
        match open.writes {
            true => open.node.view.lock().writers += 1,
            false => open.node.pages.lock().add_reader(),
        }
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

impl OpenFiles {
    /// Refuses a node whose content or name was lost in a crash. With `ESTALE` the kernel looks the
    /// path up again, and gets a good node.
    pub(crate) fn refuse_lost(&self, id: INodeNo) -> FsResult<()> {
        let is_lost = match self.nodes.get(id) {
            Some(node) => node.view.lock().lost.is_some(),
            None => !to_inode(id)?.is_directory() && self.mount.names.lock().was_forgotten(id),
        };
        if is_lost { Err(Errno::STALE) } else { Ok(()) }
    }

    /// An open file that is about to be read or changed. A dormant writer becomes a writer again.
    pub(crate) async fn use_handle(self: &Arc<Self>, number: u64) -> FsResult<Arc<FileHandle>> {
        let open = self.handles.file(number)?;
        let HandleStanding::Dormant(access) = open.standing else {
            return Ok(open);
        };
        let mut file = open.node.lock().await?;
        if !file.core.has_handle(number) {
            file.core.on_open(number, access);
            let mut woken = FileHandle::new(open.node.clone(), open.opener);
            woken.writes = true;
            self.handles.put_file(number, woken, open.standing);
        }
        drop(self.run_due_steps(&open.node, file).await?);
        self.handles.file(number)
    }

    /// The node of an open file that is about to be changed.
    pub(crate) async fn node_to_change(self: &Arc<Self>, number: u64) -> FsResult<Arc<FileNode>> {
        let open = self.use_handle(number).await?;
        open.writes.then(|| open.node.clone()).ok_or(Errno::IO)
    }
}
