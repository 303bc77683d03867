//! Background probes: one small read tells whether a suspected block service is fast again.

use std::time::Duration;

use bytes::Bytes;
use eggs_proto::{BlockId, BlockServiceId, Checksum};
use tokio::time::Instant;

use crate::client::Inner;
use crate::error::ClientError;
use crate::reports::RefusedRead;

/// Time-out of a probe. The request itself records a time-out as a failure.
const ANSWER: Duration = Duration::from_secs(2);
/// An id that no block has, because shards count from 1. The service must access its disk to say
/// so.
pub(crate) const NO_BLOCK: BlockId = BlockId(0);

/// Reads the first page of a block in the background.
///
/// The service becomes trusted again if it replies as fast as a read expects. The reply may be the
/// page or a permanent refusal, because both need a working disk.
pub(crate) fn probe_service(
    inner: &Inner,
    service: BlockServiceId,
    block: BlockId,
    checksum: Checksum,
) {
    let Some(inner) = inner.shared_handle() else {
        return;
    };
    inner.runtime.clone().spawn(async move {
        let began = Instant::now();
        let request = inner.read_request(service, block, checksum, 0..1);
        let is_well = match inner
            .call_block(service, &request, Bytes::new(), ANSWER)
            .await
        {
            Ok(_) => true,
            Err(ClientError::Block { refusal, .. }) => !RefusedRead::from(&refusal).is_temporary,
            Err(_) => false,
        };
        if is_well && began.elapsed() <= inner.latencies.hedge_after() {
            tracing::debug!(%service, "a suspected block service is fast again");
            inner.service_health.mark_healthy(service);
        }
    });
}
