//! The file system behind the mount: what every operation shares.

use std::collections::HashSet;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use eggs_proto::InodeId;
use fuser::Notifier;
use parking_lot::Mutex;

use crate::backend::StorageBackend;
use crate::backlog::PublishBacklog;
use crate::errno::FsResult;
use crate::file_locks::{FileLocks, FlockScope};
use crate::groups::InheritedGroups;
use crate::handles::HandleTable;
use crate::lookup_cache::LookupCache;
use crate::names::NameTable;
use crate::open_files::OpenFiles;
use crate::publish_barrier::PublishBarrier;
use crate::reopening::ReopenTable;
use crate::shared_file::{PublishedFile, SharedFile};
use eggs_proto::cdc::EntryName;

/// Files whose pages have to be dropped at the next open; with that many, no open trusts the page
/// cache.
const UNCLEAN_MAX: usize = 4096;

/// How the mount behaves.
#[derive(Clone, Debug)]
pub struct MountSettings {
    /// How long the kernel may use attributes and names without asking; zero for linearizable
    /// reads.
    pub cache: Duration,
    /// Whether published files can be edited, whatever the policies of their directories say.
    pub edit: bool,
    /// Which processes `flock(2)` excludes.
    pub flock: FlockScope,
    /// Whether `close` of a small file returns before the cluster has stored it.
    pub write_behind: bool,
    /// Whether programs see inode numbers of 32 bits, which are not unique.
    pub inode32: bool,
    /// Where changes of large files are kept until they are published.
    pub spool_dir: Arc<Path>,
}

/// The file system.
pub struct FileSystem {
    pub(crate) backend: Arc<dyn StorageBackend>,
    pub(crate) settings: MountSettings,
    pub(crate) names: Mutex<NameTable>,
    pub(crate) files: OpenFiles,
    pub(crate) reopening: ReopenTable,
    pub(crate) groups: InheritedGroups,
    pub(crate) handles: HandleTable,
    pub(crate) locks: FileLocks,
    pub(crate) gates: PublishBarrier,
    /// Closed files that are not stored yet.
    pub(crate) backlog: PublishBacklog,
    pub(crate) recent: LookupCache,
    /// Directories in which new files are being written.
    pub(crate) guarded: Mutex<HashSet<InodeId>>,
    /// Published files of which the kernel may hold pages from before.
    unclean: Mutex<HashSet<InodeId>>,
    notifier: OnceLock<Notifier>,
    device: OnceLock<Arc<str>>,
    /// Whether a process used the mount that has no number here.
    pub(crate) unseen_processes: AtomicBool,
    /// Number of names that other clients were made to wait for.
    pub(crate) holds: AtomicU64,
}

/// The process that makes a request.
#[derive(Clone, Copy, Debug)]
pub struct Caller {
    /// Thread.
    pub pid: u32,
    /// User.
    pub uid: u32,
    /// Group.
    pub gid: u32,
}

impl Caller {
    /// The kernel, for itself.
    pub(crate) const KERNEL: Self = Self {
        pid: 0,
        uid: 0,
        gid: 0,
    };
}

impl FileSystem {
    /// A file system without open files.
    pub fn new(backend: Arc<dyn StorageBackend>, settings: MountSettings) -> Arc<Self> {
        Arc::new(Self {
            files: OpenFiles::new(backend.root()),
            backend,
            settings,
            names: Mutex::default(),
            reopening: ReopenTable::default(),
            groups: InheritedGroups::default(),
            handles: HandleTable::default(),
            locks: FileLocks::default(),
            gates: PublishBarrier::default(),
            backlog: PublishBacklog::default(),
            recent: LookupCache::default(),
            guarded: Mutex::default(),
            unclean: Mutex::default(),
            notifier: OnceLock::new(),
            device: OnceLock::new(),
            unseen_processes: AtomicBool::new(false),
            holds: AtomicU64::new(0),
        })
    }

    /// Tells how to reach the kernel.
    pub fn set_notifier(&self, notifier: Notifier) {
        // Set once per mount; a second one would be of the same mount.
        let _ = self.notifier.set(notifier);
    }

    /// Tells which device `/proc/PID/mountinfo` shows for this mount, such as `0:52`.
    pub fn set_device(&self, device: &str) {
        let _ = self.device.set(device.into());
    }

    /// The device of this mount, once it is mounted.
    pub(crate) fn device(&self) -> Option<Arc<str>> {
        self.device.get().cloned()
    }

    /// Returns true if programs may change the published files of a directory.
    pub(crate) async fn may_edit(&self, dir: InodeId) -> FsResult<bool> {
        Ok(self.settings.edit || self.backend.allows_edits(dir).await?)
    }

    /// Number of files that are open for writing.
    pub fn files_being_written(&self) -> usize {
        self.files.len()
    }

    /// What the kernel knows is outdated.
    pub(crate) fn published(&self, published: &PublishedFile) {
        if published.may_be_cached {
            self.note_unclean(published.inode);
        }
        self.invalidate_name(&published.place);
    }

    /// Forgets a file that no process has open. The kernel may keep pages of it.
    pub(crate) fn forget_file(&self, file: &Arc<SharedFile>) {
        let is_known = self
            .files
            .get(file.node)
            .is_some_and(|known| Arc::ptr_eq(&known, file));
        if is_known && file.has_left_node() {
            self.names.lock().supersede(file.node);
        }
        self.files.remove(file);
        if file.may_be_mapped() {
            self.note_unclean(file.node);
        }
    }

    fn note_unclean(&self, inode: InodeId) {
        let mut unclean = self.unclean.lock();
        if unclean.len() < UNCLEAN_MAX {
            unclean.insert(inode);
        }
    }

    /// Makes the kernel look a name up again, if it may remember it.
    pub(crate) fn invalidate_name(&self, place: &EntryName) {
        if self.settings.cache.is_zero() {
            return;
        }
        let Some(notifier) = self.notifier.get().cloned() else {
            return;
        };
        let dir = crate::attr::node(place.dir);
        let name = place.name.clone();
        // The kernel takes the directory's lock for it, which a process may hold while it waits for
        // this mount.
        tokio::task::spawn_blocking(move || {
            let name = std::os::unix::ffi::OsStrExt::from_bytes(name.as_bytes());
            if let Err(error) = notifier.inval_entry(dir, name) {
                tracing::debug!(%error, "the kernel does not drop a name");
            }
        });
    }

    /// Whether pages of the file have to be dropped; true only once.
    pub(crate) fn take_unclean(&self, inode: InodeId) -> bool {
        let mut unclean = self.unclean.lock();
        let full = unclean.len() >= UNCLEAN_MAX;
        unclean.remove(&inode) || full
    }
}
