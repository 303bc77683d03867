//! The file system behind the mount: its parts, which the operations in `ops` join.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;

use eggs_client::Client;
use eggs_proto::{InodeId, QuotaRule};
use fuser::INodeNo;
use parking_lot::Mutex;

use crate::bugs::{MountBug, planted};
use crate::context::MountContext;
use crate::delegations::MountDelegations;
use crate::files::OpenFiles;
use crate::files::walk_ahead::WalkAhead;
use crate::kernel::attr::to_node;
use crate::kernel::link::HostKernel;
use crate::kernel::pause::MountPause;
use crate::ledger::Ledger;
use crate::locks::MountLocks;
use crate::settings::MountSettings;
use crate::tables::listings::ListingCursor;
use crate::takeover::Takeover;

pub struct FileSystem {
    pub(crate) mount: Arc<MountContext>,
    /// The mounted directory. Only the adapter knows that the kernel has another number for it.
    pub(crate) root: InodeId,
    pub(crate) delegations: Arc<MountDelegations>,
    pub(crate) files: Arc<OpenFiles>,
    pub(crate) locks: Arc<MountLocks>,
    pub(crate) takeover: Takeover,
    pub(crate) pause: Arc<MountPause>,
    pub(crate) walks: WalkAhead,
    /// A listing continues by its offset alone, so no daemon has to hand these over.
    pub(crate) listings: Mutex<HashMap<u64, Arc<tokio::sync::Mutex<ListingCursor>>>>,
    /// The closed files of an NFS server whose changes the mount still has to store.
    pub(crate) stranded: Mutex<HashSet<INodeNo>>,
    /// When the mount last logged a refusal by the policy `edit`.
    pub(crate) last_refusal: Mutex<Option<Instant>>,
}

impl FileSystem {
    /// A file system without open files. It continues the handles and locks of the ledger.
    pub fn new(
        client: Client,
        root: InodeId,
        settings: MountSettings,
        ledger: Ledger,
    ) -> Arc<Self> {
        let rule = match planted(MountBug::AcceptedBytesRefused) {
            false => QuotaRule::Accepted,
            true => QuotaRule::Strict,
        };
        let mount = MountContext::new(client.with_quota_rule(rule), settings, ledger);
        mount.names.lock().add_reference(to_node(root));
        let pause = Arc::<MountPause>::default();
        let delegations = MountDelegations::new(mount.clone());
        let files = OpenFiles::new(mount.clone(), delegations.clone());
        let locks = MountLocks::new(mount.clone(), files.clone(), pause.clone());
        Arc::new(Self {
            takeover: Takeover {
                mount: mount.clone(),
                delegations: delegations.clone(),
                files: files.clone(),
                locks: locks.clone(),
                pause: pause.clone(),
            },
            walks: WalkAhead::new(mount.clone()),
            mount,
            root,
            delegations,
            files,
            locks,
            pause,
            listings: Mutex::default(),
            stranded: Mutex::default(),
            last_refusal: Mutex::default(),
        })
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.mount.settings.read_only || self.root.is_read_only()
    }

    /// Connects the file system to the kernel, once it is mounted.
    pub fn set_kernel(&self, kernel: Arc<dyn HostKernel>) {
        self.mount.kernel.connect(kernel);
    }

    /// Waits until earlier RELEASEs have published their files in `touched`.
    pub fn wait_for_closes(&self, touched: &[InodeId]) -> impl Future<Output = ()> + use<> {
        self.mount.gates.pending_for(touched)
    }
}
