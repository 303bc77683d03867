//! Space and errors of a disk.
//!
//! The disk counts bytes and blocks when it opens, and then in memory. Each call asks the file
//! system for its free space.

use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

use eggs_proto::block::BlockRefusal;

use crate::format::data_bytes;
use crate::paths::{DiskPaths, SLOTS, parse_block};
use crate::{Disk, OpenError, StoreError};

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
    pub blocks: AtomicU64,
    pub bytes: AtomicU64,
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

impl DiskCounters {
    pub fn scan_disk(paths: &DiskPaths) -> Result<Self, OpenError> {
        let counters = Self::default();
        for slot in 0..SLOTS {
            let dir = paths.slot_dir(slot);
            let failed = || OpenError::io("count blocks in", &dir);
            for entry in fs::read_dir(&dir).map_err(failed())? {
                let entry = entry.map_err(failed())?;
                if entry.file_name().to_str().and_then(parse_block).is_some() {
                    let length = entry.metadata().map_err(failed())?.len();
                    counters.add_block(counted_bytes(length));
                }
            }
        }
        Ok(counters)
    }

    /// Counts a new block with so many bytes of data.
    pub fn add_block(&self, bytes: u64) {
        self.blocks.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts the removal of a block with so many bytes of data.
    pub fn remove_block(&self, bytes: u64) {
        self.blocks.fetch_sub(1, Ordering::Relaxed);
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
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
        let pending = counters.pending.load(Ordering::Relaxed);
        Ok(DiskUsage {
            capacity_bytes: (file_system.total / self.options.sharing_disks.max(1)).min(cap),
            available_bytes: self.fair_capacity(&file_system).saturating_sub(pending),
            used_bytes: counters.bytes.load(Ordering::Relaxed),
            blocks: counters.blocks.load(Ordering::Relaxed),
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
        let used = self.counters.bytes.load(Ordering::Relaxed);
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
