//! Handles block requests: finds the disk, runs the job on one of its threads, and counts.

use std::sync::OnceLock;
use std::sync::atomic::AtomicUsize;

use bytes::Bytes;
use eggs_block_store::{Disk, EraseOrder, PipePool, WriteOrder};
use eggs_cluster::ExpiringMap;
use eggs_cluster::access::{AuditLog, needs};
use eggs_proto::block::{BlockRefusal, BlockReply, BlockRequest, BlockResult};
use eggs_proto::hello::PeerRole;
use eggs_proto::settings::RateLimits;
use eggs_proto::{
    AdmissionVerdict, BlockId, BlockServiceId, CallError, CallResult, Checksum, ClientIdentity,
    Feature, FeatureLevel, LOCATE_BLOCKS_MAX, MessageKind, PAYLOAD_BYTES_MAX, Refusal,
    decode_request, encode,
};
use eggs_rpc::{Answer, Bulk, Handler, Peer, Request, clock};
use eggs_trace::{OpenStep, TraceContext, name_request};
use tokio::time::Instant;

use crate::disk_threads::{Overloaded, WorkKind};
use crate::identity_reads::IdentityReads;
use crate::latencies::TimedOperation;
use crate::memory_budget::MemoryBudget;
use crate::metrics::reason;
use crate::queued_request::QueuedRequest;
use crate::read::PageRequest;
use crate::{BlockMetrics, ServedDisks, reports, search};

/// Most bytes of repair that wait for a disk, or else one larger block. The rest of the memory for
/// writes stays with clients.
const REPAIR_WRITING_BYTES_MAX: u64 = 32 << 20;

/// Memory limits of the service. One block of the largest size always fits, even with lower limits.
#[derive(Clone, Copy, Debug)]
pub struct ServiceLimits {
    /// Most bytes of requests in memory. The RPC server enforces it.
    pub request_bytes_max: usize,
    /// Most bytes read from disks and not yet sent.
    pub reading_bytes_max: usize,
    /// Most bytes of blocks that wait for a disk. They also count as requests.
    pub writing_bytes_max: usize,
}

impl Default for ServiceLimits {
    fn default() -> Self {
        Self {
            request_bytes_max: 96 << 20,
            reading_bytes_max: PAYLOAD_BYTES_MAX as usize,
            writing_bytes_max: 96 << 20,
        }
    }
}

/// Handles block requests.
pub struct BlockService {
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
    /// Tells the feature level of the cluster.
    level: OnceLock<Box<dyn Fn() -> FeatureLevel + Send + Sync>>,
    /// Checksums of blocks that restricted clients read.
    pub(crate) checksums: ExpiringMap<(BlockServiceId, BlockId), Checksum>,
    pub(crate) audit: AuditLog,
}

type AdmissionRule = Box<dyn Fn(&ClientIdentity) -> (AdmissionVerdict, RateLimits) + Send + Sync>;

/// A reply and its pages.
pub(crate) type BlockResponse = (BlockReply, Bulk);

/// A job for one disk.
pub(crate) struct DiskTask<F> {
    pub service: BlockServiceId,
    pub work: WorkKind,
    pub deadline: Instant,
    pub run: F,
}

impl BlockService {
    /// Creates the service of these disks.
    pub fn new(disks: ServedDisks, metrics: BlockMetrics, limits: ServiceLimits) -> Self {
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
            level: OnceLock::new(),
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

    /// Uses the formats that the cluster's feature level permits, instead of the first ones.
    pub fn follow_level(&self, level: impl Fn() -> FeatureLevel + Send + Sync + 'static) {
        let _ = self.level.set(Box::new(level)); // the first one stays
    }

    async fn answer(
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
        let kind = kind(&message);
        if let Some(identity) = &peer.identity
            && !needs::permits_block(&message)
        {
            return (kind, Err(BlockRefusal::Denied(identity.name.clone())));
        }
        if !request.payload.is_empty() && !matches!(message, BlockRequest::Write { .. }) {
            return (kind, Err(BlockRefusal::Malformed));
        }
        (kind, self.dispatch(peer, message, request).await)
    }

    async fn dispatch(
        &self,
        peer: &Peer,
        message: BlockRequest,
        request: Request,
    ) -> Result<BlockResponse, BlockRefusal> {
        let Request {
            payload, deadline, ..
        } = request;
        match message {
            BlockRequest::Write {
                facts,
                expiry,
                certificate,
            } => {
                let order = WriteOrder {
                    facts,
                    expiry,
                    certificate,
                };
                self.write(peer, order, payload, deadline).await
            }
            BlockRequest::Read {
                service,
                block,
                page,
                pages,
            } => {
                let wanted = PageRequest {
                    service,
                    block,
                    page,
                    pages,
                };
                self.read(peer, wanted, deadline).await
            }
            BlockRequest::ReadKnown {
                service,
                block,
                checksum,
                page,
                pages,
            } => {
                let wanted = PageRequest {
                    service,
                    block,
                    page,
                    pages,
                };
                self.read_known(peer, wanted, checksum, deadline).await
            }
            BlockRequest::Erase {
                facts,
                write_expiry,
                certificate,
            } => {
                let order = EraseOrder {
                    facts,
                    write_expiry,
                    certificate,
                };
                let (service, block) = (facts.service, facts.block);
                let served = self.disks.get(service).cloned();
                let run = move |disk: &Disk| {
                    let proof = disk.erase(&order, clock::earliest_date())?;
                    if let Some(served) = served {
                        served.damage.erased(block);
                    }
                    Ok((BlockReply::Erased { proof }, Bulk::default()))
                };
                self.run(DiskTask {
                    service,
                    work: WorkKind::Write,
                    deadline,
                    run,
                })
                .await
            }
            BlockRequest::Check { service, block } => {
                let run = move |disk: &Disk| {
                    let found = disk.check(block)?;
                    let (checksum, size) = (found.checksum, found.size);
                    Ok((BlockReply::Checked { checksum, size }, Bulk::default()))
                };
                self.run(DiskTask {
                    service,
                    work: WorkKind::Scrub,
                    deadline,
                    run,
                })
                .await
            }
            BlockRequest::List {
                service,
                after,
                limit,
            } => {
                let job = move |disk: &Disk| {
                    let list = disk.list(after, limit)?;
                    let (blocks, more) = (list.blocks, list.more);
                    Ok(BlockReply::Blocks { blocks, more })
                };
                self.run_for_server(peer, (service, deadline), job).await
            }
            BlockRequest::Describe { service, blocks } => {
                let job = move |disk: &Disk| search::describe(disk, &blocks);
                self.run_for_server(peer, (service, deadline), job).await
            }
            BlockRequest::StoreForwards { service, forwards } => {
                let job =
                    move |disk: &Disk| disk.store_forwards(&forwards).map(|()| BlockReply::Noted);
                self.run_for_server(peer, (service, deadline), job).await
            }
            BlockRequest::ReadForwards { service, from } => {
                let job = move |disk: &Disk| search::read_forwards(disk, from);
                self.run_for_server(peer, (service, deadline), job).await
            }
            BlockRequest::Locate { service, blocks } => {
                self.locate(peer, service, blocks, deadline).await
            }
            BlockRequest::Report {
                service,
                block,
                file,
                offset,
            } => {
                let heard =
                    reports::receive(&self.disks, &self.metrics, (service, block), (file, offset))?;
                Ok((heard, Bulk::default()))
            }
            BlockRequest::Damaged { service } => {
                if peer.role != PeerRole::Server {
                    return Err(BlockRefusal::Forbidden);
                }
                self.disks.get(service).ok_or(BlockRefusal::WrongService)?;
                let damaged = reports::damaged(&self.disks, &self.turn);
                Ok((damaged, Bulk::default()))
            }
        }
    }

    async fn locate(
        &self,
        peer: &Peer,
        service: BlockServiceId,
        blocks: Vec<BlockId>,
        deadline: Instant,
    ) -> Result<BlockResponse, BlockRefusal> {
        if peer.role != PeerRole::Server {
            return Err(BlockRefusal::Forbidden);
        }
        if blocks.len() > LOCATE_BLOCKS_MAX {
            return Err(BlockRefusal::Malformed);
        }
        let run = move |disk: &Disk| {
            let positions = blocks
                .iter()
                .map(|block| disk.position(*block).unwrap_or(0))
                .collect();
            Ok((BlockReply::Positions { positions }, Bulk::default()))
        };
        self.run(DiskTask {
            service,
            work: WorkKind::Scrub,
            deadline,
            run,
        })
        .await
    }

    async fn write(
        &self,
        peer: &Peer,
        order: WriteOrder,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<BlockResponse, BlockRefusal> {
        let service = order.facts.service;
        let bytes = payload.len() as u64;
        // The payload is in memory already. Without this limit, a slow disk would take the memory
        // of the others.
        let work = WorkKind::Write.asked_by(peer.role);
        let share = self.writing.try_take(service, bytes)?;
        let of_repair = (work == WorkKind::Repair)
            .then(|| (self.repair_writing).try_take(service, bytes.min(REPAIR_WRITING_BYTES_MAX)))
            .transpose()?;
        let date = clock::date_for_certificate(order.expiry, deadline).await;
        let level = self.level.get().map(|level| level()).unwrap_or_default();
        let run = move |disk: &Disk| {
            let _held_until_written = (share, of_repair);
            if level.permits(&Feature::PACKS) {
                disk.allow_packs();
            }
            let proof = disk.write(&order, &payload, date)?;
            Ok((BlockReply::Written { proof }, Bulk::default()))
        };
        let answer = self
            .run(DiskTask {
                service,
                work,
                deadline,
                run,
            })
            .await?;
        self.metrics.written.inc_by(bytes);
        Ok(answer)
    }

    /// Runs a task on a thread of its disk. Fails at the deadline, or if the disk is stuck.
    pub(crate) async fn run<F>(&self, task: DiskTask<F>) -> Result<BlockResponse, BlockRefusal>
    where
        F: FnOnce(&Disk) -> Result<BlockResponse, eggs_block_store::StoreError> + Send + 'static,
    {
        let DiskTask {
            service,
            work,
            deadline,
            run,
        } = task;
        let served = self.disks.get(service).ok_or(BlockRefusal::WrongService)?;
        let disk = served.clone();
        let waiting = OpenStep::begin(|| "wait for a thread of the disk".to_owned());
        let request = TraceContext::current();
        let run = move || {
            waiting.end();
            let started = Instant::now();
            let result = request.run(|| {
                let step = OpenStep::begin(|| "access the disk".to_owned());
                let result = run(&disk.disk);
                step.end_with(&result);
                result
            });
            // Refusals take no time and would distort the latencies.
            if let (Ok(_), Some(kind)) = (&result, timed(work)) {
                disk.latencies.record(kind, started.elapsed());
            }
            result.map_err(BlockRefusal::from)
        };
        let waiting = QueuedRequest { work, deadline };
        waiting.run(&served.pool, run).await
    }
}

impl From<Overloaded> for BlockRefusal {
    fn from(_: Overloaded) -> Self {
        Self::Overloaded
    }
}

impl Handler for BlockService {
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
        let (kind, result) = self.answer(peer, request).await;
        if let Err(denial @ BlockRefusal::Denied(_)) = &result {
            self.audit.denied(peer, kind, denial);
        }
        let labels = [("kind", kind)];
        self.metrics.requests.get_or_create(&labels).inc();
        let seconds = started.elapsed().as_secs_f64();
        self.metrics.seconds.get_or_create(&labels).observe(seconds);
        let (result, payload): (BlockResult, Bulk) = match result {
            Ok((reply, payload)) => (Ok(reply), payload),
            Err(refusal) => {
                let labels = [("reason", reason(&refusal))];
                self.metrics.refusals.get_or_create(&labels).inc();
                if refusal.is_suspicious() {
                    peer.complain(&refusal);
                }
                (Err(refusal), Bulk::default())
            }
        };
        Answer {
            body: encode(&result).into(),
            payload,
        }
    }

    fn admit(&self, identity: &ClientIdentity) -> AdmissionVerdict {
        let rule = self.admission.get();
        rule.map_or(AdmissionVerdict::NotReady, |rule| rule(identity).0)
    }

    fn limits(&self, identity: &ClientIdentity) -> RateLimits {
        let rule = self.admission.get();
        rule.map(|rule| rule(identity).1).unwrap_or_default()
    }
}

/// How the latency of this kind of work is recorded, if at all.
const fn timed(work: WorkKind) -> Option<TimedOperation> {
    match work {
        WorkKind::Read => Some(TimedOperation::Read),
        WorkKind::Write => Some(TimedOperation::Write),
        WorkKind::Background | WorkKind::Repair | WorkKind::Scrub => None,
    }
}

const fn kind(message: &BlockRequest) -> &'static str {
    match message {
        BlockRequest::Write { .. } => "write",
        BlockRequest::Read { .. } | BlockRequest::ReadKnown { .. } => "read",
        BlockRequest::Erase { .. } => "erase",
        BlockRequest::Check { .. } => "check",
        BlockRequest::List { .. } => "list",
        BlockRequest::Locate { .. } => "locate",
        BlockRequest::Describe { .. } => "describe",
        BlockRequest::StoreForwards { .. } | BlockRequest::ReadForwards { .. } => "forwards",
        BlockRequest::Report { .. } => "report",
        BlockRequest::Damaged { .. } => "damaged",
    }
}

/// Updates the gauges of the disks.
pub(crate) fn show(metrics: &BlockMetrics, disks: &ServedDisks) {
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
        let pace = served.pace();
        let label = [("disk", served.name)];
        let p95 = |of: eggs_proto::registry::Latency| i64::from(of.p95_us);
        metrics.read_p95.get_or_create(&label).set(p95(pace.reads));
        metrics
            .write_p95
            .get_or_create(&label)
            .set(p95(pace.writes));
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
