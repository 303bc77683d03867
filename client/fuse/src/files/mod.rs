//! The open files of a mount: their bytes, attributes and pages, and the steps that store them.
//!
//! The crate `eggs-open-file` decides, and [`OpenFiles`] executes. Read `node.rs` first.

mod appends;
mod attributes;
pub(crate) mod content;
mod delegated;
mod drafts;
mod follow;
pub(crate) mod handles;
pub(crate) mod node;
mod node_table;
pub(crate) mod pages;
pub(crate) mod quota_claims;
mod reading;
mod refusals;
pub(crate) mod spool;
mod step_loop;
mod steps;
mod unstored;
pub(crate) mod walk_ahead;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use eggs_open_file::RecentRefusals;
use parking_lot::Mutex;
use tokio_util::task::TaskTracker;

use self::handles::HandleTable;
use self::node_table::NodeTable;
use self::quota_claims::QuotaClaims;
use crate::context::MountContext;
use crate::delegations::MountDelegations;
use crate::tables::lock_leases::LockLeases;

pub(crate) struct OpenFiles {
    mount: Arc<MountContext>,
    delegations: Arc<MountDelegations>,
    pub(crate) nodes: NodeTable,
    pub(crate) handles: HandleTable,
    pub(crate) claims: QuotaClaims,
    /// A file is not overwritten while the renewal of its locks is overdue.
    pub(crate) lock_leases: LockLeases,
    refusals: Mutex<RecentRefusals>,
    /// The tasks that move refused bytes to the local disk.
    keepers: TaskTracker,
    /// The number by which the shards know the locks of this mount.
    lock_client: u64,
    /// Whether the task runs that lets open files follow other hosts.
    is_watching: AtomicBool,
}

impl OpenFiles {
    /// No open files. Their handles differ from those of all earlier daemons of the mount.
    pub(crate) fn new(mount: Arc<MountContext>, delegations: Arc<MountDelegations>) -> Arc<Self> {
        let header = mount.ledger.header();
        let generation = header.as_ref().map_or(0, |header| header.generation);
        let files = Arc::new(Self {
            handles: HandleTable::new(generation, mount.ledger.clone()),
            lock_client: header.map_or(mount.client.id(), |header| header.lock_client),
            mount,
            delegations,
            nodes: NodeTable::default(),
            claims: QuotaClaims::default(),
            lock_leases: LockLeases::default(),
            refusals: Mutex::default(),
            keepers: TaskTracker::new(),
            is_watching: AtomicBool::new(false),
        });
        files.keepers.close(); // so that a wait ends whenever no task is left
        files.delegations.set_files(Arc::<Self>::downgrade(&files));
        files
    }

    /// The number by which the shards know the locks of this mount.
    pub(crate) const fn lock_client(&self) -> u64 {
        self.lock_client
    }
}
