//! Counts the block files of a disk while it already serves (ADR 131).
//!
//! A hash spreads the files evenly over their directories. So the counted directories tell the
//! size of the others, and the disk needs no saved count that a crash could leave behind.
//!
//! **Invariant:** the count is exact once all directories are counted, whatever changed meanwhile.

use std::collections::BTreeMap;
use std::os::unix::fs::DirEntryExt as _;
use std::{fs, io};

use eggs_proto::BlockId;

use crate::paths::{SLOTS, parse_block};
use crate::usage::{BlockCount, counted_bytes};
use crate::{Disk, OpenError};

/// The files of one step. A cold hard disk needs up to two seconds for them.
const STEP_FILES: usize = 256;
/// A disk whose directories take one step each is counted for so many steps when it opens.
const OPEN_STEPS: usize = 8;

/// How far the files of one directory are counted.
#[derive(Debug, Default)]
pub(crate) enum DirectoryCount {
    #[default]
    Uncounted,
    /// The blocks that have changed since its count began, with their bytes; `None` if erased.
    Counting(BTreeMap<BlockId, Option<u64>>),
    Counted,
}

/// The count of the first directory that is not counted yet.
#[derive(Debug, Default)]
pub(crate) struct RunningCount {
    /// The files that are still to be measured, the next one last; `None` before it is read.
    left: Option<Vec<BlockId>>,
    measured: Vec<(BlockId, u64)>,
}

/// What is known of the block files.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FileTotals {
    /// The number of counted directories, and their files.
    directories: usize,
    counted: BlockCount,
    /// The estimate for the first directory, until that is counted.
    first: BlockCount,
}

impl FileTotals {
    pub(crate) fn estimate(&self) -> BlockCount {
        match self.directories {
            0 => self.first.scaled(SLOTS, 1),
            directories => self.counted.scaled(SLOTS, directories),
        }
    }
}

impl Disk {
    /// Counts enough files for an estimate. A small disk is then counted exactly.
    pub(crate) fn begin_count(&self) -> Result<(), OpenError> {
        for _ in 0..OPEN_STEPS {
            self.count_files()?;
            if self.counters.files.lock().directories == 0 {
                break;
            }
        }
        Ok(())
    }

    /// Reads some further packs or files that the disk has left out when it opened. Returns false
    /// once its counts are exact. Each call blocks for up to two seconds.
    pub fn count_further(&self) -> bool {
        if self.refuse_if_missing().is_err() || self.read_further_packs() {
            return true;
        }
        if let Err(error) = self.count_files() {
            drop(self.count_error("count blocks", io::Error::other(error)));
        }
        self.counters.files.lock().directories < SLOTS
    }

    /// Follows a change of a block's file, which had `before` bytes and now has `after`.
    pub(crate) fn count_file(
        &self,
        directory: &mut DirectoryCount,
        block: BlockId,
        [before, after]: [Option<u64>; 2],
    ) {
        match directory {
            DirectoryCount::Uncounted => {}
            DirectoryCount::Counting(changed) => drop(changed.insert(block, after)),
            DirectoryCount::Counted => {
                let counted = &mut self.counters.files.lock().counted;
                *counted = counted
                    .plus(after.into_iter().collect())
                    .minus(before.into_iter().collect());
            }
        }
    }

    /// Takes one step. A directory that cannot be read counts as empty from then on.
    fn count_files(&self) -> Result<(), OpenError> {
        let (mut running, mut budget) = (self.counters.running.lock(), STEP_FILES);
        while budget > 0 {
            let slot = self.counters.files.lock().directories;
            if slot == SLOTS {
                break;
            }
            let RunningCount { left, measured } = &mut *running;
            if left.is_none() {
                *self.slots[slot].names.lock() = DirectoryCount::Counting(BTreeMap::new());
                let (read, dir) = (self.read_directory(slot), self.paths.slot_dir(slot));
                *left = Some(Vec::new());
                *left = Some(read.map_err(OpenError::io("count blocks in", &dir))?);
                budget -= 1;
            }
            let left = left.get_or_insert_default();
            for block in left
                .split_off(left.len().saturating_sub(budget))
                .into_iter()
                .rev()
            {
                // The file may be erased by now. The scrub finds one that is unreadable.
                let found = fs::metadata(self.paths.block_file(block));
                measured.extend(found.map(|found| (block, counted_bytes(found.len()))));
                budget -= 1;
            }
            if left.is_empty() {
                self.end_directory(slot, std::mem::take(&mut *running).measured);
            } else if slot == 0 {
                let sample: BlockCount = measured.iter().map(|(_, bytes)| *bytes).collect();
                let first = sample.scaled(measured.len() + left.len(), measured.len());
                self.counters.files.lock().first = first;
            }
        }
        Ok(())
    }

    /// Returns the blocks of a directory, the first one to be measured last. The first step takes a
    /// sample of all ages. The others follow the inode numbers, which spares a hard disk its seeks.
    fn read_directory(&self, slot: usize) -> io::Result<Vec<BlockId>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(self.paths.slot_dir(slot))? {
            let entry = entry?;
            let block = entry.file_name().to_str().and_then(parse_block);
            files.extend(block.map(|block| (entry.ino(), block)));
        }
        files.sort_unstable_by(|a, b| b.cmp(a));
        let stride = files.len().div_ceil(STEP_FILES).max(1);
        let mut numbered = Vec::from_iter(files.into_iter().enumerate());
        numbered.sort_by_key(|(at, _)| slot == 0 && at % stride == 0);
        Ok(numbered.into_iter().map(|(_, (_, block))| block).collect())
    }

    fn end_directory(&self, slot: usize, mut measured: Vec<(BlockId, u64)>) {
        let mut names = self.slots[slot].names.lock();
        if let DirectoryCount::Counting(changed) =
            std::mem::replace(&mut *names, DirectoryCount::Counted)
        {
            measured.retain(|(block, _)| !changed.contains_key(block));
            measured.extend(
                changed
                    .into_iter()
                    .filter_map(|(block, bytes)| Some((block, bytes?))),
            );
        }
        let mut totals = self.counters.files.lock();
        totals.counted = totals
            .counted
            .plus(measured.into_iter().map(|it| it.1).collect());
        totals.directories += 1;
    }
}
