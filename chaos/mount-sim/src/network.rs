//! The network between one host and the cluster, which delays and loses messages.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::block::{
    BlockRefusal, BlockReply, BlockRequest, BlockResult, BlockWritten, BlocksWritten,
    PageChecksums, ReadBlock, WriteBlocks, WriteOrder,
};
use eggs_proto::cdc::{CdcOperation, CdcReply, CdcRequest};
use eggs_proto::damage::{DataEvent, RefusedWrite};
use eggs_proto::registry::{RegistryCall, RegistryReply};
use eggs_proto::shard::{MakeSubdirectory, NewDentry, ShardCall, ShardRequest};
use eggs_proto::{
    CallError, CallResult, Checksum, MessageKind, PAGE_BYTES, Statement, decode, encode,
};
use eggs_rpc::{Delivery, MemoryNetwork, Reply, Request, RpcError};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::cluster::SimCluster;
use crate::dice::{self, dawdle};
use crate::shard::DISK_KEY;

pub struct HostLink {
    host: u64,
    cluster: Arc<SimCluster>,
    /// No message passes before this time.
    cut_until: Mutex<Instant>,
    /// Whether some requests fail for good, before or after the shard has applied them.
    pub is_flaky: AtomicBool,
    /// Whether the host has told the registry of bytes that the cluster has not stored.
    pub has_reported_loss: AtomicBool,
}

impl fmt::Debug for HostLink {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "host {}", self.host)
    }
}

impl HostLink {
    pub fn new(host: u64, cluster: Arc<SimCluster>) -> Self {
        Self {
            host,
            cluster,
            cut_until: Mutex::new(Instant::now()),
            is_flaky: AtomicBool::new(false),
            has_reported_loss: AtomicBool::new(false),
        }
    }

    pub fn cut_off(&self, ms: u64) {
        tracing::info!("{self:?} is cut off for {ms} ms");
        *self.cut_until.lock() = Instant::now() + Duration::from_millis(ms);
    }

    /// Takes the time of one message.
    pub async fn travel(&self) {
        dawdle().await;
        let until = *self.cut_until.lock();
        tokio::time::sleep_until(until).await;
    }

    /// A real client gives up after 30 seconds, when its drafts have ended. This error makes it
    /// give up at once.
    fn maybe_fail(&self, address: SocketAddr) -> Result<(), RpcError> {
        if self.is_flaky.load(Ordering::Relaxed) && dice::percent(2) {
            let reason = "an injected fault".to_owned();
            return Err(RpcError::Version { address, reason });
        }
        Ok(())
    }

    async fn ask_shard(&self, address: SocketAddr, sent: Request) -> Result<Vec<u8>, RpcError> {
        let ShardCall { request, .. } = decode(&sent.body).expect("the client has encoded it");
        self.maybe_fail(address)?;
        let (cluster, kind) = (self.cluster.clone(), request.kind());
        // The server goes on if the client stops waiting.
        let served =
            tokio::spawn(async move { cluster.serve_request(request, sent.deadline.into()).await });
        let answer = served.await.expect("a panic ends the process");
        tracing::trace!("{self:?}: {kind} gets {:?}", answer.as_ref().map(drop));
        if dice::percent(2) {
            let delivery = Delivery::Unknown;
            return Err(RpcError::Closed { address, delivery });
        }
        self.maybe_fail(address)?;
        Ok(encode(&answer))
    }

    /// The only shard makes all directories, so it can do everything else alone.
    async fn ask_coordinator(&self, sent: Request) -> CallResult<CdcReply> {
        let Ok(CdcRequest::Run {
            id,
            operation:
                CdcOperation::MakeDirectory {
                    entry, attributes, ..
                },
        }) = decode(&sent.body)
        else {
            return Err(CallError::NotHosted);
        };
        let make = MakeSubdirectory {
            entry,
            attributes,
            reserved: None,
        };
        let served = self
            .cluster
            .serve_request(ShardRequest::change(id, make.into()), sent.deadline.into());
        let made = NewDentry::try_from(served.await?).expect("the reply fits the request");
        Ok(CdcReply::Made(made.inode))
    }

    fn ask_disk(&self, sent: Request, payload: &mut Bytes) -> BlockResult {
        let blocks = &mut self.cluster.shard.lock().blocks;
        match decode(&sent.body).expect("the client has encoded it") {
            BlockRequest::Write(WriteOrder { facts, .. }) => {
                blocks.insert(facts.block, sent.payload);
                let proof = DISK_KEY.sign(Statement::Written, &facts);
                Ok(BlockReply::Written(BlockWritten { proof }))
            }
            BlockRequest::WriteMany(WriteBlocks { orders }) => {
                let mut rest = sent.payload;
                let write = |WriteOrder { facts, .. }| {
                    blocks.insert(facts.block, rest.split_to(facts.size as usize));
                    Ok(DISK_KEY.sign(Statement::Written, &facts))
                };
                let proofs = orders.into_iter().map(write).collect();
                Ok(BlockReply::WrittenMany(BlocksWritten { proofs }))
            }
            BlockRequest::Read(ReadBlock {
                block, page, pages, ..
            }) => {
                let range = page as usize * PAGE_BYTES..(page + pages) as usize * PAGE_BYTES;
                *payload = blocks
                    .get(&block)
                    .ok_or(BlockRefusal::NotFound)?
                    .slice(range);
                let checksums = Checksum::of_pages(block, page, payload).collect();
                Ok(BlockReply::Pages(PageChecksums { checksums }))
            }
            _report => Ok(BlockReply::Noted),
        }
    }
}

impl MemoryNetwork for HostLink {
    fn exchange(&self, to: SocketAddr, sent: Request) -> BoxFuture<'_, Result<Reply, RpcError>> {
        Box::pin(async move {
            self.travel().await;
            let mut payload = Bytes::new();
            let body = match sent.kind {
                MessageKind::Shard => self.ask_shard(to, sent).await?,
                MessageKind::Cdc => encode(&self.ask_coordinator(sent).await),
                MessageKind::Block => encode(&self.ask_disk(sent, &mut payload)),
                MessageKind::Registry => {
                    let loss = DataEvent::Refused(RefusedWrite::ChangesLost);
                    let call: RegistryCall = decode(&sent.body).expect("the client has encoded it");
                    if call.request == loss.into() {
                        self.has_reported_loss.store(true, Ordering::Relaxed);
                    }
                    let map = self.cluster.shard.lock().map.clone();
                    encode(&CallResult::Ok(RegistryReply::Map(map)))
                }
                _other => encode(&CallResult::<()>::Err(CallError::NotHosted)),
            };
            self.travel().await;
            let body = body.into();
            Ok(Reply { body, payload })
        })
    }
}
