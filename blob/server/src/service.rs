//! Handles block requests: finds the disk, runs the job on one of its threads, and counts.

use std::sync::OnceLock;
use std::sync::atomic::AtomicUsize;

use bytes::Bytes;
use eggs_authorize::AuditLog;
use eggs_authorize::access::needs;
use eggs_block_store::{BlockList, Disk, EraseOrder, PipePool, WriteOrder};
use eggs_cluster::ExpiringMap;
use eggs_proto::block::{
    BlockChecked, BlockErased, BlockPage, BlockRange, BlockRefusal, BlockReply, BlockRequest,
    BlockResult, BlockWritten, BlocksWritten, CheckBlock, DescribeBlocks, EraseBlock, ListBlocks,
    ListDamagedBlocks, LocateBlocks, ReadBlock, ReadBlocks, ReadForwards, ReportBlock,
    StoreForwards, WriteBlocks,
};
use eggs_proto::hello::PeerRole;
use eggs_proto::settings::RateLimits;
use eggs_proto::{
    AdmissionVerdict, BlockId, CallError, CallResult, Checksum, ClientIdentity, DiskId, MacTag,
    MessageKind, PAYLOAD_BYTES_MAX, Refusal, WRITE_BLOCKS_MAX, decode_request, encode,
};
use eggs_rpc::{Answer, Bulk, Handler, Peer, Request, clock};
use eggs_trace::name_request;
use tokio::time::Instant;

use crate::disk_threads::WorkKind::{Background, Scrub};
use crate::disk_threads::{Overloaded, WorkKind};
use crate::identity_reads::IdentityReads;
use crate::memory_budget::MemoryBudget;
use crate::metrics::refusal_label;
use crate::{BlockMetrics, ServedDisks, reports, search};

/// Most bytes of repair that wait for a disk, or else one larger block. The rest of the memory for
/// writes stays with clients.
const REPAIR_WRITING_BYTES_MAX: u64 = 32 << 20;

/// Memory limits of the disk. One block of the largest size always fits, even with lower limits.
#[derive(Clone, Copy, Debug)]
pub struct DiskLimits {
    /// Most bytes of requests in memory. The RPC server enforces it.
    pub request_bytes_max: usize,
    /// Most bytes read from disks and not yet sent.
    pub reading_bytes_max: usize,
    /// Most bytes of blocks that wait for a disk. They also count as requests.
    pub writing_bytes_max: usize,
}

impl Default for DiskLimits {
    fn default() -> Self {
        Self {
            request_bytes_max: 96 << 20,
            reading_bytes_max: PAYLOAD_BYTES_MAX as usize,
            writing_bytes_max: 96 << 20,
        }
    }
}

/// Handles block requests.
pub struct BlockServer {
    pub(crate) disks: ServedDisks,
    pub(crate) reading: MemoryBudget,
    /// Reads for repair wait longer, so they must not hold the memory of clients.
    pub(crate) repairing: MemoryBudget,
    pub(crate) identity_reads: IdentityReads,
    pub(crate) pipes: PipePool,
    writing: MemoryBudget,
    /// The part of `writing` that repair may hold.
    repair_writing: MemoryBudget,
    pub(crate) metrics: BlockMetrics,
    /// The disk with which the next list of damage starts.
    turn: AtomicUsize,
    /// Decides which restricted clients may connect.
    admission: OnceLock<AdmissionRule>,
    /// Checksums of blocks that restricted clients read.
    pub(crate) checksums: ExpiringMap<(DiskId, BlockId), Checksum>,
    pub(crate) audit: AuditLog,
}

type AdmissionRule = Box<dyn Fn(&ClientIdentity) -> (AdmissionVerdict, RateLimits) + Send + Sync>;

pub(crate) type BlockResponse = (BlockReply, Bulk);

impl BlockServer {
    pub fn new(disks: ServedDisks, metrics: BlockMetrics, limits: DiskLimits) -> Self {
        Self {
            disks,
            // The largest block has to fit, or it could never be read.
            reading: MemoryBudget::new(
                limits.reading_bytes_max.max(PAYLOAD_BYTES_MAX as usize) as u64
            ),
            repairing: MemoryBudget::new(PAYLOAD_BYTES_MAX.into()),
            identity_reads: IdentityReads::new(),
            pipes: PipePool::default(),
            writing: MemoryBudget::new(
                limits.writing_bytes_max.max(PAYLOAD_BYTES_MAX as usize) as u64
            ),
            repair_writing: MemoryBudget::new(REPAIR_WRITING_BYTES_MAX),
            metrics,
            turn: AtomicUsize::default(),
            admission: OnceLock::new(),
            checksums: ExpiringMap::default(),
            audit: AuditLog::default(),
        }
    }

    /// Lets restricted clients connect from now on, if `rule` accepts them. It also gives their
    /// limits.
    pub fn admit_restricted(
        &self,
        rule: impl Fn(&ClientIdentity) -> (AdmissionVerdict, RateLimits) + Send + Sync + 'static,
    ) {
        let _ = self.admission.set(Box::new(rule)); // the first one stays
    }

    async fn answer_request(
        &self,
        peer: &Peer,
        request: Request,
    ) -> (&'static str, Result<BlockResponse, BlockRefusal>) {
        let message = match decode_request::<BlockRequest>(&request.body) {
            Ok(message) => message,
            Err(CallError::Refused(Refusal::Unsupported)) => {
                return ("unknown", Err(BlockRefusal::Unsupported));
            }
            Err(_) => return ("malformed", Err(BlockRefusal::Malformed)),
        };
        name_request(message.kind());
        let kind = request_label(&message);
        if let Some(identity) = &peer.identity
            && !needs::permits_block(&message)
        {
            return (kind, Err(BlockRefusal::Denied(identity.name.clone())));
        }
        if !request.payload.is_empty()
            && !matches!(message, BlockRequest::Write(_) | BlockRequest::WriteMany(_))
        {
            return (kind, Err(BlockRefusal::Malformed));
        }
        (kind, self.dispatch_request(peer, message, request).await)
    }

    async fn dispatch_request(
        &self,
        peer: &Peer,
        message: BlockRequest,
        request: Request,
    ) -> Result<BlockResponse, BlockRefusal> {
        let Request {
            payload, deadline, ..
        } = request;
        let disk = |disk_id| self.disks.get(disk_id).ok_or(BlockRefusal::WrongDisk);
        let disk_for_server = |disk_id| match peer.role {
            PeerRole::Server => disk(disk_id),
            PeerRole::Client => Err(BlockRefusal::Forbidden),
        };
        let reply = match message {
            BlockRequest::Write(WriteOrder {
                facts,
                expiry,
                capability,
            }) => {
                let order = WriteOrder {
                    facts,
                    expiry,
                    capability,
                };
                let written = self.write_blocks(peer, vec![order], payload, deadline);
                let proof = written.await?.swap_remove(0)?;
                BlockReply::Written(BlockWritten { proof })
            }
            BlockRequest::WriteMany(WriteBlocks { orders }) => {
                let proofs = self.write_blocks(peer, orders, payload, deadline).await?;
                proofs
                    .iter()
                    .flat_map(|it| it.as_ref().err())
                    .for_each(|it| self.count_refusal(peer, it));
                BlockReply::WrittenMany(BlocksWritten { proofs })
            }
            BlockRequest::Read(ReadBlock {
                disk_id,
                block,
                page,
                pages,
                checksum,
            }) => {
                let ranges = vec![BlockRange {
                    block,
                    page,
                    pages,
                    checksum,
                }];
                return self.read_blocks(peer, disk_id, ranges, deadline).await;
            }
            BlockRequest::ReadMany(ReadBlocks { disk_id, ranges }) => {
                return self.read_blocks(peer, disk_id, ranges, deadline).await;
            }
            BlockRequest::Erase(EraseBlock {
                facts,
                write_expiry,
                capability,
            }) => {
                let order = EraseOrder {
                    facts,
                    write_expiry,
                    capability,
                };
                let served = disk(facts.disk_id)?;
                let damage = served.damage.clone();
                let job = move |disk: &Disk| {
                    let proof = disk.erase(&order)?;
                    damage.forget_block(facts.block);
                    Ok(BlockReply::Erased(BlockErased { proof }))
                };
                served.run_job(WorkKind::Write, deadline, job).await?
            }
            BlockRequest::Check(CheckBlock { disk_id, block }) => {
                let job = move |disk: &Disk| disk.check_block(block);
                let found = disk(disk_id)?.run_job(Scrub, deadline, job).await?;
                let (checksum, size) = (found.checksum, found.size);
                BlockReply::Checked(BlockChecked { checksum, size })
            }
            BlockRequest::List(ListBlocks {
                disk_id,
                after,
                limit,
            }) => {
                let served = disk_for_server(disk_id)?;
                let job = move |disk: &Disk| disk.list_blocks(after, limit);
                let BlockList { blocks, more } = served.run_job(Background, deadline, job).await?;
                BlockReply::Blocks(BlockPage { blocks, more })
            }
            BlockRequest::Describe(DescribeBlocks { disk_id, blocks }) => {
                let served = disk_for_server(disk_id)?;
                let job = move |disk: &Disk| search::describe_blocks(disk, &blocks);
                served.run_job(Background, deadline, job).await?
            }
            BlockRequest::StoreForwards(StoreForwards { disk_id, forwards }) => {
                let served = disk_for_server(disk_id)?;
                let job = move |disk: &Disk| disk.store_forwards(&forwards);
                served.run_job(Background, deadline, job).await?;
                BlockReply::Noted
            }
            BlockRequest::ReadForwards(ReadForwards { disk_id, from }) => {
                let served = disk_for_server(disk_id)?;
                let job = move |disk: &Disk| search::read_forwards(disk, from);
                served.run_job(Background, deadline, job).await?
            }
            BlockRequest::Locate(LocateBlocks { disk_id, blocks }) => {
                let served = disk_for_server(disk_id)?;
                let job = move |disk: &Disk| search::locate_blocks(disk, &blocks);
                served.run_job(Scrub, deadline, job).await?
            }
            BlockRequest::Report(ReportBlock {
                disk_id,
                block,
                file,
                offset,
            }) => reports::receive_report(disk(disk_id)?, &self.metrics, block, (file, offset))?,
            BlockRequest::Damaged(ListDamagedBlocks { disk_id }) => {
                disk_for_server(disk_id)?;
                reports::list_damaged(&self.disks, &self.turn)
            }
        };
        Ok((reply, Bulk::default()))
    }

    /// Returns one result for each order.
    async fn write_blocks(
        &self,
        peer: &Peer,
        orders: Vec<WriteOrder>,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Vec<Result<MacTag, BlockRefusal>>, BlockRefusal> {
        let latest = orders.iter().copied().max_by_key(|order| order.expiry);
        let order = latest
            .filter(|_| orders.len() <= WRITE_BLOCKS_MAX)
            .ok_or(BlockRefusal::Malformed)?;
        let (disk_id, written) = (order.facts.disk_id, self.metrics.written.clone());
        let bytes = payload.len() as u64;
        // The payload is in memory already. Without this limit, a slow disk would take the memory
        // of the others.
        let work = WorkKind::Write.for_role(peer.role);
        let reservation = self.writing.try_reserve(disk_id, bytes)?;
        let of_repair = (work == WorkKind::Repair)
            .then(|| {
                (self.repair_writing).try_reserve(disk_id, bytes.min(REPAIR_WRITING_BYTES_MAX))
            })
            .transpose()?;
        let date = clock::date_for_capability(order.expiry, deadline).await;
        let run = move |disk: &Disk| {
            let _held_until_written = (reservation, of_repair);
            disk.allow_packs();
            let mut results = disk.write_many(&split_payload(&orders, &payload), date);
            if let [Err(_)] = results[..] {
                results.swap_remove(0)?; // a refusal does not count in the latencies
            }
            let stored = results.iter().zip(&orders).filter(|(it, _)| it.is_ok());
            written.inc_by(stored.map(|(_, order)| order.facts.size).sum());
            Ok(results.into_iter().map(|it| Ok(it?)).collect())
        };
        let served = self.disks.get(disk_id).ok_or(BlockRefusal::WrongDisk)?;
        served.run_job(work, deadline, run).await
    }

    fn count_refusal(&self, peer: &Peer, refusal: &BlockRefusal) {
        let labels = [("reason", refusal_label(refusal))];
        self.metrics.refusals.get_or_create(&labels).inc();
        if refusal.is_suspicious() {
            peer.log_violation(refusal);
        }
    }
}

/// Gives each order its bytes, and the last one all that are left. The disk checks their lengths.
fn split_payload<'a>(
    orders: &'a [WriteOrder],
    mut rest: &'a [u8],
) -> Vec<(&'a WriteOrder, &'a [u8])> {
    let mut blocks = Vec::with_capacity(orders.len());
    for order in orders {
        let is_last = blocks.len() + 1 == orders.len();
        let parts = rest
            .split_at_checked(order.facts.size as usize)
            .filter(|_| !is_last);
        let (block, later) = parts.unwrap_or((rest, &[]));
        blocks.push((order, block));
        rest = later;
    }
    blocks
}

impl From<Overloaded> for BlockRefusal {
    fn from(_: Overloaded) -> Self {
        Self::Overloaded
    }
}

impl Handler for BlockServer {
    async fn handle(&self, peer: &Peer, request: Request) -> Answer {
        if request.kind != MessageKind::Block {
            let refusal: CallResult<()> = Err(match request.kind {
                MessageKind::Unknown => Refusal::Unsupported.into(),
                _served_elsewhere => CallError::NotHosted,
            });
            return Answer {
                body: encode(&refusal).into(),
                payload: Bulk::default(),
            };
        }
        let started = Instant::now();
        let (kind, result) = self.answer_request(peer, request).await;
        if let Err(denial @ BlockRefusal::Denied(_)) = &result {
            self.audit.log_denial(peer, kind, denial);
        }
        let labels = [("kind", kind)];
        self.metrics.requests.get_or_create(&labels).inc();
        let seconds = started.elapsed().as_secs_f64();
        self.metrics.seconds.get_or_create(&labels).observe(seconds);
        let (result, payload): (BlockResult, Bulk) = match result {
            Ok((reply, payload)) => (Ok(reply), payload),
            Err(refusal) => {
                self.count_refusal(peer, &refusal);
                (Err(refusal), Bulk::default())
            }
        };
        Answer {
            body: encode(&result).into(),
            payload,
        }
    }

    fn admit_client(&self, identity: &ClientIdentity) -> AdmissionVerdict {
        let rule = self.admission.get();
        rule.map_or(AdmissionVerdict::NotReady, |rule| rule(identity).0)
    }

    fn limits_of(&self, identity: &ClientIdentity) -> RateLimits {
        let rule = self.admission.get();
        rule.map(|rule| rule(identity).1).unwrap_or_default()
    }
}

const fn request_label(message: &BlockRequest) -> &'static str {
    match message {
        BlockRequest::Write(_) | BlockRequest::WriteMany(_) => "write",
        BlockRequest::Read(_) | BlockRequest::ReadMany(_) => "read",
        BlockRequest::Erase(_) => "erase",
        BlockRequest::Check(_) => "check",
        BlockRequest::List(_) => "list",
        BlockRequest::Locate(_) => "locate",
        BlockRequest::Describe(_) => "describe",
        BlockRequest::StoreForwards(_) | BlockRequest::ReadForwards(_) => "forwards",
        BlockRequest::Report(_) => "report",
        BlockRequest::Damaged(_) => "damaged",
    }
}

pub(crate) fn update_gauges(metrics: &BlockMetrics, disks: &ServedDisks) {
    let usages: Vec<_> = disks.all().filter_map(|served| served.usage()).collect();
    let sum = |part: fn(&eggs_block_store::DiskUsage) -> u64| {
        i64::try_from(usages.iter().map(part).sum::<u64>()).unwrap_or(i64::MAX)
    };
    metrics.capacity.set(sum(|usage| usage.capacity_bytes));
    metrics.available.set(sum(|usage| usage.available_bytes));
    metrics.used.set(sum(|usage| usage.used_bytes));
    metrics.stored.set(sum(|usage| usage.blocks));
    metrics.tombstones.set(sum(|usage| usage.tombstones));
    metrics.io_errors.set(sum(|usage| usage.io_errors));
    for served in disks.all() {
        let latencies = served.latencies();
        let label = [("disk", served.name)];
        let p95 = |of: eggs_proto::registry::Latency| i64::from(of.p95_us);
        metrics
            .read_p95
            .get_or_create(&label)
            .set(p95(latencies.reads));
        metrics
            .write_p95
            .get_or_create(&label)
            .set(p95(latencies.writes));
    }
    let damaged: usize = disks.all().map(|served| served.damage.len()).sum();
    metrics
        .damaged
        .set(i64::try_from(damaged).unwrap_or(i64::MAX));
    metrics.fenced.set(sum(|usage| u64::from(usage.fenced)));
    metrics
        .left_out
        .set(i64::try_from(disks.left_out()).unwrap_or(i64::MAX));
}
