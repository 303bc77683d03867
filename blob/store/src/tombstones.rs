//! Tombstones: they keep erased blocks from being written again with an old capability.
//!
//! A tombstone is an empty file. It needs an inode but no data blocks, so it fits on a full disk,
//! and the reserve covers its name. If even that fails, the tombstone exists only in memory. After
//! a restart within minutes, a replayed capability could then restore the block. That costs its
//! space until `eggscli meta sweep` finds it, but never data.
//!
//! A sweep replaces expired tombstones by a few watermarks: see [`ErasedBlocks`].

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

use eggs_durable::sync_directory;
use eggs_proto::block::BlockRefusal;
use eggs_proto::{ErasedBlocks, Time, Tombstone};
use parking_lot::Mutex;

use crate::paths::{DiskPaths, WATERMARK_PREFIX, parse_tombstone};
use crate::{Disk, OpenError, StoreError, WriteOrder};

/// The erased blocks of a disk.
///
/// **Invariant:** each watermark in memory is durable.
#[derive(Debug, Default)]
pub(crate) struct TombstoneSet {
    erased: Mutex<ErasedBlocks>,
    /// A sweep would remove the new watermarks of a concurrent one.
    sweeping: Mutex<()>,
}

/// What the name of a file in the directory of tombstones says.
enum StoredMark {
    Tombstone(Tombstone),
    Watermark(Tombstone),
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
    /// Reads all tombstones and watermarks of a disk.
    pub fn load(paths: &DiskPaths) -> Result<Self, OpenError> {
        let failed = || OpenError::io("read tombstones in", &paths.gone);
        let (mut erased, mut watermarks) = (ErasedBlocks::default(), Vec::new());
        for (_, mark) in list_marks(paths).map_err(failed())? {
            match mark {
                StoredMark::Tombstone(tombstone) => _ = erased.add_tombstone(tombstone),
                StoredMark::Watermark(mark) => watermarks.push(mark),
            }
        }
        if !watermarks.is_empty() {
            // The last process may have been killed before it synced them.
            sync_directory(&paths.gone).map_err(failed())?;
        }
        erased.raise_watermarks(&watermarks);
        Ok(Self {
            erased: Mutex::new(erased),
            sweeping: Mutex::default(),
        })
    }

    /// Refuses a write that could bring an erased block back.
    pub fn check_write(&self, order: &WriteOrder) -> Result<(), BlockRefusal> {
        let erased = self.erased.lock();
        erased.check_write(order.facts.block, order.expiry)
    }

    pub fn len(&self) -> usize {
        self.erased.lock().tombstone_count()
    }

    /// Refuses all further writes of a block.
    pub fn add_tombstone(
        &self,
        paths: &DiskPaths,
        tombstone: Tombstone,
    ) -> io::Result<TombstoneStorage> {
        if !self.erased.lock().add_tombstone(tombstone) {
            return Ok(TombstoneStorage::InMemory);
        }
        match create_empty(&paths.tombstone_file(tombstone)) {
            Ok(()) => Ok(TombstoneStorage::OnDisk),
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                let block = tombstone.block;
                tracing::warn!(%block, "no space for a tombstone: kept in memory only");
                Ok(TombstoneStorage::InMemory)
            }
            Err(error) => Err(error),
        }
    }
}

impl Disk {
    /// Merges expired tombstones into watermarks, and returns their number. After an error or a
    /// crash, a later sweep does the rest.
    pub(crate) fn merge_tombstones(&self, now: Time) -> Result<usize, StoreError> {
        let TombstoneSet { erased, sweeping } = &self.tombstones;
        let _sweeping = sweeping.lock();
        let mut watermarks = erased.lock().next_watermarks(now);
        if watermarks.is_empty() {
            return Ok(0);
        }
        let failed = |error| self.count_failed_change("merge tombstones", error);
        let stored = list_marks(&self.paths).map_err(failed)?;
        // A disk without free inodes can still link. If that fails, too, the tombstones stay.
        watermarks.retain(|mark| {
            let path = self.paths.watermark_file(*mark);
            let link = |(any, _): &(PathBuf, _)| fs::hard_link(any, &path).is_ok();
            create_empty(&path).is_ok() || stored.first().is_some_and(link)
        });
        self.sync_tombstones()?;
        let merged = erased.lock().raise_watermarks(&watermarks);
        for (path, mark) in stored {
            let is_obsolete = match mark {
                StoredMark::Tombstone(old) => erased.lock().is_below_watermark(old),
                StoredMark::Watermark(old) => {
                    (watermarks.iter()).any(|new| new.series() == old.series() && *new != old)
                }
            };
            if is_obsolete {
                fs::remove_file(path).map_err(failed)?;
            }
        }
        Ok(merged)
    }

    pub(crate) fn sync_tombstones(&self) -> Result<(), StoreError> {
        self.tombstone_sync
            .sync(|| sync_directory(&self.paths.gone))
            .map_err(|error| self.fence("sync the directory of tombstones", error))
    }
}

fn create_empty(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false);
    options.open(path).map(drop)
}

fn list_marks(paths: &DiskPaths) -> io::Result<Vec<(PathBuf, StoredMark)>> {
    let mut marks = Vec::new();
    for entry in fs::read_dir(&paths.gone)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let mark = match name.strip_prefix(WATERMARK_PREFIX) {
            Some(rest) => parse_tombstone(rest).map(StoredMark::Watermark),
            None => parse_tombstone(&name).map(StoredMark::Tombstone),
        };
        marks.extend(mark.map(|mark| (entry.path(), mark)));
    }
    Ok(marks)
}
