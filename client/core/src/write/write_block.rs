//! Writing one block to the disk that the shard chose.

use std::time::Duration;

use eggs_cluster::{Backoff, Deadline};
use eggs_proto::MacTag;
use eggs_proto::block::{BlockRefusal, WriteOrder};
use eggs_proto::shard::PlacedBlock;
use eggs_rpc::Payload;

use crate::client::Inner;
use crate::error::ClientError;

/// Time-out of a write, plus one second per MiB.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Writes a block and returns its proof. Retries while the disk is overloaded.
pub(crate) async fn write_block(
    inner: &Inner,
    place: &PlacedBlock,
    block: Payload,
    deadline: Deadline,
) -> Result<MacTag, ClientError> {
    let disk_id = place.facts.disk_id;
    let wait_max = TIMEOUT + Duration::from_secs((block.len() >> 20) as u64);
    let too_late = || ClientError::Deadline {
        what: format!("disk {disk_id}"),
    };
    let deadline = inner.cluster.with_grace(deadline);
    let until = Deadline::after(deadline.attempt_timeout(wait_max).ok_or_else(too_late)?);
    let order = WriteOrder {
        facts: place.facts,
        expiry: place.expiry,
        capability: place.capability,
    };
    let mut backoff = Backoff::new();
    loop {
        let timeout = until.remaining().ok_or_else(too_late)?;
        match inner.send_block(order, block.clone(), timeout).await {
            Ok(proof) => return Ok(proof),
            Err(ClientError::Block {
                refusal: BlockRefusal::Overloaded,
                ..
            }) if backoff.pause(until).await => {}
            Err(error) => return Err(error),
        }
    }
}
