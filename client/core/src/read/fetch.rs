//! Fetching a part of an extent: executes the decisions of [`HedgedRead`].

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use eggs_cluster::Deadline;
use eggs_proto::block::{BlockRequest, PageChecksums, ReadBlocks};
use eggs_proto::{BlockState, Checksum, ExtentBlock, ExtentLayout, InodeId, PAGE_BYTES};
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::{Instant, sleep};

use super::assemble::assemble_bytes;
use super::hedged_read::{HedgedRead, PageFetch, ReadProgress};
use super::page_range::PageRange;
use super::page_store::{PageBuffers, PageVerdict};
use super::plan::{SourceQuality, wanted_pages};
use super::slots::ReadSlots;
use crate::disks::DiskClient;
use crate::disks::{DiskFault, DiskStatus, probe_disk};
use crate::disks::{ExtentPosition, RefusedRead};
use crate::error::ClientError;
use crate::flow::{IdleDeadline, LOOK_PERIOD, Lateness, LinkTransfer};
use crate::raw::BLOCK_ATTEMPT;

/// Whole pages of an extent.
#[derive(Clone, Copy)]
pub(super) struct ExtentPart<'a> {
    pub(super) place: ExtentPosition,
    pub(super) layout: ExtentLayout,
    pub(super) blocks: &'a [ExtentBlock],
    /// First byte in the extent, at a page boundary.
    pub(super) from: u64,
    /// End in the extent (exclusive), at a page boundary.
    pub(super) to: u64,
}

/// Why the pages cannot be read.
#[derive(Clone, Debug)]
pub(super) struct ReadFailure {
    pub(super) usable: usize,
    /// True if some disks were unreachable, so that a retry may succeed.
    pub(super) may_recover: bool,
    /// The deadline of the read, if the progress of other blocks has moved it.
    pub(super) deadline: Option<Deadline>,
}

impl From<eggs_erasure::CodingError> for ReadFailure {
    fn from(_: eggs_erasure::CodingError) -> Self {
        Self {
            usable: 0,
            may_recover: false,
            deadline: None,
        }
    }
}

impl ReadFailure {
    /// Converts to the error for an extent of a file.
    pub(super) fn into_error(
        self,
        file: InodeId,
        offset: u64,
        layout: &ExtentLayout,
    ) -> ClientError {
        if !self.may_recover {
            return ClientError::Damaged { file, offset };
        }
        ClientError::TooFewBlocks {
            file,
            offset,
            found: self.usable,
            needed: usize::from(layout.scheme.data),
        }
    }
}

pub(super) struct ReadPages {
    /// Whole pages.
    pub(super) pages: BytesMut,
    /// True if a block was not available where the layout says. It may have moved since.
    pub(super) may_have_moved: bool,
}

/// Pages of a block, and their checksums.
type FetchedPages = (Vec<Checksum>, PageBuffers);

/// The result of one request, which may have asked for several blocks of its disk.
struct FetchResult {
    fetches: Vec<PageFetch>,
    result: Result<Vec<FetchedPages>, ClientError>,
}

/// Reads and verifies pages into `memory`, which has exactly the right capacity.
pub(super) async fn read_part(
    disks: &Arc<DiskClient>,
    part: ExtentPart<'_>,
    memory: BytesMut,
    deadline: Deadline,
) -> Result<ReadPages, ReadFailure> {
    let mut blocks = Cow::from(part.blocks);
    if let (1, Some(first)) = (part.layout.scheme.data, part.blocks.first()) {
        // All blocks are copies. Each client begins with another one.
        let preferred = disks.preferred_copy(first.block, blocks.len());
        blocks.to_mut().rotate_left(preferred);
    }
    let quality = |block| source_quality(disks, block);
    let source_quality = blocks.iter().map(quality).collect();
    let wants = wanted_pages(&part.layout, part.from, part.to);
    let hedged_read = HedgedRead::new(part.layout, wants, source_quality);
    let mut slots = ReadSlots::split_memory(part.layout, part.from, part.to, memory);
    let place = part.place;
    let hedged_read = fetch_pages(disks, place, &blocks, hedged_read, &mut slots, deadline).await?;
    let may_have_moved = hedged_read.may_have_moved();
    let pages = assemble_bytes(hedged_read, slots)?;
    Ok(ReadPages {
        pages,
        may_have_moved,
    })
}

/// Sends requests until every wanted page is available or decodable.
pub(super) async fn fetch_pages(
    disks: &Arc<DiskClient>,
    place: ExtentPosition,
    blocks: &[ExtentBlock],
    mut hedged_read: HedgedRead,
    slots: &mut ReadSlots,
    deadline: Deadline,
) -> Result<HedgedRead, ReadFailure> {
    let (mut may_recover, mut may_merge) = (false, true);
    let deadline = IdleDeadline::new(deadline);
    let (mut fetches, mut transfers, mut slow) = (FuturesUnordered::new(), Vec::new(), Vec::new());
    let hedge_after = disks.latencies.hedge_after();
    let hedge = sleep(hedge_after);
    tokio::pin!(hedge);
    loop {
        let disk_of = |fetch: &PageFetch| blocks.get(usize::from(fetch.index)).map(|it| it.disk_id);
        let is_one_request = |a: &PageFetch, b: &PageFetch| may_merge && disk_of(a) == disk_of(b);
        for new in hedged_read.next_fetches().chunk_by(is_one_request) {
            let pieces = new.iter().map(|it| buffers_for(&hedged_read, slots, *it));
            let pieces = pieces.collect();
            let pages: u64 = new.iter().map(|it| u64::from(it.range.len())).sum();
            let transfer = Arc::new(disks.downloads.prepare_transfer(pages * PAGE_BYTES as u64));
            transfers.extend(new.iter().map(|it| (it.index, Arc::downgrade(&transfer))));
            let new = new.to_vec();
            fetches.push(fetch_blocks(
                disks, blocks, new, pieces, transfer, &deadline,
            ));
        }
        match hedged_read.progress() {
            ReadProgress::Enough => break,
            ReadProgress::Waiting => {}
            ReadProgress::Lost { usable } => {
                return Err(ReadFailure {
                    usable,
                    may_recover,
                    deadline: Some(deadline.get()),
                });
            }
        }
        tokio::select! {
            biased;
            Some(finished) = fetches.next() => {
                let FetchResult { fetches: asked, result } = finished;
                match result {
                    // The refusal does not say which block it is about, so ask for each one.
                    Err(ClientError::Block { refusal, .. })
                        if asked.len() > 1 && RefusedRead::from(&refusal).blames_block =>
                    {
                        asked.into_iter().for_each(|fetch| hedged_read.withdraw(fetch));
                        may_merge = false;
                    }
                    result => {
                        let mut pages = result.map(Vec::into_iter);
                        for fetch in asked {
                            let own = pages.as_mut().map(|it| it.next().unwrap_or_default());
                            may_recover |=
                                process_result(disks, place, blocks, &mut hedged_read, fetch, own);
                        }
                    }
                }
            }
            () = &mut hedge => {
                let running = transfers.iter().filter_map(|(index, it)| Some((*index, it.upgrade()?)));
                slow.extend(hedge_late(&mut hedged_read, running, hedge_after));
                hedge.as_mut().reset(Instant::now() + LOOK_PERIOD / 2);
            }
        }
    }
    for index in hedged_read.late_blocks() {
        if let Some(block) = blocks.get(usize::from(index)) {
            if slow.contains(&index) {
                disks.suspect_slow_link(block.disk_id);
            } else if disks.downloads.is_bottleneck() {
                // The link may have lost packets, and reading around a disk takes more of it. So
                // the disk is avoided only if it does not answer a probe either.
                probe_disk(disks, block.disk_id, block.block, block.checksum);
                continue;
            }
            disks.health.record_fault(block.disk_id, DiskFault::Slow);
        }
    }
    drop(fetches);
    Ok(hedged_read)
}

/// Marks the blocks whose transfers are late. Returns those of them whose bytes still move.
fn hedge_late<'a>(
    hedged_read: &mut HedgedRead,
    running: impl Iterator<Item = (u8, Arc<LinkTransfer<'a>>)>,
    least: Duration,
) -> Vec<u8> {
    let mut slow = Vec::new();
    for (index, transfer) in running {
        match transfer.lateness(least) {
            Lateness::Silent => hedged_read.mark_late(index),
            Lateness::Slow if !hedged_read.is_late(index) && transfer.take_hedge() => {
                hedged_read.mark_late(index);
                slow.push(index);
            }
            Lateness::Slow | Lateness::OnTime => {}
        }
    }
    slow
}

pub(super) fn source_quality(disks: &Arc<DiskClient>, block: &ExtentBlock) -> SourceQuality {
    match block.state {
        BlockState::Stored => {}
        BlockState::Damaged => return SourceQuality::LastResort,
        BlockState::Pending | BlockState::Missing => return SourceQuality::Gone,
    }
    let map = disks.cluster.map();
    let takes_reads = map
        .disk(block.disk_id)
        .is_some_and(|info| info.state.takes_reads());
    if !takes_reads {
        return SourceQuality::LastResort;
    }
    rate_source(disks, block)
}

/// Rates a readable block by the health of its disk.
pub(super) fn rate_source(disks: &Arc<DiskClient>, block: &ExtentBlock) -> SourceQuality {
    match disks.health.status(block.disk_id) {
        DiskStatus::Trusted => SourceQuality::Good,
        DiskStatus::Suspected => SourceQuality::LastResort,
        DiskStatus::ProbeDue => {
            probe_disk(disks, block.disk_id, block.block, block.checksum);
            SourceQuality::LastResort
        }
    }
}

/// Returns memory for a request: the reader's own, unless another request already fills it.
fn buffers_for(hedged_read: &HedgedRead, slots: &mut ReadSlots, fetch: PageFetch) -> PageBuffers {
    let PageFetch { index, range } = fetch;
    let wanted = hedged_read
        .wants
        .get(&index)
        .filter(|wanted| range.covers(**wanted));
    let slots = wanted.and_then(|wanted| Some((wanted, slots.take_slots(index)?)));
    match slots {
        Some((wanted, slots)) => {
            PageBuffers::around_slots(slots, wanted.first - range.first, range.end - wanted.end)
        }
        None => PageBuffers::allocate(range.len()),
    }
}

async fn fetch_blocks(
    disks: &Arc<DiskClient>,
    blocks: &[ExtentBlock],
    fetches: Vec<PageFetch>,
    pieces: Vec<PageBuffers>,
    transfer: Arc<LinkTransfer<'_>>,
    deadline: &IdleDeadline,
) -> FetchResult {
    let wanted = fetches.iter().map(|fetch| {
        let block = blocks.get(usize::from(fetch.index))?;
        Some((block, fetch.range))
    });
    let result = match wanted.collect::<Option<Vec<_>>>() {
        Some(wanted) => read_pages(disks, &wanted, pieces, &transfer, deadline).await,
        None => Err(ClientError::Protocol {
            what: "a shard".to_owned(),
            problem: "an extent with too few blocks",
        }),
    };
    FetchResult { fetches, result }
}

/// Reads pages of one or more blocks of the same disk, with one request.
async fn read_pages(
    disks: &Arc<DiskClient>,
    wanted: &[(&ExtentBlock, PageRange)],
    pieces: Vec<PageBuffers>,
    transfer: &LinkTransfer<'_>,
    deadline: &IdleDeadline,
) -> Result<Vec<FetchedPages>, ClientError> {
    let disk_id = wanted[0].0.disk_id;
    let late = || ClientError::Deadline {
        what: format!("disk {disk_id}"),
    };
    transfer.begin(deadline).await?;
    let until = disks.cluster.with_grace(deadline.get());
    let timeout = until.attempt_timeout(BLOCK_ATTEMPT).ok_or_else(late)?;
    let request = match wanted {
        [(it, range)] => disks.read_request(disk_id, it.block, it.checksum, range.first..range.end),
        several => {
            let ranges = several.iter().map(|(it, range)| {
                disks.block_range(it.block, it.checksum, range.first..range.end)
            });
            let ranges = ranges.collect();
            BlockRequest::ReadMany(ReadBlocks { disk_id, ranges })
        }
    };
    let (mut parts, mut outlines) = (Vec::new(), Vec::new());
    for (own, outline) in pieces.into_iter().map(PageBuffers::into_parts) {
        outlines.push((own.len(), outline));
        parts.extend(own);
    }
    let (began, progress) = (Instant::now(), transfer.progress());
    let call = disks.call_block_into(disk_id, &request, parts, timeout, &progress);
    let (reply, parts) = transfer.carry(deadline, call).await?;
    disks.latencies.record(began.elapsed());
    let (PageChecksums { checksums }, Some(parts)) = (reply, parts) else {
        return Err(ClientError::from_disk(disk_id, "pages of the wrong length"));
    };
    let (mut checksums, mut parts) = (checksums.into_iter(), parts.into_iter());
    let all = wanted
        .iter()
        .zip(outlines)
        .map(|((_, range), (count, outline))| {
            let checksums = checksums.by_ref().take(range.len() as usize).collect();
            let buffers = parts.by_ref().take(count).collect();
            (checksums, outline.restore_buffers(buffers))
        });
    Ok(all.collect())
}

/// Processes a result. Returns true if it was a temporary failure.
fn process_result(
    disks: &Arc<DiskClient>,
    place: ExtentPosition,
    blocks: &[ExtentBlock],
    hedged_read: &mut HedgedRead,
    fetch: PageFetch,
    result: Result<FetchedPages, &mut ClientError>,
) -> bool {
    let Some(block) = blocks.get(usize::from(fetch.index)) else {
        hedged_read.record_failure(fetch);
        return false;
    };
    let (disk_id, name) = (block.disk_id, block.block);
    match result {
        Ok((checksums, pages)) => {
            if hedged_read.record_reply(fetch, name, pages, &checksums) == PageVerdict::Corrupt {
                tracing::warn!(%disk_id, block = %name, "a block is damaged; decoding it from others");
                disks.report_block(place, block);
            }
            false
        }
        Err(error) => {
            tracing::debug!(%disk_id, block = %name, %error, "cannot read a block");
            hedged_read.record_failure(fetch);
            match &*error {
                ClientError::Block { refusal, .. } => {
                    let refused = RefusedRead::from(refusal);
                    if refused.blames_block {
                        disks.report_block(place, block);
                    }
                    refused.is_temporary
                }
                _transport => true,
            }
        }
    }
}
