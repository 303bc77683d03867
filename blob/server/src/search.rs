//! Requests with which a restore finds moved content (ADR 70). Only servers may send them.

use eggs_block_store::{Disk, StoreError};
use eggs_proto::block::{BlockRefusal, BlockReply};
use eggs_proto::hello::PeerRole;
use eggs_proto::{BlockId, BlockServiceId, DESCRIBE_BLOCKS_MAX};
use eggs_rpc::{Bulk, Peer};
use tokio::time::Instant;

use crate::disk_threads::WorkKind;
use crate::service::{BlockResponse, BlockService, DiskTask};

impl BlockService {
    /// Runs a job for a server.
    pub(crate) async fn run_for_server(
        &self,
        peer: &Peer,
        (service, deadline): (BlockServiceId, Instant),
        job: impl FnOnce(&Disk) -> Result<BlockReply, StoreError> + Send + 'static,
    ) -> Result<BlockResponse, BlockRefusal> {
        if peer.role != PeerRole::Server {
            return Err(BlockRefusal::Forbidden);
        }
        self.run(DiskTask {
            service,
            work: WorkKind::Background,
            deadline,
            run: move |disk: &Disk| Ok((job(disk)?, Bulk::default())),
        })
        .await
    }
}

/// Reads the checksums that the footers of these blocks have.
pub(crate) fn describe(disk: &Disk, blocks: &[BlockId]) -> Result<BlockReply, StoreError> {
    if blocks.len() > DESCRIBE_BLOCKS_MAX {
        return Err(BlockRefusal::Malformed.into());
    }
    let checksums = blocks.iter().map(|id| disk.recorded_checksum(*id).ok());
    let checksums = checksums.collect();
    Ok(BlockReply::Described { checksums })
}

/// Reads one file of the log of forwards.
pub(crate) fn read_forwards(disk: &Disk, from: u64) -> Result<BlockReply, StoreError> {
    let (next, forwards) = match disk.read_forwards(from)? {
        Some((number, forwards)) => (number.checked_add(1), forwards),
        None => (None, Vec::new()),
    };
    Ok(BlockReply::Forwards { forwards, next })
}
