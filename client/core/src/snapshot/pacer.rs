//! Limits the rows that a snapshot writes at once. A server applies the changes of all its shards
//! in turn, so the changes of other clients would queue behind large batches.

use eggs_proto::ShardId;
use eggs_proto::shard::{FreezeAndClean, ShardChange, ShardReply};
use eggs_proto::snapshot::FROZEN_BATCH_MAX;
use tokio::sync::Semaphore;

use crate::client::Client;
use crate::error::ClientError;

/// Most inodes and entries in all unanswered changes.
const ROWS_IN_FLIGHT: usize = 2 * FROZEN_BATCH_MAX;

/// The rows that one recording, or one computation of digests, may still send.
pub(super) struct RowPacer(Semaphore);

impl Default for RowPacer {
    fn default() -> Self {
        Self(Semaphore::new(ROWS_IN_FLIGHT))
    }
}

impl RowPacer {
    /// Sends a change as soon as there is room for its rows.
    pub(super) async fn send_change(
        &self,
        client: &Client,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError> {
        let rows = match &change {
            ShardChange::FreezeInodes(freeze)
            | ShardChange::FreezeAndClean(FreezeAndClean { freeze, .. }) => {
                freeze.inodes.len() + freeze.departed.len()
            }
            ShardChange::RecordEntries(change) => change.entries.len(),
            ShardChange::StoreDigests(change) => change.digests.len(),
            _other => 1,
        };
        let room = self.0.acquire_many(rows.min(ROWS_IN_FLIGHT) as u32).await;
        let _room = room.expect("the semaphore is never closed");
        client.shard_change(shard, change).await
    }
}
