//! Damage reports: a reader tells the disk about a bad block.
//!
//! The client sends reports in the background. The disk checks the block itself, so a wrong
//! report does no harm. If a report is lost, a later read repeats it.
//!
//! **Invariant:** the client reports each block once per [`AGAIN`] and sends at most
//! [`IN_FLIGHT_MAX`] reports at a time. So a failing disk is not flooded by its readers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_cluster::ExpiringMap;
use eggs_proto::block::{BlockRefusal, ReportBlock};
use eggs_proto::{BlockId, BlockState, DiskId, ExtentBlock, InodeId};
use tokio::sync::Semaphore;

use super::DiskClient;

/// Pause between two reports of one block.
const AGAIN: Duration = Duration::from_secs(60);
/// Pause after a report that failed.
const RETRY: Duration = Duration::from_secs(5);
/// Time-out of one report.
const TIMEOUT: Duration = Duration::from_secs(5);
/// How long a failed read waits for its reports.
const SEND_WAIT: Duration = Duration::from_secs(1);
/// Maximum number of concurrent reports.
const IN_FLIGHT_MAX: usize = 4;

#[derive(Clone, Copy, Debug)]
pub(crate) struct ExtentPosition {
    pub(crate) file: InodeId,
    /// First byte of the extent in the file.
    pub(crate) offset: u64,
}

#[derive(Debug)]
pub(crate) struct DamageReports {
    recent: ExpiringMap<(DiskId, BlockId), ()>,
    in_flight: Arc<Semaphore>,
}

impl Default for DamageReports {
    fn default() -> Self {
        Self {
            recent: ExpiringMap::default(),
            in_flight: Arc::new(Semaphore::new(IN_FLIGHT_MAX)),
        }
    }
}

impl DamageReports {
    /// Waits a moment for the reports under way. A program may exit right after a failed read.
    pub(crate) async fn wait_until_sent(&self) {
        let all = self.in_flight.acquire_many(IN_FLIGHT_MAX as u32);
        drop(tokio::time::timeout(SEND_WAIT, all).await);
    }
}

/// What a refused read says about its block.
pub(crate) struct RefusedRead {
    /// The block itself is bad, so the client reports it.
    pub(crate) blames_block: bool,
    /// A later request may succeed, also because another process has taken the disk over.
    pub(crate) is_temporary: bool,
}

impl From<&BlockRefusal> for RefusedRead {
    fn from(refusal: &BlockRefusal) -> Self {
        use BlockRefusal as R;
        let (blames_block, is_temporary) = match refusal {
            R::DiskFailed(_) => (true, true),
            R::NotFound | R::WasErased | R::BadRange | R::Damaged | R::Unreadable => (true, false),
            R::Overloaded | R::WrongDisk => (false, true),
            R::BadCapability
            | R::Expired
            | R::BadPayload
            | R::NoSpace
            | R::Forbidden
            | R::Malformed
            | R::Unsupported
            | R::Denied(_) => (false, false),
        };
        Self {
            blames_block,
            is_temporary,
        }
    }
}

impl DiskClient {
    /// Reports a bad block in the background. Its disk checks it soon and has it repaired.
    pub(crate) fn report_block(self: &Arc<Self>, place: ExtentPosition, block: &ExtentBlock) {
        if block.state == BlockState::Damaged {
            return; // the shard has it already
        }
        let (disk_id, block) = (block.disk_id, block.block);
        let known = (disk_id, block);
        let reports = &self.damage_reports;
        if reports.recent.get(known).is_some() {
            return;
        }
        let Ok(permit) = reports.in_flight.clone().try_acquire_owned() else {
            return; // the next read reports it
        };
        reports.recent.insert(known, (), AGAIN);
        if reports.recent.get(known).is_none() {
            return; // the table is full
        }
        let disks = Arc::clone(self);
        let request = ReportBlock {
            disk_id,
            block,
            file: place.file,
            offset: place.offset,
        };
        self.runtime.spawn(async move {
            let _held = permit;
            let told = disks
                .call_block(disk_id, request, Bytes::new(), TIMEOUT, &Default::default())
                .await;
            if let Err(error) = told {
                tracing::debug!(%disk_id, %block, %error, "cannot report a damaged block");
                disks.damage_reports.recent.insert(known, (), RETRY);
            }
        });
    }
}
