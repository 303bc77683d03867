//! Requests to a disk.

use bytes::Bytes;
use eggs_proto::DiskId;
use eggs_proto::block::DiskRequest;
use eggs_rpc::CallProgress;

use super::BLOCK_ATTEMPT;
use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Sends one request to a disk, without retries. All such requests are idempotent.
    ///
    /// Waits for the client's time-out, but 20 seconds at most.
    ///
    /// # Errors
    /// [`ClientError::Block`] with the disk's refusal, [`ClientError::UnknownDisk`]. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn block_request<R: DiskRequest>(
        &self,
        disk_id: DiskId,
        request: R,
        payload: Bytes,
    ) -> Result<(R::Reply, Bytes), ClientError> {
        let (timeout, progress) = (self.timeout.min(BLOCK_ATTEMPT * 4), CallProgress::default());
        (self.inner)
            .disks
            .call_block(disk_id, request, payload, timeout, &progress)
            .await
    }
}
