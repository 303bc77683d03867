//! Tombstones: they keep erased blocks from being written again with an old certificate.
//!
//! A tombstone is an empty file. It needs an inode but no data blocks, so it fits on a full disk,
//! and the reserve covers its name. If even that fails, the tombstone exists only in memory. After
//! a restart within minutes, a replayed certificate could then restore the block. That costs its
//! space until a scrub finds it, but never data.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io;

use eggs_proto::{BlockId, CLOCK_SKEW_MS_MAX, Time};
use parking_lot::Mutex;

use crate::OpenError;
use crate::paths::{DiskPaths, parse_tombstone};

/// The erased blocks of a disk, and until when each one must not be written.
#[derive(Debug, Default)]
pub(crate) struct TombstoneSet {
    until: Mutex<BTreeMap<BlockId, Time>>,
}

/// Where a tombstone is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TombstoneStorage {
    /// In a new file. The caller has to sync its directory.
    OnDisk,
    /// Only in memory, because none was needed or the disk has no space for it.
    InMemory,
}

impl TombstoneSet {
    /// Reads all tombstones of a disk.
    pub fn load(paths: &DiskPaths) -> Result<Self, OpenError> {
        let failed = || OpenError::io("read tombstones in", &paths.gone);
        let mut until = BTreeMap::new();
        for entry in fs::read_dir(&paths.gone).map_err(failed())? {
            let name = entry.map_err(failed())?.file_name();
            if let Some((block, time)) = name.to_str().and_then(parse_tombstone) {
                let latest = until.entry(block).or_insert(time);
                *latest = time.max(*latest);
            }
        }
        Ok(Self {
            until: Mutex::new(until),
        })
    }

    /// Returns true if the block was erased.
    pub fn contains(&self, block: BlockId) -> bool {
        self.until.lock().contains_key(&block)
    }

    /// Number of tombstones.
    pub fn len(&self) -> usize {
        self.until.lock().len()
    }

    /// Refuses writes of a block until all its certificates have expired.
    pub fn add_tombstone(
        &self,
        paths: &DiskPaths,
        block: BlockId,
        write_expiry: Time,
        now: Time,
    ) -> io::Result<TombstoneStorage> {
        let until = write_expiry.plus_ms(CLOCK_SKEW_MS_MAX);
        if now > until {
            return Ok(TombstoneStorage::InMemory); // every certificate is refused as expired
        }
        self.until
            .lock()
            .entry(block)
            .and_modify(|time| *time = until.max(*time))
            .or_insert(until);
        let path = paths.tombstone_file(block, until);
        match OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
        {
            Ok(_) => Ok(TombstoneStorage::OnDisk),
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                tracing::warn!(%block, "no space for a tombstone: kept in memory only");
                Ok(TombstoneStorage::InMemory)
            }
            Err(error) => Err(error),
        }
    }

    /// Removes expired tombstones. After a crash, the next sweep removes the rest.
    pub fn remove_expired(&self, paths: &DiskPaths, now: Time) -> usize {
        let old: Vec<_> = self
            .until
            .lock()
            .extract_if(.., |_, time| now > *time)
            .collect();
        for (block, time) in &old {
            // The next open reads leftover files again, and a later sweep removes them.
            let _ = fs::remove_file(paths.tombstone_file(*block, *time));
        }
        old.len()
    }
}
