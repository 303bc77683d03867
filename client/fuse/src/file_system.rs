//! The file system behind the mount: what every operation shares.

use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use eggs_proto::InodeId;
use fuser::{INodeNo, Notifier};
use parking_lot::Mutex;

use crate::attr::{short_number, to_node};
use crate::cluster::Cluster;
use crate::drafts::RecallListeners;
use crate::groups::InheritedGroups;
use crate::handles::HandleTable;
use crate::kernel_queue::KernelQueue;
use crate::loans::MountLoans;
use crate::locks::MountLocks;
use crate::lookup_cache::LookupCache;
use crate::names::NameTable;
use crate::open_files::OpenFiles;
use crate::publish_barrier::PublishBarrier;
use crate::walk_ahead::WalkAhead;

/// How the mount behaves.
#[derive(Clone, Debug)]
pub struct MountSettings {
    /// Whether programs see inode numbers of 32 bits, which are not unique.
    pub inode32: bool,
    /// Where changes of large files are kept until they are stored.
    pub spool_dir: Arc<Path>,
}

/// The file system.
pub struct FileSystem {
    pub(crate) cluster: Cluster,
    pub(crate) settings: MountSettings,
    pub(crate) names: Mutex<NameTable>,
    pub(crate) files: OpenFiles,
    pub(crate) groups: InheritedGroups,
    pub(crate) handles: HandleTable,
    pub(crate) locks: MountLocks,
    pub(crate) loans: MountLoans,
    pub(crate) gates: PublishBarrier,
    pub(crate) recalls: RecallListeners,
    pub(crate) recent: LookupCache,
    pub(crate) walks: WalkAhead,
    kernel: OnceLock<(Notifier, KernelQueue)>,
}

/// The process that makes a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Caller {
    /// The thread; 0 if the mount cannot see it.
    pub(crate) pid: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
}

impl FileSystem {
    /// A file system without open files.
    pub fn new(cluster: Cluster, settings: MountSettings) -> Arc<Self> {
        Arc::new(Self {
            files: OpenFiles::new(cluster.root),
            locks: MountLocks::new(cluster.client.id()),
            cluster,
            settings,
            names: Mutex::default(),
            groups: InheritedGroups::default(),
            handles: HandleTable::default(),
            loans: MountLoans::default(),
            gates: PublishBarrier::default(),
            recalls: RecallListeners::default(),
            recent: LookupCache::default(),
            walks: WalkAhead::default(),
            kernel: OnceLock::new(),
        })
    }

    /// The inode number that programs see.
    pub(crate) fn shown_number(&self, inode: InodeId) -> INodeNo {
        if self.settings.inode32 {
            short_number(to_node(inode))
        } else {
            to_node(inode)
        }
    }

    /// Connects the file system to the kernel, once it is mounted.
    pub(crate) fn set_kernel(&self, notifier: Notifier, queue: KernelQueue) {
        // Set once per mount; a second one would be of the same mount.
        let _ = self.kernel.set((notifier, queue));
    }

    /// Returns when the mount has read all requests that the kernel has queued so far.
    pub(crate) async fn read_kernel_queue(&self) {
        if let Some((_, queue)) = self.kernel.get() {
            queue.read_to_end().await;
        }
    }

    /// Makes the kernel drop the pages of a range, or all with an empty one. That waits for the
    /// reads of these pages.
    pub(crate) async fn drop_pages(&self, node: INodeNo, range: Range<u64>) {
        if let Some((notifier, _)) = self.kernel.get() {
            // A file has at most 2^60 bytes. The kernel may have forgotten the node.
            let (offset, len) = (range.start as i64, (range.end - range.start) as i64);
            let notifier = notifier.clone();
            let _ =
                tokio::task::spawn_blocking(move || notifier.inval_inode(node, offset, len)).await;
        }
    }

    /// Makes the kernel ask for the attributes of a node again. That never waits.
    pub(crate) fn drop_attributes(&self, node: INodeNo) {
        if let Some((notifier, _)) = self.kernel.get() {
            let _ = notifier.inval_inode(node, -1, 0);
        }
    }
}
