//! Changes pages of a file in place (ADR 101).
//!
//! An edit writes only the extents that it touches. It copies all of them only if it leaves an old
//! version.
//!
//! **Invariant:** an edit never changes extents that snapshots hold. Their holds move to a copy.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use eggs_machine::{Fault, ScanDirection, from_bytes};
use eggs_proto::shard::{CommittedFile, PageEdit};
use eggs_proto::{BlockId, COMMIT_EXTENTS_MAX, Extent, ExtentBody, InodeId, Refusal, SHARERS_MAX};

use super::versions::RetiredContent;
use super::{KeyRange, OldContent, Replacement, ShardState, StateReader, visit_range};
use crate::keys;
use crate::records::{ExtentRecord, FileContent, FileRecord};
use crate::result::{OpError, OpResult};

/// A file in the middle of an edit.
struct EditedFile {
    id: InodeId,
    /// The space of its extents on disks, in bytes.
    physical_bytes: u64,
    /// By how much the number of its extents has grown.
    added: i64,
    /// The groups that have got further extents.
    grown: BTreeSet<BlockId>,
}

impl StateReader<'_> {
    /// The extents with bytes of a range, the last one first. Refuses too many for one change.
    fn extents_within(self, file: InodeId, range: &Range<u64>) -> OpResult<Vec<ExtentRecord>> {
        let rows = KeyRange {
            table: keys::EXTENTS,
            from: keys::extent(file, 0).to_vec(),
            until: Some(keys::extent(file, range.end).to_vec()),
            direction: ScanDirection::Backward,
        };
        let mut found = Vec::new();
        visit_range(self.store, &rows, |_, value| {
            let record: ExtentRecord = from_bytes(value)?;
            if record.extent.end() <= range.start {
                return Ok(ControlFlow::Break(()));
            }
            if found.len() == COMMIT_EXTENTS_MAX {
                return Err(OpError::from(Refusal::Unsupported));
            }
            found.push(record);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(found)
    }
}

impl ShardState<'_> {
    /// Gives a file a new version with other pages. `after` has the new attributes. The caller has
    /// checked the ranges.
    pub(crate) fn edit_content(
        &mut self,
        id: InodeId,
        before: &FileRecord,
        mut after: FileRecord,
        edit: &PageEdit,
        new: Replacement<'_>,
    ) -> OpResult<CommittedFile> {
        let is_held = !self.read().holds(id)?.is_empty();
        let mut file = EditedFile {
            id,
            physical_bytes: before.physical_bytes(),
            added: 0,
            grown: BTreeSet::new(),
        };
        let old = if is_held || new.old != OldContent::Dropped {
            let old_id = self.begin_version(&mut after, new.content.from);
            let extents = self.copy_extents(id, old_id)?;
            file.grown.extend(extents.iter().filter_map(|it| it.group));
            Some((old_id, extents))
        } else {
            after.lineage.get_or_insert_default().version = Some(new.content.from);
            None
        };

        if let Some(whole) = before.content.to_inline_extent() {
            self.put_fresh_extent(id, &ExtentRecord::unshared(whole))?;
        }
        self.resize_extents(&mut file, edit)?;
        self.move_pages(
            &mut file,
            &edit.ranges,
            new.content.from,
            &new.content.content,
        )?;
        for group in &file.grown {
            if self.read().sharers(*group, SHARERS_MAX + 1)?.len() > SHARERS_MAX {
                return Err(Refusal::Unsupported.into());
            }
        }
        after.content = FileContent::Extents {
            size: edit.size,
            physical_bytes: file.physical_bytes,
        };

        // A file with more extents could not be replaced or get an old version any more.
        if let Some(kept) = &mut after.lineage.get_or_insert_default().kept {
            kept.extents = kept.extents.saturating_add_signed(file.added);
            if file.added > 0 && kept.extents > COMMIT_EXTENTS_MAX as u64 {
                return Err(Refusal::Unsupported.into());
            }
        }

        let Some((old_id, extents)) = old else {
            let (attributes, away) = (after.to_stat(id), None);
            self.put_file(id, after)?;
            return Ok(CommittedFile {
                attributes,
                away,
                shown: None,
            });
        };
        let retired = RetiredContent {
            id: old_id,
            extents,
            new_extents: self.read().all_extents(id)?,
            place: new.place,
            ending: new.old,
        };
        self.retire_content(id, before, after, retired)
    }

    /// Cuts a file behind the kept bytes, and fills it up with a hole.
    fn resize_extents(&mut self, file: &mut EditedFile, edit: &PageEdit) -> OpResult<()> {
        let mut start = edit.kept;
        if start < edit.base.size {
            let displaced = self.take_range(file, &(start..edit.base.size))?;
            self.discard_displaced(displaced)?;
        }
        if start == edit.size {
            return Ok(());
        }
        // A file that grows page by page must not get a hole for each of them.
        if let Some(last) = self.read().extents_until(file.id, u64::MAX, 1)?.pop()
            && last.extent.body == ExtentBody::Hole
        {
            start = last.extent.offset;
        } else {
            file.added += 1;
        }
        let hole = Extent::whole(start, edit.size - start, ExtentBody::Hole);
        Ok(self.put_extent(file.id, &ExtentRecord::unshared(hole))?)
    }

    /// Distributes the content of a transient file over the ranges, and removes that file.
    fn move_pages(
        &mut self,
        file: &mut EditedFile,
        ranges: &[Range<u64>],
        from: InodeId,
        content: &FileContent,
    ) -> OpResult<()> {
        let mut pieces = BTreeMap::new();
        for record in self.read().all_extents(from)? {
            self.remove_extent(from, record.extent.offset)?;
            pieces.insert(record.extent.end(), record);
        }
        let whole = content.to_inline_extent();
        pieces.extend(whole.map(|whole| (whole.end(), ExtentRecord::unshared(whole))));
        self.remove_inode(from)?;

        let mut start = 0;
        let mut moved = Vec::new();
        for range in ranges {
            let source = start..start + (range.end - range.start);
            for (_, piece) in pieces.range(source.start + 1..) {
                let Some(mut part) = piece.part_within(&source) else {
                    break;
                };
                part.extent.offset = range.start + (part.extent.offset - source.start);
                moved.push(part);
            }
            start = source.end;
        }
        // The new pages may share blocks with the old ones, which must not become garbage.
        let mut displaced = Vec::new();
        for range in ranges {
            displaced.append(&mut self.take_range(file, range)?);
        }
        for record in &moved {
            self.add_part(file, record)?;
        }
        Ok(self.discard_displaced(displaced)?)
    }

    /// Removes the bytes of a range from a file. Returns the extents that had them.
    fn take_range(
        &mut self,
        file: &mut EditedFile,
        range: &Range<u64>,
    ) -> OpResult<Vec<ExtentRecord>> {
        let mut records = self.read().extents_within(file.id, range)?;
        for record in &mut records {
            self.remove_extent(file.id, record.extent.offset)?;
            file.added -= 1;
            let freed = record.extent.physical_bytes();
            file.physical_bytes = file.physical_bytes.saturating_sub(freed);
            for rest in [0..range.start, range.end..u64::MAX] {
                if let Some(part) = record.part_within(&rest) {
                    self.add_part(file, &part)?;
                    record.group = part.group;
                }
            }
        }
        Ok(records)
    }

    fn add_part(&mut self, file: &mut EditedFile, part: &ExtentRecord) -> Result<(), Fault> {
        let added = part.extent.physical_bytes();
        file.physical_bytes = file.physical_bytes.saturating_add(added);
        file.added += 1;
        file.grown.extend(part.group);
        self.put_fresh_extent(file.id, part)
    }

    /// Blocks are erased some time after this, so that reads in progress can finish.
    fn discard_displaced(&mut self, records: Vec<ExtentRecord>) -> Result<(), Fault> {
        let mut groups = BTreeSet::new();
        for mut record in records {
            if record.group.is_none_or(|group| groups.insert(group)) {
                record.write_expiry = record.write_expiry.max(self.date);
                self.discard_unshared(&record)?;
            }
        }
        Ok(())
    }
}
