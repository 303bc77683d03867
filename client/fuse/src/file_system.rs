//! The file system behind the mount: what every operation shares.

use std::ops::Range;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use eggs_proto::InodeId;
use fuser::INodeNo;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::attr::{short_number, to_node};
use crate::cluster::Cluster;
use crate::drafts::RecallListeners;
use crate::groups::InheritedGroups;
use crate::handles::HandleTable;
use crate::kernel_link::HostKernel;
use crate::loans::MountLoans;
use crate::locks::MountLocks;
use crate::lookup_cache::LookupCache;
use crate::names::NameTable;
use crate::open_files::OpenFiles;
use crate::ops::{RefusalLog, StrandedFiles};
use crate::publish_barrier::PublishBarrier;
use crate::takeover::{Ledger, MountPause};
use crate::walk_ahead::WalkAhead;

/// How the mount behaves.
#[derive(Clone, Debug)]
pub struct MountSettings {
    /// Whether programs see inode numbers of 32 bits, which are not unique.
    pub inode32: bool,
    /// Whether an NFS server exports the mount.
    pub gateway: bool,
    /// Where changes of large files are kept until they are stored.
    pub spool_dir: Arc<Path>,
    /// The path of the mounted directory, for messages; empty for the root.
    pub subdirectory: String,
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
    /// Whether the task runs that lets open files follow other hosts.
    pub(crate) is_watching: AtomicBool,
    pub(crate) stranded: StrandedFiles,
    pub(crate) refusals: RefusalLog,
    pub(crate) ledger: Ledger,
    pub(crate) pause: MountPause,
    pub(crate) kernel: OnceLock<Arc<dyn HostKernel>>,
}

/// The process that makes a request.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Caller {
    /// The thread; 0 if the mount cannot see it.
    pub pid: u32,
    /// Its user.
    pub uid: u32,
    /// Its group.
    pub gid: u32,
}

impl FileSystem {
    /// A file system without open files. It continues the handles and locks of the ledger.
    pub fn new(cluster: Cluster, settings: MountSettings, ledger: Ledger) -> Arc<Self> {
        let (generation, lock_client) = match ledger.header() {
            Some(header) => (header.generation, header.lock_client),
            None => (0, cluster.client.id()),
        };
        Arc::new(Self {
            files: OpenFiles::new(cluster.root, ledger.clone()),
            locks: MountLocks::new(lock_client),
            cluster,
            settings,
            names: Mutex::default(),
            groups: InheritedGroups::default(),
            handles: HandleTable::new(generation, ledger.clone()),
            loans: MountLoans::new(ledger.clone()),
            gates: PublishBarrier::default(),
            recalls: RecallListeners::default(),
            recent: LookupCache::default(),
            walks: WalkAhead::default(),
            is_watching: AtomicBool::new(false),
            stranded: StrandedFiles::default(),
            refusals: RefusalLog::default(),
            ledger,
            pause: MountPause::default(),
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
    pub fn set_kernel(&self, kernel: Arc<dyn HostKernel>) {
        self.kernel.get_or_init(|| kernel);
    }

    /// Waits until earlier RELEASEs have published their files in `touched`, and a borrowed
    /// directory there has sent its queued changes.
    pub fn wait_for_closes(
        self: &Arc<Self>,
        touched: &[InodeId],
    ) -> impl Future<Output = ()> + use<> {
        let waits = self.gates.pending_for(touched);
        let dir = touched.iter().copied().find(|inode| inode.is_directory());
        let lent = dir.map(|dir| (self.clone(), dir));
        async move {
            waits.wait().await;
            if let Some((fs, dir)) = lent {
                fs.loans.drain_directory(dir).await;
            }
        }
    }

    /// Returns when the mount has read all requests that the kernel has queued so far.
    pub(crate) async fn read_kernel_queue(&self) {
        if let Some(kernel) = self.kernel.get() {
            kernel.clone().read_queue().await;
        }
    }

    /// Makes the kernel drop the pages of a range, or all with an empty one. That waits for the
    /// reads of these pages.
    pub(crate) async fn drop_pages(&self, node: INodeNo, range: Range<u64>) {
        if let Some(kernel) = self.kernel.get() {
            let _counted = self.pause.page_drops.begin();
            kernel.clone().drop_pages(node, range).await;
        }
    }

    /// Makes the kernel ask for the attributes of a node again. That never waits.
    pub(crate) fn drop_attributes(&self, node: INodeNo) {
        if let Some(kernel) = self.kernel.get() {
            kernel.drop_attributes(node);
        }
    }
}
