//! Space and errors of a disk.
//!
//! The disk counts bytes and blocks in memory. After it has opened, they are
//! [estimates](crate::counting) for a while. Each call asks the file system for its free space.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use eggs_proto::block::BlockRefusal;
use parking_lot::Mutex;

use crate::counting::{FileTotals, RunningCount};
use crate::format::data_bytes;
use crate::{Disk, StoreError};

/// Space and errors of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// Bytes of the disk, or of its allowance of the file system.
    pub capacity_bytes: u64,
    /// Bytes that can still be written, without the reserve.
    pub available_bytes: u64,
    /// Bytes of blocks.
    pub used_bytes: u64,
    pub blocks: u64,
    pub tombstones: u64,
    /// I/O errors since the disk was opened.
    pub io_errors: u64,
    /// Whether the disk refuses writes after a failed fsync or change.
    pub fenced: bool,
}

#[derive(Debug, Default)]
pub(crate) struct DiskCounters {
    pub files: Mutex<FileTotals>,
    /// Locked while the count waits for the disk.
    pub running: Mutex<RunningCount>,
    packed: Mutex<BlockCount>,
    /// Bytes of writes in progress, so that two writes never use the same space.
    pub pending: AtomicU64,
    pub io_errors: AtomicU64,
}

/// Bytes and free bytes of a file system.
struct FileSystemSpace {
    total: u64,
    free: u64,
}

/// Space reserved for a write in progress. Dropping it returns the space.
pub(crate) struct SpaceReservation<'a> {
    counters: &'a DiskCounters,
    bytes: u64,
}

impl Drop for SpaceReservation<'_> {
    fn drop(&mut self) {
        self.counters
            .pending
            .fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// A number of blocks, and their bytes of data.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BlockCount {
    pub blocks: u64,
    pub bytes: u64,
}

impl BlockCount {
    pub const fn plus(self, other: Self) -> Self {
        Self {
            blocks: self.blocks.saturating_add(other.blocks),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }

    pub const fn minus(self, other: Self) -> Self {
        Self {
            blocks: self.blocks.saturating_sub(other.blocks),
            bytes: self.bytes.saturating_sub(other.bytes),
        }
    }

    /// The count of a `whole`, if this is that of a `part` of it.
    pub fn scaled(self, whole: usize, part: usize) -> Self {
        let scale = |it| u64::try_from(u128::from(it) * whole as u128 / part.max(1) as u128);
        let [blocks, bytes] = [self.blocks, self.bytes].map(|it| scale(it).unwrap_or(u64::MAX));
        Self { blocks, bytes }
    }
}

/// Counts blocks of these sizes.
impl FromIterator<u64> for BlockCount {
    fn from_iter<I: IntoIterator<Item = u64>>(sizes: I) -> Self {
        let blocks = sizes.into_iter().map(|bytes| Self { blocks: 1, bytes });
        blocks.fold(Self::default(), Self::plus)
    }
}

impl DiskCounters {
    pub fn add_packed(&self, count: BlockCount) {
        let mut packed = self.packed.lock();
        *packed = packed.plus(count);
    }

    pub fn remove_packed(&self, count: BlockCount) {
        let mut packed = self.packed.lock();
        *packed = packed.minus(count);
    }

    /// The blocks in packs, also in those that are not read yet.
    pub fn packed(&self) -> BlockCount {
        *self.packed.lock()
    }

    fn total(&self) -> BlockCount {
        let files = self.files.lock().estimate();
        files.plus(self.packed())
    }
}

/// The bytes that count for a block file of this length, which may be invalid.
pub(crate) fn counted_bytes(file_len: u64) -> u64 {
    data_bytes(file_len).unwrap_or(file_len)
}

impl Disk {
    /// Reads space and errors of the disk.
    pub fn usage(&self) -> Result<DiskUsage, StoreError> {
        let counters = &self.counters;
        let file_system = self.file_system()?;
        let cap = self.options.capacity_bytes_max.unwrap_or(u64::MAX);
        let (pending, total) = (counters.pending.load(Ordering::Relaxed), counters.total());
        Ok(DiskUsage {
            capacity_bytes: (file_system.total / self.options.sharing_disks.max(1)).min(cap),
            available_bytes: self.fair_capacity(&file_system).saturating_sub(pending),
            used_bytes: total.bytes,
            blocks: total.blocks,
            tombstones: self.tombstones.len() as u64,
            io_errors: counters.io_errors.load(Ordering::Relaxed),
            fenced: self.is_fenced(),
        })
    }

    /// Reserves space for a file, or refuses the write.
    pub(crate) fn reserve_space(&self, bytes: u64) -> Result<SpaceReservation<'_>, StoreError> {
        let counters = &self.counters;
        let pending = counters.pending.fetch_add(bytes, Ordering::Relaxed);
        let room = SpaceReservation { counters, bytes };
        let available = self.available_bytes(&self.file_system()?);
        if pending.saturating_add(bytes) > available {
            return Err(BlockRefusal::NoSpace.into());
        }
        Ok(room)
    }

    /// Bytes for blocks, without regard to writes in progress.
    fn available_bytes(&self, file_system: &FileSystemSpace) -> u64 {
        let reserve = self.options.reserve_of(file_system.total);
        let cap = self.options.capacity_bytes_max.unwrap_or(u64::MAX);
        let used = self.counters.total().bytes;
        file_system
            .free
            .saturating_sub(reserve)
            .min(cap.saturating_sub(used))
    }

    /// Bytes that the disk may promise. Disks that share a file system each promise only their
    /// allowance of its free space. Otherwise they would promise the same bytes.
    fn fair_capacity(&self, file_system: &FileSystemSpace) -> u64 {
        let part = file_system.total / self.options.sharing_disks.max(1);
        let cap = self.options.capacity_bytes_max.unwrap_or(part).min(part);
        let reserve = self.options.reserve_of(file_system.total);
        let free = file_system.free.saturating_sub(reserve);
        let allowance = u128::from(free) * u128::from(cap) / u128::from(file_system.total.max(1));
        // The allowance never exceeds `free`.
        self.available_bytes(file_system).min(allowance as u64)
    }

    fn file_system(&self) -> Result<FileSystemSpace, StoreError> {
        let stat = rustix::fs::statvfs(&self.paths.root)
            .map_err(|error| self.count_error("ask for free space", io::Error::from(error)))?;
        Ok(FileSystemSpace {
            total: stat.f_blocks.saturating_mul(stat.f_frsize),
            free: stat.f_bavail.saturating_mul(stat.f_frsize),
        })
    }
}
