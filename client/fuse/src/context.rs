//! What all parts of a mount work with.

use std::sync::Arc;
use std::time::Duration;

use eggs_client::Client;
use eggs_proto::InodeId;
use eggs_proto::cdc::EntryName;
use eggs_proto::damage::{DataEvent, RefusedWrite};
use fuser::INodeNo;
use parking_lot::Mutex;

use crate::kernel::access::KernelAccess;
use crate::ledger::Ledger;
use crate::settings::MountSettings;
use crate::tables::names::NameTable;
use crate::tables::publish_barrier::PublishBarrier;

/// How long a request waits for the cluster on behalf of another one; a little more than the
/// client's own bound.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(35);
/// The pause after the registry has not answered.
const REPORT_PAUSE: Duration = Duration::from_millis(500);

/// The cluster, the kernel, and the tables that belong to no single part.
pub(crate) struct MountContext {
    pub(crate) client: Client,
    pub(crate) settings: MountSettings,
    pub(crate) names: Mutex<NameTable>,
    pub(crate) gates: PublishBarrier,
    pub(crate) ledger: Ledger,
    pub(crate) kernel: KernelAccess,
    /// Locked while the mount tells the registry of a loss.
    reporting: Arc<tokio::sync::Mutex<()>>,
}

impl MountContext {
    pub(crate) fn new(client: Client, settings: MountSettings, ledger: Ledger) -> Arc<Self> {
        Arc::new(Self {
            client,
            settings,
            names: Mutex::default(),
            gates: PublishBarrier::default(),
            ledger,
            kernel: KernelAccess::default(),
            reporting: Arc::default(),
        })
    }

    /// The directory in which the kernel has last seen a node.
    pub(crate) fn last_dir(&self, id: INodeNo) -> Option<InodeId> {
        self.names.lock().last_place(id).map(|place| place.dir)
    }

    /// The path of a directory in the cluster, for people. It is empty for the root.
    pub(crate) fn path_of(&self, dir: InodeId) -> String {
        self.settings.subdirectory.clone() + &self.names.lock().path_of(dir)
    }

    pub(crate) fn path_of_name(&self, place: &EntryName) -> String {
        format!("{}/{}", self.path_of(place.dir), place.name)
    }

    /// Makes health say that this mount could not store what it had accepted.
    pub(crate) fn report_loss(&self) {
        let Ok(only_report) = self.reporting.clone().try_lock_owned() else {
            return;
        };
        let (client, news) = (
            self.client.clone(),
            DataEvent::Refused(RefusedWrite::ChangesLost),
        );
        tokio::spawn(async move {
            // The host may still be cut off.
            while (client.call_registry(news.clone()).await).is_err_and(|it| it.is_retryable()) {
                tokio::time::sleep(REPORT_PAUSE).await;
            }
            drop(only_report);
        });
    }
}
