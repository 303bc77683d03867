//! Background probes: one small read tells whether a suspected disk is fast again.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::{BlockId, Checksum, DiskId};
use tokio::time::Instant;

use super::{DiskClient, RefusedRead};
use crate::error::ClientError;

/// Time-out of a probe. The request itself records a time-out as a failure.
const ANSWER: Duration = Duration::from_secs(2);
/// An id that no block has, because shards count from 1. The server must access its disk to say
/// so.
pub(crate) const NO_BLOCK: BlockId = BlockId(0);

/// Reads the first page of a block in the background.
///
/// The disk becomes trusted again if it replies as fast as a read expects. The reply may be the
/// page or a permanent refusal, because both need a working disk.
pub(crate) fn probe_disk(
    disks: &Arc<DiskClient>,
    disk_id: DiskId,
    block: BlockId,
    checksum: Checksum,
) {
    let disks = Arc::clone(disks);
    disks.runtime.clone().spawn(async move {
        let began = Instant::now();
        let request = disks.read_request(disk_id, block, checksum, 0..1);
        let is_well = match disks
            .call_block(disk_id, request, Bytes::new(), ANSWER, &Default::default())
            .await
        {
            Ok(_) => true,
            Err(ClientError::Block { refusal, .. }) => !RefusedRead::from(&refusal).is_temporary,
            Err(_) => false,
        };
        if is_well && began.elapsed() <= disks.latencies.hedge_after() {
            tracing::debug!(%disk_id, "a suspected disk is fast again");
            disks.health.mark_healthy(disk_id);
        }
    });
}
