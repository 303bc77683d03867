//! Single requests to a disk.

use std::ops::Range;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use eggs_cluster::{decode_reply, extract_reply};
use eggs_proto::block::{
    BlockRange, BlockRefusal, BlockReply, BlockRequest, BlockResult, DiskRequest, PageChecksums,
    ReadBlock,
};
use eggs_proto::trouble::{PathFault, Trouble};
use eggs_proto::{BlockId, Checksum, DiskId, MessageKind, encode};
use eggs_rpc::{CallProgress, Payload, RpcError, Target};
use eggs_trace::fallible_step;

use super::{DiskClient, DiskFault};
use crate::error::ClientError;

impl DiskClient {
    /// Sends one request, without retries. Records an unreachable disk as failed.
    pub(crate) async fn call_block<R: DiskRequest>(
        &self,
        disk_id: DiskId,
        request: R,
        payload: impl Into<Payload>,
        timeout: Duration,
        progress: &CallProgress,
    ) -> Result<(R::Reply, Bytes), ClientError> {
        let request = &request.into();
        let asking = async {
            let target = self.target_of(disk_id)?;
            let body = Bytes::from(encode(request));
            let rpc = self.cluster.rpc().watched_by(progress);
            let reply = rpc
                .call(target, MessageKind::Block, timeout, body, payload)
                .await
                .map_err(|error| self.record_failure(disk_id, &error))?;
            let answer = self.decode_answer(disk_id, &reply.body)?;
            Ok((answer, reply.payload))
        };
        fallible_step(|| request_name(disk_id, request), asking).await
    }

    /// Sends one read whose reply payload fills `parts`. Returns no parts if its length differs.
    pub(crate) async fn call_block_into(
        &self,
        disk_id: DiskId,
        request: &BlockRequest,
        parts: Vec<BytesMut>,
        timeout: Duration,
        progress: &CallProgress,
    ) -> Result<(PageChecksums, Option<Vec<BytesMut>>), ClientError> {
        let asking = async {
            let target = self.target_of(disk_id)?;
            let body = Bytes::from(encode(request));
            let rpc = self.cluster.rpc().watched_by(progress);
            let filled = rpc
                .call_into(target, MessageKind::Block, timeout, body, parts)
                .await
                .map_err(|error| self.record_failure(disk_id, &error))?;
            let answer = self.decode_answer(disk_id, &filled.body)?;
            Ok((answer, filled.parts))
        };
        fallible_step(|| request_name(disk_id, request), asking).await
    }

    /// The request for pages of a block. A restricted client proves that it has seen the extent.
    pub(crate) fn read_request(
        &self,
        disk_id: DiskId,
        block: BlockId,
        checksum: Checksum,
        pages: Range<u32>,
    ) -> BlockRequest {
        let BlockRange {
            block,
            page,
            pages,
            checksum,
        } = self.block_range(block, checksum, pages);
        BlockRequest::Read(ReadBlock {
            disk_id,
            block,
            page,
            pages,
            checksum,
        })
    }

    pub(crate) fn block_range(
        &self,
        block: BlockId,
        checksum: Checksum,
        pages: Range<u32>,
    ) -> BlockRange {
        BlockRange {
            block,
            page: pages.start,
            pages: pages.end - pages.start,
            checksum: self.is_restricted.then_some(checksum),
        }
    }

    /// Asks the registry to measure the link of a disk whose bytes moved slowly beside others.
    pub(crate) fn suspect_slow_link(&self, disk_id: DiskId) {
        if let Some(info) = self.cluster.map().disk(disk_id) {
            let (to, fault) = (info.node, PathFault::Slow);
            self.cluster
                .note_trouble(Trouble::Path { to, fault }, Duration::from_secs(1));
        }
    }

    fn target_of(&self, disk_id: DiskId) -> Result<Target, ClientError> {
        self.cluster.refresh_if_stale();
        let node = self.cluster.map().disk(disk_id).map(|info| info.node);
        let address = node.and_then(|node| self.cluster.address_of(node));
        let target = address.map(|address| Target {
            address,
            process: node,
        });
        target.ok_or_else(|| {
            self.cluster.refresh_soon();
            ClientError::UnknownDisk(disk_id)
        })
    }

    fn record_failure(&self, disk_id: DiskId, error: &RpcError) -> ClientError {
        self.health.record_fault(disk_id, DiskFault::Failed);
        self.cluster.refresh_soon();
        no_answer(disk_id, error)
    }

    fn decode_answer<T: TryFrom<BlockReply>>(
        &self,
        disk_id: DiskId,
        body: &[u8],
    ) -> Result<T, ClientError> {
        let answer: BlockResult = decode_reply(format_args!("disk {disk_id}"), body)?;
        if answer == Err(BlockRefusal::WrongDisk) {
            self.cluster.refresh_soon();
        }
        let reply = answer.map_err(|refusal| ClientError::Block { disk_id, refusal })?;
        Ok(extract_reply(format_args!("disk {disk_id}"), reply)?)
    }
}

fn request_name(disk_id: DiskId, request: &BlockRequest) -> String {
    format!("disk {disk_id} {}", request.kind())
}

fn no_answer(disk_id: DiskId, error: &RpcError) -> ClientError {
    let what = format!("disk {disk_id}");
    match error {
        RpcError::Deadline { .. } => ClientError::Deadline { what },
        RpcError::Unauthorized { .. } | RpcError::NotAdmitted { .. } => ClientError::Unauthorized {
            cause: error.to_string(),
        },
        RpcError::Connect { .. }
        | RpcError::Closed { .. }
        | RpcError::Version { .. }
        | RpcError::TooLarge { .. } => ClientError::Unreachable {
            what,
            cause: error.to_string(),
        },
    }
}
