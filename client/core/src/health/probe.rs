//! Background probes: one small read tells whether a suspected disk is fast again.

use std::time::Duration;

use bytes::Bytes;
use eggs_proto::{BlockId, Checksum, DiskId};
use tokio::time::Instant;

use crate::client::Inner;
use crate::error::ClientError;
use crate::reports::RefusedRead;

/// Time-out of a probe. The request itself records a time-out as a failure.
const ANSWER: Duration = Duration::from_secs(2);
/// An id that no block has, because shards count from 1. The server must access its disk to say
/// so.
pub(crate) const NO_BLOCK: BlockId = BlockId(0);

/// Reads the first page of a block in the background.
///
/// The disk becomes trusted again if it replies as fast as a read expects. The reply may be the
/// page or a permanent refusal, because both need a working disk.
pub(crate) fn probe_disk(inner: &Inner, disk_id: DiskId, block: BlockId, checksum: Checksum) {
    let Some(inner) = inner.shared_handle() else {
        return;
    };
    inner.runtime.clone().spawn(async move {
        let began = Instant::now();
        let request = inner.read_request(disk_id, block, checksum, 0..1);
        let is_well = match inner
            .call_block(disk_id, request, Bytes::new(), ANSWER, &Default::default())
            .await
        {
            Ok(_) => true,
            Err(ClientError::Block { refusal, .. }) => !RefusedRead::from(&refusal).is_temporary,
            Err(_) => false,
        };
        if is_well && began.elapsed() <= inner.latencies.hedge_after() {
            tracing::debug!(%disk_id, "a suspected disk is fast again");
            inner.disk_health.mark_healthy(disk_id);
        }
    });
}
