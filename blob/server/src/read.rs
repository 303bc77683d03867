//! Reads of pages.
//!
//! A few cached pages are copied at once. All other reads run on a thread of the disk and copy
//! nothing: pipes hold the pages of the page cache until the socket has taken them.
//!
//! The network thread serves all disks. It sends only pages that are in memory, so it never waits
//! for a disk.

use std::io;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use eggs_block_store::{BlockPages, Disk, PinnedPages};
use eggs_proto::block::{BlockRange, BlockRefusal, BlockReply, PageChecksums};
use eggs_proto::{BlockId, Checksum, DATA_BLOCKS_MAX, DiskId, PAGE_BYTES, PAYLOAD_BYTES_MAX};
use eggs_rpc::{Bulk, PayloadSource, Peer};
use tokio::time::{Instant, timeout_at};

use crate::BlockServer;
use crate::disk_threads::WorkKind;
use crate::disks::ServedDisk;
use crate::memory::with_reservation;
use crate::memory_budget::MemoryReservation;
use crate::service::BlockResponse;

/// Most pages of a block that the network thread reads from the page cache. Copying them takes
/// less time than waking another thread.
const AT_ONCE_MAX: u32 = 16;
/// How long the checksum of a block is remembered. Blocks never change.
const CHECKSUM_KEPT: Duration = Duration::from_secs(60);

impl BlockServer {
    /// Reads pages of one or more blocks, in one job of their disk.
    pub(crate) async fn read_blocks(
        &self,
        peer: &Peer,
        disk_id: DiskId,
        ranges: Vec<BlockRange>,
        deadline: Instant,
    ) -> Result<BlockResponse, BlockRefusal> {
        if !(1..=DATA_BLOCKS_MAX).contains(&ranges.len()) {
            return Err(BlockRefusal::Malformed);
        }
        for range in &ranges {
            self.check_known(peer, disk_id, range.block, range.checksum, deadline)
                .await?;
        }
        let pages = ranges
            .iter()
            .fold(0u32, |sum, it| sum.saturating_add(it.pages));
        let work = WorkKind::Read.for_role(peer.role);
        let reservation = self
            .reserve_memory(peer, work, disk_id, pages, deadline)
            .await?;
        let served = self.disks.get(disk_id).ok_or(BlockRefusal::WrongDisk)?;
        let answer = match read_cached(served, &ranges)? {
            Some(read) => pages_response(read, reservation),
            None => {
                let pipes = self.pipes.clone();
                let run = move |disk: &Disk| {
                    if let [only] = ranges[..]
                        && let Some(pinned) =
                            disk.pin_pages(only.block, only.page, only.pages, &pipes)?
                    {
                        return Ok(piped_response(pinned, reservation));
                    }
                    Ok(pages_response(disk.read_ranges(&ranges)?, reservation))
                };
                served.run_job(work, deadline, run).await?
            }
        };
        let bytes = u64::from(pages) * PAGE_BYTES as u64;
        self.metrics.read.inc_by(bytes);
        Ok(answer)
    }

    /// Checks the checksum by which a restricted client proves its right to a block. Only clients
    /// that may read the file have seen it (ADR 57).
    async fn check_known(
        &self,
        peer: &Peer,
        disk_id: DiskId,
        block: BlockId,
        checksum: Option<Checksum>,
        deadline: Instant,
    ) -> Result<(), BlockRefusal> {
        let Some(checksum) = checksum else {
            return Ok(());
        };
        let recorded = match self.checksums.get((disk_id, block)) {
            Some(recorded) => recorded,
            None => {
                let served = self.disks.get(disk_id).ok_or(BlockRefusal::WrongDisk)?;
                let job = move |disk: &Disk| disk.recorded_checksum(block);
                let read = served.run_job(WorkKind::Read, deadline, job).await?;
                self.checksums.insert((disk_id, block), read, CHECKSUM_KEPT);
                read
            }
        };
        if recorded == checksum {
            return Ok(());
        }
        let identity = peer.identity.as_ref();
        let name = identity.map_or("none", |identity| identity.name.as_str());
        Err(BlockRefusal::Denied(name.to_owned()))
    }

    /// Waits for memory for the pages.
    async fn reserve_memory(
        &self,
        peer: &Peer,
        work: WorkKind,
        disk_id: DiskId,
        pages: u32,
        deadline: Instant,
    ) -> Result<MemoryReservation, BlockRefusal> {
        let bytes = u64::from(pages) * PAGE_BYTES as u64;
        if bytes > u64::from(PAYLOAD_BYTES_MAX) {
            return Err(BlockRefusal::BadRange);
        }
        let served = self.disks.get(disk_id).ok_or(BlockRefusal::WrongDisk)?;
        if served.pool.is_stuck(work) {
            return Err(BlockRefusal::Overloaded);
        }
        let budget = if work == WorkKind::Repair {
            &self.repairing
        } else {
            &self.reading
        };
        let taking = async {
            match &peer.identity {
                Some(identity) => {
                    self.identity_reads
                        .reserve_memory(&identity.name, budget, disk_id, bytes)
                        .await
                }
                None => budget.reserve(disk_id, bytes).await,
            }
        };
        match timeout_at(deadline, taking).await {
            Ok(reservation) => Ok(reservation?),
            Err(_) => Err(BlockRefusal::Overloaded),
        }
    }
}

/// Reads pages that are in the page cache. Never waits for the disk.
fn read_cached(
    served: &ServedDisk,
    ranges: &[BlockRange],
) -> Result<Option<BlockPages>, BlockRefusal> {
    if ranges.iter().any(|it| it.pages > AT_ONCE_MAX) {
        return Ok(None);
    }
    let started = Instant::now();
    let read = served.disk.read_cached(ranges)?;
    if read.is_some() {
        served.record_latency(WorkKind::Read, started.elapsed());
    }
    Ok(read)
}

fn pages_response(read: BlockPages, reservation: MemoryReservation) -> BlockResponse {
    let BlockPages { bytes, checksums } = read;
    let payload = with_reservation(bytes, reservation).into();
    (BlockReply::Pages(PageChecksums { checksums }), payload)
}

/// Pages in pipes, with their memory reservation.
struct PinnedPayload {
    pages: PinnedPages,
    _reservation: MemoryReservation,
}

impl PayloadSource for PinnedPayload {
    fn remaining(&self) -> usize {
        self.pages.remaining()
    }

    fn send(&mut self, socket: BorrowedFd<'_>) -> io::Result<usize> {
        self.pages.send_to(socket)
    }

    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.pages.read_into(into)
    }
}

fn piped_response(mut pages: PinnedPages, reservation: MemoryReservation) -> BlockResponse {
    let checksums = std::mem::take(&mut pages.checksums);
    let pinned = PinnedPayload {
        pages,
        _reservation: reservation,
    };
    let payload = Bulk::Source(Box::new(pinned));
    (BlockReply::Pages(PageChecksums { checksums }), payload)
}
