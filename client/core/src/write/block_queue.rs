//! Group commit of small blocks: those that wait for a disk travel in one request, and share its
//! flush (ADR 86). A lone writer never waits.
//!
//! **Invariant:** a disk has a queue exactly while a task sends its blocks.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::block::{BlockReply, BlockRequest, WriteOrder};
use eggs_proto::{DiskId, MacTag, WRITE_BLOCKS_MAX};
use eggs_rpc::Payload;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::upload_groups::UploadGroups;
use crate::client::Inner;
use crate::error::ClientError;
use crate::raw::block::unexpected_reply;

/// Larger blocks get a file and a flush of their own, so they gain nothing.
pub(super) const QUEUED_BYTES_MAX: usize = 64 << 10;

type WriteResult = Result<MacTag, ClientError>;

/// The small blocks that wait for each disk. The memory of writers bounds them.
#[derive(Default)]
pub(crate) struct BlockQueues {
    disks: Mutex<HashMap<DiskId, Vec<QueuedBlock>>>,
    pub(super) groups: UploadGroups,
}

struct QueuedBlock {
    order: WriteOrder,
    bytes: Payload,
    timeout: Duration,
    reply: oneshot::Sender<WriteResult>,
    /// The signal of the group that was gathering when it came.
    start: Option<CancellationToken>,
}

impl BlockQueues {
    /// The blocks of the next request. After `None`, the task has to end.
    async fn next_batch(&self, disk_id: DiskId) -> Option<Vec<QueuedBlock>> {
        let start = self
            .disks
            .lock()
            .get(&disk_id)?
            .first()
            .and_then(|it| it.start.clone());
        if let Some(start) = start {
            start.cancelled().await;
        }
        let mut all = self.disks.lock();
        let queue = all.get_mut(&disk_id)?;
        queue.retain(|block| !block.reply.is_closed());
        if queue.is_empty() {
            all.remove(&disk_id);
            return None;
        }
        Some(queue.drain(..queue.len().min(WRITE_BLOCKS_MAX)).collect())
    }
}

impl Inner {
    /// Sends a block once, and returns its proof.
    pub(super) async fn send_block(
        &self,
        order: WriteOrder,
        bytes: Payload,
        timeout: Duration,
    ) -> WriteResult {
        let disk_id = order.facts.disk_id;
        let Some(inner) = self
            .shared_handle()
            .filter(|_| bytes.len() <= QUEUED_BYTES_MAX)
        else {
            return self
                .request_writes(vec![order], bytes, timeout)
                .await?
                .swap_remove(0);
        };
        let (reply, replied) = oneshot::channel();
        let block = QueuedBlock {
            order,
            bytes,
            timeout,
            reply,
            start: self.block_queues.groups.start_signal(),
        };
        match self.block_queues.disks.lock().entry(disk_id) {
            Entry::Occupied(queue) => queue.into_mut().push(block),
            Entry::Vacant(none) => {
                none.insert(vec![block]);
                self.runtime
                    .spawn(eggs_trace::inherit(inner.send_queue(disk_id)));
            }
        }
        match tokio::time::timeout(timeout, replied).await {
            Ok(answer) => answer.unwrap_or_else(|_| Err(ClientError::shutting_down())),
            Err(_) => Err(ClientError::Deadline {
                what: format!("disk {disk_id}"),
            }),
        }
    }

    async fn send_queue(self: Arc<Self>, disk_id: DiskId) {
        while let Some(batch) = self.block_queues.next_batch(disk_id).await {
            let orders = batch.iter().map(|block| block.order).collect();
            let parts = Vec::from_iter(batch.iter().flat_map(|block| block.bytes.parts()).cloned());
            let timeout = batch
                .iter()
                .map(|block| block.timeout)
                .max()
                .unwrap_or_default();

            let results = self.request_writes(orders, parts.into(), timeout).await;
            let results = results.unwrap_or_else(|error| vec![Err(error); batch.len()]);
            for (block, result) in batch.into_iter().zip(results) {
                let _may_have_moved = block.reply.send(result);
            }
        }
    }

    /// Sends one or more blocks to their disk. Returns a result for each.
    async fn request_writes(
        &self,
        orders: Vec<WriteOrder>,
        bytes: Payload,
        timeout: Duration,
    ) -> Result<Vec<WriteResult>, ClientError> {
        let (disk_id, count) = (orders[0].facts.disk_id, orders.len());
        let request = match orders[..] {
            [
                WriteOrder {
                    facts,
                    expiry,
                    capability,
                },
            ] => BlockRequest::Write {
                facts,
                expiry,
                capability,
            },
            _ => BlockRequest::WriteMany { orders },
        };
        let refused = |refusal| ClientError::Block { disk_id, refusal };
        match self.call_block(disk_id, &request, bytes, timeout).await?.0 {
            BlockReply::Written { proof } if count == 1 => Ok(vec![Ok(proof)]),
            BlockReply::WrittenMany { proofs } if proofs.len() == count => {
                Ok(proofs.into_iter().map(|it| it.map_err(refused)).collect())
            }
            _other => Err(unexpected_reply(disk_id)),
        }
    }
}
