//! The file system behind the mount: what every operation shares.

use std::collections::HashSet;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use eggs_client::Client;
use eggs_proto::{InodeId, QuotaRule};
use fuser::INodeNo;
use parking_lot::Mutex;

use crate::bugs::{MountBug, planted};
use crate::delegations::MountDelegations;
use crate::files::drafts::RecallListeners;
use crate::files::open_files::OpenFiles;
use crate::files::publish_barrier::PublishBarrier;
use crate::files::quota_claims::QuotaClaims;
use crate::files::walk_ahead::WalkAhead;
use crate::kernel::attr::to_node;
use crate::kernel::link::HostKernel;
use crate::tables::handles::HandleTable;
use crate::tables::locks::MountLocks;
use crate::tables::names::NameTable;
use crate::takeover::{Ledger, MountPause};

#[derive(Clone, Debug)]
pub struct MountSettings {
    /// Whether programs see inode numbers of 32 bits, which are not unique.
    pub inode32: bool,
    /// Whether an NFS server exports the mount.
    pub gateway: bool,
    /// Whether the mount refuses each change.
    pub read_only: bool,
    /// Where changes of large files are kept until they are stored.
    pub spool_dir: Arc<Path>,
    /// The path of the mounted directory, for messages; empty for the root.
    pub subdirectory: String,
}

pub struct FileSystem {
    pub(crate) client: Client,
    /// The mounted directory. Only the adapter knows that the kernel has another number for it.
    pub(crate) root: InodeId,
    pub(crate) claims: QuotaClaims,
    pub(crate) settings: MountSettings,
    pub(crate) names: Mutex<NameTable>,
    pub(crate) files: OpenFiles,
    pub(crate) handles: HandleTable,
    pub(crate) locks: MountLocks,
    pub(crate) delegations: Arc<MountDelegations>,
    pub(crate) gates: PublishBarrier,
    pub(crate) recalls: RecallListeners,
    pub(crate) walks: WalkAhead,
    /// Whether the task runs that lets open files follow other hosts.
    pub(crate) is_watching: AtomicBool,
    /// The closed files of an NFS server whose changes the mount still has to store.
    pub(crate) stranded: Mutex<HashSet<INodeNo>>,
    /// When the mount last logged a refusal by the policy `edit`.
    pub(crate) last_refusal: Mutex<Option<Instant>>,
    pub(crate) ledger: Ledger,
    pub(crate) pause: MountPause,
    pub(crate) kernel: OnceLock<Arc<dyn HostKernel>>,
}

impl FileSystem {
    /// A file system without open files. It continues the handles and locks of the ledger.
    pub fn new(
        client: Client,
        root: InodeId,
        settings: MountSettings,
        ledger: Ledger,
    ) -> Arc<Self> {
        let (generation, lock_client) = match ledger.header() {
            Some(header) => (header.generation, header.lock_client),
            None => (0, client.id()),
        };
        let rule = match planted(MountBug::AcceptedBytesRefused) {
            true => QuotaRule::Strict,
            false => QuotaRule::Accepted,
        };
        let delegations = Arc::new(MountDelegations::new(ledger.clone()));
        client.set_change_queue(delegations.clone());
        let mut names = NameTable::default();
        names.add_reference(to_node(root));
        Arc::new(Self {
            files: OpenFiles::default(),
            locks: MountLocks::new(lock_client),
            client: client.with_quota_rule(rule),
            root,
            settings,
            names: Mutex::new(names),
            claims: QuotaClaims::default(),
            handles: HandleTable::new(generation, ledger.clone()),
            delegations,
            gates: PublishBarrier::default(),
            recalls: RecallListeners::default(),
            walks: WalkAhead::default(),
            is_watching: AtomicBool::new(false),
            stranded: Mutex::default(),
            last_refusal: Mutex::default(),
            ledger,
            pause: MountPause::default(),
            kernel: OnceLock::new(),
        })
    }

    pub(crate) const fn is_read_only(&self) -> bool {
        self.settings.read_only || self.root.is_read_only()
    }

    /// The directory in which the kernel has last seen a node.
    pub(crate) fn last_dir(&self, id: INodeNo) -> Option<InodeId> {
        self.names.lock().last_place(id).map(|place| place.dir)
    }

    /// The path of a directory in the cluster, for people. It is empty for the root.
    pub(crate) fn path_of(&self, dir: InodeId) -> String {
        self.settings.subdirectory.clone() + &self.names.lock().path_of(dir)
    }

    /// Connects the file system to the kernel, once it is mounted.
    pub fn set_kernel(&self, kernel: Arc<dyn HostKernel>) {
        self.kernel.get_or_init(|| kernel);
    }

    /// Waits until earlier RELEASEs have published their files in `touched`.
    pub fn wait_for_closes(&self, touched: &[InodeId]) -> impl Future<Output = ()> + use<> {
        self.gates.pending_for(touched)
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
            let _counted = self.pause.page_drops.token();
            kernel.clone().drop_pages(node, range).await;
        }
    }

    /// Makes the kernel ask for the attributes of a node again. That never waits.
    pub(crate) fn drop_attributes(&self, node: INodeNo) {
        if let Some(kernel) = self.kernel.get() {
            kernel.drop_attributes(self.kernel_node(node));
        }
    }
}
