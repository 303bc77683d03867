//! Requests to a block service.

use std::ops::Range;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use eggs_proto::block::{BlockRefusal, BlockReply, BlockRequest, BlockResult};
use eggs_proto::{BlockId, BlockServiceId, Checksum, MessageKind, decode, encode};
use eggs_rpc::{Payload, RpcError, Target};
use eggs_trace::fallible_step;

use super::BLOCK_ATTEMPT;
use crate::client::{Client, Inner};
use crate::error::ClientError;
use crate::health::ServiceFault;

impl Client {
    /// Sends one request to a block service, without retries. All such requests are idempotent.
    ///
    /// Waits for the client's time-out, but 20 seconds at most.
    ///
    /// # Errors
    /// [`ClientError::Block`] with the service's refusal, [`ClientError::UnknownService`]. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn block_request(
        &self,
        service: BlockServiceId,
        request: BlockRequest,
        payload: Bytes,
    ) -> Result<(BlockReply, Bytes), ClientError> {
        let timeout = self.timeout.min(BLOCK_ATTEMPT * 4);
        self.inner
            .call_block(service, &request, payload, timeout)
            .await
    }
}

impl Inner {
    /// Sends one request, without retries. Records an unreachable service as failed.
    pub(crate) async fn call_block(
        &self,
        service: BlockServiceId,
        request: &BlockRequest,
        payload: impl Into<Payload>,
        timeout: Duration,
    ) -> Result<(BlockReply, Bytes), ClientError> {
        let asking = async {
            let target = self.target_of(service)?;
            let body = Bytes::from(encode(request));
            let rpc = self.cluster.rpc();
            let reply = rpc
                .call(target, MessageKind::Block, timeout, body, payload)
                .await
                .map_err(|error| self.record_failure(service, &error))?;
            let answer = self.decode_reply(service, &reply.body)?;
            Ok((answer, reply.payload))
        };
        fallible_step(|| request_name(service, request), asking).await
    }

    /// Sends one request whose reply payload fills `parts`. Returns no parts if its length differs.
    pub(crate) async fn call_block_into(
        &self,
        service: BlockServiceId,
        request: &BlockRequest,
        parts: Vec<BytesMut>,
        timeout: Duration,
    ) -> Result<(BlockReply, Option<Vec<BytesMut>>), ClientError> {
        let asking = async {
            let target = self.target_of(service)?;
            let body = Bytes::from(encode(request));
            let rpc = self.cluster.rpc();
            let filled = rpc
                .call_into(target, MessageKind::Block, timeout, body, parts)
                .await
                .map_err(|error| self.record_failure(service, &error))?;
            let answer = self.decode_reply(service, &filled.body)?;
            Ok((answer, filled.parts))
        };
        fallible_step(|| request_name(service, request), asking).await
    }

    /// The request for pages of a block. A restricted client proves that it has seen the extent.
    pub(crate) fn read_request(
        &self,
        service: BlockServiceId,
        block: BlockId,
        checksum: Checksum,
        pages: Range<u32>,
    ) -> BlockRequest {
        let (page, pages) = (pages.start, pages.end - pages.start);
        BlockRequest::Read {
            service,
            block,
            page,
            pages,
            checksum: self.places.is_some().then_some(checksum),
        }
    }

    fn target_of(&self, service: BlockServiceId) -> Result<Target, ClientError> {
        self.cluster.refresh_if_stale();
        let node = self.cluster.map().service(service).map(|info| info.node);
        let address = node.and_then(|node| self.cluster.address_of(node));
        let target = address.map(|address| Target {
            address,
            process: node,
        });
        target.ok_or_else(|| {
            self.cluster.refresh_soon();
            ClientError::UnknownService(service)
        })
    }

    fn record_failure(&self, service: BlockServiceId, error: &RpcError) -> ClientError {
        self.service_health
            .record_fault(service, ServiceFault::Failed);
        self.cluster.refresh_soon();
        no_answer(service, error)
    }

    fn decode_reply(
        &self,
        service: BlockServiceId,
        body: &[u8],
    ) -> Result<BlockReply, ClientError> {
        match decode::<BlockResult>(body) {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(refusal)) => {
                if refusal == BlockRefusal::WrongService {
                    self.cluster.refresh_soon();
                }
                Err(ClientError::Block { service, refusal })
            }
            Err(_) => Err(unexpected_reply(service)),
        }
    }
}

/// The name of a request in traces.
fn request_name(service: BlockServiceId, request: &BlockRequest) -> String {
    format!("disk {service} {}", request.kind())
}

/// The reply does not match the request.
pub(crate) fn unexpected_reply(service: BlockServiceId) -> ClientError {
    ClientError::Protocol {
        what: format!("block service {service}"),
    }
}

fn no_answer(service: BlockServiceId, error: &RpcError) -> ClientError {
    let what = format!("block service {service}");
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
