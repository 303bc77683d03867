//! Extents, with the index of files by disk and the lists of extents that share blocks.

use std::collections::BTreeMap;

use eggs_machine::{Fault, ScanDirection, from_bytes};
use eggs_proto::{
    BlockState, COMMIT_EXTENTS_MAX, DiskId, Extent, ExtentBlock, ExtentBody, InodeId, Refusal,
};

use super::{KeyRange, ShardState, StateReader};
use crate::keys;
use crate::records::{BlockCount, ExtentRecord, FileRecord};
use crate::result::OpResult;

/// The file that moved extents go to, and the byte at which they begin there.
#[derive(Clone, Copy)]
pub(crate) struct FileOffset {
    pub(crate) file: InodeId,
    pub(crate) start: u64,
}

impl FileOffset {
    pub(crate) const fn start_of(file: InodeId) -> Self {
        Self { file, start: 0 }
    }
}

impl StateReader<'_> {
    /// The extent that begins at an offset.
    pub(crate) fn extent(self, file: InodeId, offset: u64) -> Result<Option<ExtentRecord>, Fault> {
        self.get(keys::EXTENTS, &keys::extent(file, offset))
    }

    /// Up to `count` extents that begin at or before an offset, the last one first.
    pub(crate) fn extents_until(
        self,
        file: InodeId,
        offset: u64,
        count: usize,
    ) -> Result<Vec<ExtentRecord>, Fault> {
        let range = KeyRange {
            table: keys::EXTENTS,
            from: keys::extent(file, 0).to_vec(),
            until: Some(keys::after(&keys::extent(file, offset))),
            direction: ScanDirection::Backward,
        };
        range.read_rows(self.store, count, |_, value| from_bytes(value))
    }

    /// All extents of a file, the last one first. Refuses more than one change may move.
    pub(crate) fn all_extents(self, file: InodeId) -> OpResult<Vec<ExtentRecord>> {
        let extents = self.extents_until(file, u64::MAX, COMMIT_EXTENTS_MAX + 1)?;
        if extents.len() > COMMIT_EXTENTS_MAX {
            return Err(Refusal::Unsupported.into());
        }
        Ok(extents)
    }

    /// Returns true if one change may move all extents of a file.
    pub(crate) fn can_move(self, id: InodeId, file: &FileRecord) -> Result<bool, Fault> {
        if file.size() <= COMMIT_EXTENTS_MAX as u64 {
            return Ok(true);
        }
        let range = KeyRange::under(keys::EXTENTS, &keys::inode(id));
        let rows = range.read_rows(self.store, COMMIT_EXTENTS_MAX + 1, |_, _| Ok(()))?;
        Ok(rows.len() <= COMMIT_EXTENTS_MAX)
    }
}

impl ShardState<'_> {
    pub(crate) fn put_extent(&mut self, file: InodeId, record: &ExtentRecord) -> Result<(), Fault> {
        let old = self.read().extent(file, record.extent.offset)?;
        self.put_extent_over(file, old.as_ref(), record)
    }

    /// Writes a new extent at the end of a file. This skips the lookup of an old one.
    pub(crate) fn put_fresh_extent(
        &mut self,
        file: InodeId,
        record: &ExtentRecord,
    ) -> Result<(), Fault> {
        let offset = record.extent.offset;
        if cfg!(any(test, debug_assertions)) && self.read().extent(file, offset)?.is_some() {
            return Err(Fault::Damaged(format!(
                "{file} already has an extent at {offset}"
            )));
        }
        self.put_extent_over(file, None, record)
    }

    fn put_extent_over(
        &mut self,
        file: InodeId,
        old: Option<&ExtentRecord>,
        record: &ExtentRecord,
    ) -> Result<(), Fault> {
        self.update_index(file, old, Some(record))?;
        self.recount_extent(file, old, Some(record));
        self.list_sharer(file, old, Some(record));
        self.put(
            keys::EXTENTS,
            &keys::extent(file, record.extent.offset),
            record,
        );
        Ok(())
    }

    pub(crate) fn remove_extent(&mut self, file: InodeId, offset: u64) -> Result<(), Fault> {
        let old = self.read().extent(file, offset)?;
        self.update_index(file, old.as_ref(), None)?;
        self.recount_extent(file, old.as_ref(), None);
        self.list_sharer(file, old.as_ref(), None);
        self.store
            .delete(keys::EXTENTS, &keys::extent(file, offset));
        Ok(())
    }

    /// Moves all extents of a file to the end of another one, which is at `start`. Returns them.
    pub(crate) fn move_extents(
        &mut self,
        from: InodeId,
        FileOffset { file: to, start }: FileOffset,
    ) -> OpResult<Vec<ExtentRecord>> {
        let mut records = self.read().all_extents(from)?;
        let mut blocks: BTreeMap<DiskId, i64> = BTreeMap::new();
        for record in &mut records {
            self.recount_extent(from, Some(record), None);
            self.list_sharer(from, Some(record), None);
            let key = keys::extent(from, record.extent.offset);
            self.store.delete(keys::EXTENTS, &key);
            record.extent.offset = record.extent.offset.saturating_add(start);
            self.enter_extent(to, record, &mut blocks);
        }
        self.count_blocks(
            from,
            blocks.iter().map(|(disk_id, count)| (*disk_id, -count)),
        )?;
        self.count_blocks(to, blocks)?;
        Ok(records)
    }

    /// Gives a file without extents those of another one, which keeps them. Returns them.
    pub(super) fn copy_extents(
        &mut self,
        from: InodeId,
        to: InodeId,
    ) -> OpResult<Vec<ExtentRecord>> {
        let mut blocks: BTreeMap<DiskId, i64> = BTreeMap::new();
        let mut copies = Vec::new();
        for record in self.read().all_extents(from)? {
            let record = self.share_extent(from, record)?;
            self.enter_extent(to, &record, &mut blocks);
            copies.push(record);
        }
        self.count_blocks(to, blocks)?;
        Ok(copies)
    }

    /// Writes a new extent, and adds its blocks to counts that the caller puts into the index.
    fn enter_extent(
        &mut self,
        file: InodeId,
        record: &ExtentRecord,
        blocks: &mut BTreeMap<DiskId, i64>,
    ) {
        for disk_id in disks(&record.extent) {
            *blocks.entry(disk_id).or_default() += 1;
        }
        self.recount_extent(file, None, Some(record));
        self.list_sharer(file, None, Some(record));
        let key = keys::extent(file, record.extent.offset);
        self.put(keys::EXTENTS, &key, record);
    }

    fn update_index(
        &mut self,
        file: InodeId,
        old: Option<&ExtentRecord>,
        new: Option<&ExtentRecord>,
    ) -> Result<(), Fault> {
        let mut difference: BTreeMap<DiskId, i64> = BTreeMap::new();
        for (record, weight) in [(old, -1), (new, 1)] {
            for disk_id in record.iter().flat_map(|record| disks(&record.extent)) {
                *difference.entry(disk_id).or_default() += weight;
            }
        }
        self.count_blocks(file, difference)
    }

    fn count_blocks(
        &mut self,
        file: InodeId,
        difference: impl IntoIterator<Item = (DiskId, i64)>,
    ) -> Result<(), Fault> {
        let mut has_new_blocks = false;
        for (disk_id, change) in difference {
            has_new_blocks |= change > 0;
            if change == 0 {
                continue;
            }
            let key = keys::disk_file(disk_id, file);
            let before: Option<BlockCount> = self.read().get(keys::DISK_FILES, &key)?;
            let before = before.map_or(0, |count| count.0);
            let count = match before.checked_add_signed(change) {
                Some(count) => count,
                None => {
                    return Err(Fault::Damaged(format!(
                        "disk {disk_id} would have a negative number of blocks of {file}"
                    )));
                }
            };
            if count == 0 {
                self.store.delete(keys::DISK_FILES, &key);
            } else {
                self.put(keys::DISK_FILES, &key, &BlockCount(count));
            }
        }
        if has_new_blocks {
            self.requeue_file(file)?;
        }
        Ok(())
    }
}

/// The disk of each block of an extent; [`DiskId::NOWHERE`] for missing blocks.
/// A damaged block counts for both.
pub(crate) fn disks(extent: &Extent) -> impl Iterator<Item = DiskId> {
    let blocks = match &extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks.as_slice(),
        ExtentBody::Inline(_) | ExtentBody::Hole => &[],
    };
    let damaged = blocks
        .iter()
        .filter(|block| block.state == BlockState::Damaged);
    let placed = blocks.iter().map(ExtentBlock::location);
    placed.chain(damaged.map(ExtentBlock::repair_list))
}
