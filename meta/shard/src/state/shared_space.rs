//! Decides which old version counts the space of blocks that several versions share (ADR 10).
//!
//! A name always counts all blocks of its file. An old version *omits* the extents that the next
//! version has taken over, so that a small edit of a large file adds little. The row in the table
//! `sharers` marks such an extent.
//!
//! **Invariant:** in each group, some file does not omit its extents. So no block goes uncounted,
//! in whatever order versions are restored or expire. Of sliced blocks, the pages of that file
//! count.
//!
//! **Invariant:** `shared_bytes` of a file is the space of its omitted extents.

use std::ops::ControlFlow;

use eggs_machine::Fault;
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::{BlockId, InodeId};

use super::{KeyRange, ShardState, visit_range};
use crate::keys;
use crate::records::{ExtentRecord, FileContent, FileRecord, InodeRecord};
use crate::result::OpResult;

/// The value of the row of an omitted extent. Other rows are empty.
const OMITTED: &[u8] = &[1];

impl ShardState<'_> {
    /// Marks a shared extent as omitted. Returns the bytes to add to `shared_bytes` of the file.
    pub(crate) fn omit_extent(&mut self, file: InodeId, record: &ExtentRecord) -> u64 {
        let Some(group) = record.group else {
            return 0;
        };
        let key = keys::sharer(group, file, record.extent.offset);
        self.store.put(keys::SHARERS, &key, OMITTED);
        record.extent.physical_bytes()
    }

    /// Lets a file count an extent again. Returns true if it was omitted.
    fn count_extent(&mut self, id: InodeId, record: &ExtentRecord) -> Result<bool, Fault> {
        let Some(group) = record.group else {
            return Ok(false);
        };
        let key = keys::sharer(group, id, record.extent.offset);
        if self.store.get(keys::SHARERS, &key)?.as_deref() != Some(OMITTED) {
            return Ok(false);
        }
        self.store.put(keys::SHARERS, &key, &[]);
        if let Some(InodeRecord::File(mut file)) = self.read().inode(id)? {
            let shared = &mut file.lineage.get_or_insert_default().shared_bytes;
            *shared = shared.saturating_sub(record.extent.physical_bytes());
            self.put_file(id, file)?;
        }
        Ok(true)
    }

    /// Reads a published file whose content is about to change. If it is a restored version, it
    /// omits nothing from now on.
    pub(crate) fn open_for_commit(&mut self, id: InodeId) -> OpResult<FileRecord> {
        let file = self.read().published_file(id)?;
        if file.shared_bytes() == 0 {
            return Ok(file);
        }
        for record in self.read().all_extents(id)? {
            self.count_extent(id, &record)?;
        }
        self.read().published_file(id)
    }

    /// An extent has left a group. If all others are omitted, those of the last file count from now
    /// on. Returns false if the group is empty.
    pub(super) fn keep_group_counted(&mut self, group: BlockId) -> Result<bool, Fault> {
        let range = KeyRange::under(keys::SHARERS, &group.0.to_be_bytes());
        let (mut is_counted, mut last) = (false, Vec::new());
        visit_range(self.read().store, &range, |key, value| {
            let (_, file, offset) = keys::parse_sharer(key)?;
            if last.first().is_some_and(|(earlier, _)| *earlier != file) {
                last.clear();
            }
            last.push((file, offset));
            is_counted = value != OMITTED;
            Ok::<_, Fault>(if is_counted {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        })?;
        for &(file, offset) in last.iter().filter(|_| !is_counted) {
            if let Some(record) = self.read().extent(file, offset)? {
                self.count_extent(file, &record)?;
            }
        }
        Ok(!last.is_empty())
    }

    /// Gives extents of one group the blocks of `new`, and updates the space of their files.
    /// Returns true if another extent still has the old blocks.
    pub(crate) fn reencode_extents(
        &mut self,
        extents: &[(InodeId, ExtentRecord)],
        new: &ExtentRecord,
    ) -> OpResult<bool> {
        let mut omitted = Vec::new();
        for (id, old) in extents {
            omitted.push(self.count_extent(*id, old)?);
        }
        if !omitted.contains(&false) {
            let counts = extents.last().map(|(id, _)| *id); // the new blocks
            omitted = extents.iter().map(|(id, _)| Some(*id) != counts).collect();
        }
        for (at, (id, old)) in extents.iter().enumerate() {
            let mut record = new.clone();
            (record.extent.offset, record.extent.size) = (old.extent.offset, old.extent.size);
            // A shorter encoding has only the bytes of this slice.
            let stored = new.extent.stored_bytes();
            record.extent.slice = old.extent.slice.filter(|slice| slice.stored <= stored);
            self.put_extent(*id, &record)?;
            let mut file = self.read().file(*id)?;
            if let FileContent::Extents { physical_bytes, .. } = &mut file.content
                && !planted(Bug::ConvertedSpaceNotCounted)
            {
                let others = physical_bytes.saturating_sub(old.extent.physical_bytes());
                *physical_bytes = others.saturating_add(record.extent.physical_bytes());
            }
            if omitted.get(at) == Some(&true) {
                let shared = &mut file.lineage.get_or_insert_default().shared_bytes;
                *shared = shared.saturating_add(self.omit_extent(*id, &record));
            }
            self.put_file(*id, file)?;
        }
        match extents.first().and_then(|(_, old)| old.group) {
            Some(group) => Ok(self.keep_group_counted(group)?),
            None => Ok(false),
        }
    }
}
