//! Group commit of small blocks: those that wait for a disk travel in one request, and share its
//! flush (ADR 86). A lone writer never waits.
//!
//! **Invariant:** a disk has a queue exactly while a task sends its blocks.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use eggs_proto::block::{WriteBlocks, WriteOrder};
use eggs_proto::{DiskId, MacTag, WRITE_BLOCKS_MAX};
use eggs_rpc::{CallProgress, Payload};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use super::upload_groups::UploadGroups;
use crate::disks::DiskClient;
use crate::error::ClientError;

/// Larger blocks get a file and a flush of their own, so they gain nothing.
pub(super) const QUEUED_BYTES_MAX: usize = 64 << 10;

/// How long the blocks of a bundle wait for each other. A narrow link may admit them one by one.
const BUNDLE_WAIT: Duration = Duration::from_millis(20);
/// A request takes no further blocks after so many bytes.
const BATCH_BYTES_MAX: usize = WRITE_BLOCKS_MAX * QUEUED_BYTES_MAX;

/// The first blocks of an extent, which share a disk. They travel in one request.
pub(crate) struct BlockBundle {
    count: u8,
    queued: AtomicU8,
    complete: CancellationToken,
}

impl BlockBundle {
    pub(super) fn new(count: u8) -> Self {
        Self {
            count,
            queued: AtomicU8::new(0),
            complete: CancellationToken::new(),
        }
    }

    pub(super) const fn contains(&self, index: u8) -> bool {
        index < self.count
    }

    fn note_queued(&self) {
        if self.queued.fetch_add(1, Ordering::Relaxed) == self.count - 1 {
            self.complete.cancel();
        }
    }
}

type WriteResult = Result<MacTag, ClientError>;

/// The small blocks that wait for each disk. The memory of writers bounds them.
pub(crate) struct BlockQueues {
    disks: Arc<DiskClient>,
    queues: Mutex<HashMap<DiskId, DiskQueue>>,
    pub(super) groups: UploadGroups,
}

#[derive(Default)]
struct DiskQueue {
    blocks: Vec<QueuedBlock>,
    /// Of the request that is under way.
    progress: CallProgress,
}

struct QueuedBlock {
    order: WriteOrder,
    bytes: Payload,
    timeout: Duration,
    reply: oneshot::Sender<WriteResult>,
    /// The signal of the group that was gathering when it came.
    start: Option<CancellationToken>,
    /// The signal that its bundle is complete.
    bundle: Option<CancellationToken>,
}

impl BlockQueues {
    pub(crate) fn new(disks: Arc<DiskClient>) -> Self {
        Self {
            disks,
            queues: Mutex::default(),
            groups: UploadGroups::default(),
        }
    }

    /// The blocks of the next request. After `None`, the task has to end.
    async fn next_batch(&self, disk_id: DiskId) -> Option<Vec<QueuedBlock>> {
        let signals = |it: &QueuedBlock| (it.start.clone(), it.bundle.clone());
        let first = self
            .queues
            .lock()
            .get(&disk_id)?
            .blocks
            .first()
            .map(signals);
        let (start, bundle) = first.unwrap_or_default();
        if let Some(start) = start {
            start.cancelled().await;
        }
        if let Some(bundle) = bundle.filter(|it| !it.is_cancelled()) {
            let _goes_alone = tokio::time::timeout(BUNDLE_WAIT, bundle.cancelled()).await;
        }
        let mut all = self.queues.lock();
        let queue = &mut all.get_mut(&disk_id)?.blocks;
        queue.retain(|block| !block.reply.is_closed());
        if queue.is_empty() {
            all.remove(&disk_id);
            return None;
        }
        let mut bytes = 0;
        let fitting = queue.iter().take(WRITE_BLOCKS_MAX).take_while(|block| {
            let fits = bytes < BATCH_BYTES_MAX;
            bytes += block.bytes.len();
            fits
        });
        Some(queue.drain(..fitting.count()).collect())
    }

    /// Sends a block once, and returns its proof. `watch` gets the progress of its request.
    pub(super) async fn send_block(
        self: &Arc<Self>,
        order: WriteOrder,
        bytes: Payload,
        bundle: Option<&BlockBundle>,
        timeout: Duration,
        watch: impl FnOnce(&CallProgress),
    ) -> WriteResult {
        let disk_id = order.facts.disk_id;
        if bundle.is_none() && bytes.len() > QUEUED_BYTES_MAX {
            let progress = CallProgress::default();
            watch(&progress);
            return self
                .request_writes(vec![order], bytes, timeout, &progress)
                .await?
                .swap_remove(0);
        }
        let (reply, replied) = oneshot::channel();
        let block = QueuedBlock {
            order,
            bytes,
            timeout,
            reply,
            start: self.groups.start_signal(),
            bundle: bundle.map(|it| it.complete.clone()),
        };
        {
            let mut queues = self.queues.lock();
            let queue = queues.entry(disk_id).or_insert_with(|| {
                let queue = DiskQueue::default();
                let sending = Arc::clone(self).send_queue(disk_id, queue.progress.clone());
                self.disks.runtime.spawn(eggs_trace::inherit(sending));
                queue
            });
            queue.blocks.push(block);
            watch(&queue.progress);
        }
        bundle.inspect(|it| it.note_queued());
        replied
            .await
            .unwrap_or_else(|_| Err(ClientError::shutting_down()))
    }

    async fn send_queue(self: Arc<Self>, disk_id: DiskId, progress: CallProgress) {
        while let Some(mut batch) = self.next_batch(disk_id).await {
            let orders = batch.iter().map(|block| block.order).collect();
            let parts = Vec::from_iter(batch.iter().flat_map(|block| block.bytes.parts()).cloned());
            let timeout = batch
                .iter()
                .map(|block| block.timeout)
                .max()
                .unwrap_or_default();

            let results = self
                .request_writes(orders, parts.into(), timeout, &progress)
                .await;
            // The blocks that wait would each time out in turn.
            if let Err(ClientError::Deadline { .. }) = results
                && let Some(queue) = self.queues.lock().get_mut(&disk_id)
            {
                batch.append(&mut queue.blocks);
            }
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
        progress: &CallProgress,
    ) -> Result<Vec<WriteResult>, ClientError> {
        let (disk_id, count) = (orders[0].facts.disk_id, orders.len());
        if let [order] = orders[..] {
            let (written, _) = self
                .disks
                .call_block(disk_id, order, bytes, timeout, progress)
                .await?;
            return Ok(vec![Ok(written.proof)]);
        }
        let request = WriteBlocks { orders };
        let (written, _) = self
            .disks
            .call_block(disk_id, request, bytes, timeout, progress)
            .await?;
        if written.proofs.len() != count {
            return Err(ClientError::from_disk(
                disk_id,
                "too few or too many proofs",
            ));
        }
        let refused = |refusal| ClientError::Block { disk_id, refusal };
        Ok((written.proofs.into_iter())
            .map(|it| it.map_err(refused))
            .collect())
    }
}
