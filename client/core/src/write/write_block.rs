//! Writing one block to the disk that the shard chose.

use std::time::Duration;

use eggs_cluster::{Backoff, Deadline};
use eggs_proto::block::{BlockRefusal, WriteOrder};
use eggs_proto::shard::PlacedBlock;
use eggs_proto::{CAPABILITY_MS, MacTag};
use eggs_rpc::{CallProgress, Payload};

use super::block_queue::BlockBundle;
use crate::client::Inner;
use crate::error::ClientError;
use crate::flow::{IdleDeadline, LinkTransfer};

/// A write fails after this time without progress, plus one second per MiB for its disk.
const TIMEOUT: Duration = Duration::from_secs(5);
/// A capability of this age is replaced before its block sets out.
pub(crate) const RENEW_AFTER: Duration = Duration::from_millis(CAPABILITY_MS / 3);

/// Writes a block and returns its proof. Retries while the disk is overloaded. The transfer must
/// have begun.
pub(crate) async fn write_block(
    inner: &Inner,
    place: &PlacedBlock,
    block: Payload,
    bundle: Option<&BlockBundle>,
    transfer: &LinkTransfer<'_>,
    deadline: &IdleDeadline,
) -> Result<MacTag, ClientError> {
    let disk_id = place.facts.disk_id;
    let wait_max = TIMEOUT + Duration::from_secs((block.len() >> 20) as u64);
    let too_late = || ClientError::Deadline {
        what: format!("disk {disk_id}"),
    };
    let until = inner.cluster.with_grace(deadline.get());
    let until = Deadline::after(until.attempt_timeout(wait_max).ok_or_else(too_late)?);
    let order = WriteOrder {
        facts: place.facts,
        expiry: place.expiry,
        capability: place.capability,
    };
    let writing = async {
        let (mut backoff, mut watcher) = (Backoff::new(), Some(transfer));
        loop {
            let timeout = until.remaining().ok_or_else(too_late)?;
            // Bytes that are sent again are no progress.
            let watcher = watcher.take();
            let watch = |progress: &CallProgress| {
                watcher.inspect(|it| it.follow(progress.clone()));
            };
            match inner
                .block_queues
                .send_block(order, block.clone(), bundle, timeout, watch)
                .await
            {
                Err(ClientError::Block {
                    refusal: BlockRefusal::Overloaded,
                    ..
                }) if backoff.pause(until).await => {}
                ended => return ended,
            }
        }
    };
    transfer.carry(deadline, writing).await
}
