//! Requests to a disk.

use bytes::Bytes;
use eggs_cluster::extract_reply;
use eggs_proto::DiskId;
use eggs_proto::block::{BlockReply, BlockRequest, DiskRequest};
use eggs_rpc::CallProgress;
use futures::future::BoxFuture;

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
        let asking = self.any_block_request(disk_id, request.into(), payload);
        let (reply, payload) = asking.await?;
        Ok((
            extract_reply(format_args!("disk {disk_id}"), reply)?,
            payload,
        ))
    }

    /// Boxed, so that only this crate compiles the path to the disks.
    fn any_block_request(
        &self,
        disk_id: DiskId,
        request: BlockRequest,
        payload: Bytes,
    ) -> BoxFuture<'_, Result<(BlockReply, Bytes), ClientError>> {
        Box::pin(async move {
            let (disks, progress) = (&self.inner.disks, CallProgress::default());
            let timeout = self.timeout.min(BLOCK_ATTEMPT * 4);
            disks
                .call_block(disk_id, request, payload, timeout, &progress)
                .await
        })
    }
}
