//! Changes the end of a file in place.
//!
//! **Invariant:** the bytes before the old end stay the same, so the version does too.

use std::ops::ControlFlow;

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, ScanDirection, from_bytes};
use eggs_proto::forward::ForwardCause;
use eggs_proto::{
    Extent, ExtentBody, FILE_BYTES_MAX, InodeId, InvalidArgument, PAGE_BYTES, Refusal,
    TAIL_BYTES_MAX,
};

use super::{FileOffset, KeyRange, ShardState, StateReader, visit_range};
use crate::keys;
use crate::records::{ExtentRecord, FileContent, FileRecord, WHOLE_BYTES_MAX};
use crate::result::OpResult;

/// The certified content of a transient file, on its way into another file.
pub(crate) struct ArrivingContent {
    pub(crate) from: InodeId,
    pub(crate) content: FileContent,
}

impl ArrivingContent {
    /// Its size in bytes.
    pub(crate) fn size(&self) -> u64 {
        match &self.content {
            FileContent::Extents { size, .. } => *size,
            FileContent::Whole(bytes) | FileContent::Target(bytes) => bytes.len() as u64,
        }
    }
}

impl StateReader<'_> {
    /// The extents at the end of a file, the last one first, as long as `wanted` accepts them.
    fn last_extents(
        self,
        file: InodeId,
        mut wanted: impl FnMut(&Extent) -> bool,
    ) -> Result<Vec<ExtentRecord>, Fault> {
        let prefix = keys::inode(file);
        let range = KeyRange {
            direction: ScanDirection::Backward,
            ..KeyRange::with_prefix(keys::EXTENTS, &prefix, prefix.to_vec())
        };
        let mut found = Vec::new();
        visit_range(self.store, &range, |_, value| {
            let record: ExtentRecord = from_bytes(value)?;
            if !wanted(&record.extent) {
                return Ok::<_, Fault>(ControlFlow::Break(()));
            }
            found.push(record);
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(found)
    }
}

impl ShardState<'_> {
    /// Appends bytes in inline extents of one page. So each append rewrites at most one page.
    pub(crate) fn append_inline(
        &mut self,
        id: InodeId,
        file: &FileRecord,
        bytes: &[u8],
    ) -> OpResult<FileContent> {
        if bytes.is_empty() {
            return Ok(file.content.clone());
        }
        let size = end_of(file.size(), bytes.len() as u64)?;
        let start = file.size() - file.size() % PAGE_BYTES as u64;
        // The number of inline bytes directly before `start`.
        let mut earlier = 0;
        let mut tail = match &file.content {
            FileContent::Whole(whole) => whole.clone(),
            FileContent::Target(_) => return Err(InvalidArgument::Kind.into()),
            FileContent::Extents { .. } => {
                let mut is_open = true;
                let last = self.read().last_extents(id, |extent| {
                    let is_inline = matches!(extent.body, ExtentBody::Inline(_));
                    let before_start = extent.end().min(start).saturating_sub(extent.offset);
                    let is_wanted = is_open && (is_inline || extent.end() > start);
                    earlier += before_start * u64::from(is_wanted && is_inline);
                    is_open = (is_inline || before_start == 0) && earlier <= TAIL_BYTES_MAX as u64;
                    is_wanted
                })?;
                let page = bytes_from(&last, start)?;
                self.cut_extents(id, last, start)?;
                page
            }
        };
        if planted(Bug::AppendLosesTail) {
            tail.fill(0);
        }
        tail.extend_from_slice(bytes);
        if earlier + tail.len() as u64 > TAIL_BYTES_MAX as u64 {
            return Err(Refusal::Unsupported.into());
        }
        if size <= WHOLE_BYTES_MAX as u64 {
            return Ok(FileContent::Whole(tail));
        }
        self.put_pages(id, start, &tail)?;
        Ok(FileContent::Extents {
            size,
            physical_bytes: file.physical_bytes(),
        })
    }

    /// Replaces the extents from `start` on, which is a page boundary within the file. Removes the
    /// transient file.
    pub(crate) fn replace_tail(
        &mut self,
        id: InodeId,
        file: &FileRecord,
        start: u64,
        tail: ArrivingContent,
    ) -> OpResult<FileContent> {
        let size = end_of(start, tail.size())?;
        let mut last = self
            .read()
            .last_extents(id, |extent| extent.end() > start)?;
        self.keep_displaced(id, file, start, &mut last)?;
        let freed = self.cut_extents(id, last.clone(), start)?;
        let kept = file.physical_bytes().saturating_sub(freed);
        let moved = self.move_extents(tail.from, FileOffset { file: id, start })?;
        let mut new: Vec<Extent> = moved.into_iter().map(|record| record.extent).collect();
        let whole = tail.content.to_inline_extent();
        new.extend(whole.map(|whole| Extent {
            offset: start,
            ..whole
        }));
        for old in &last {
            self.forward_overlaps(id, ForwardCause::Append, &old.extent, &new)?;
        }
        self.remove_inode(tail.from)?;
        let added = match tail.content {
            FileContent::Extents { physical_bytes, .. } => physical_bytes,
            whole @ FileContent::Whole(_) if start == 0 => return Ok(whole),
            FileContent::Whole(bytes) => {
                self.put_pages(id, start, &bytes)?;
                0
            }
            FileContent::Target(_) => return Err(InvalidArgument::Kind.into()),
        };
        Ok(FileContent::Extents {
            size,
            physical_bytes: kept.saturating_add(added),
        })
    }

    /// Makes these extents end at `end`. Returns the space that the file no longer uses, in bytes.
    /// An extent that is cut keeps its blocks. Only a slice counts less of them then.
    fn cut_extents(
        &mut self,
        id: InodeId,
        extents: Vec<ExtentRecord>,
        end: u64,
    ) -> Result<u64, Fault> {
        let mut freed = 0u64;
        for mut record in extents {
            if record.extent.offset >= end {
                freed = freed.saturating_add(record.extent.physical_bytes());
                // Blocks are erased some time after this, so that reads in progress can finish.
                record.write_expiry = record.write_expiry.max(self.date);
                self.release_extent(id, &record)?;
            } else if record.extent.end() > end {
                let before = record.extent.physical_bytes();
                record.extent.size = end - record.extent.offset;
                freed = freed.saturating_add(before - record.extent.physical_bytes());
                if let ExtentBody::Inline(bytes) = &mut record.extent.body {
                    bytes.truncate(record.extent.size as usize);
                }
                self.put_extent(id, &record)?;
            }
        }
        Ok(freed)
    }

    fn put_pages(&mut self, id: InodeId, start: u64, bytes: &[u8]) -> Result<(), Fault> {
        for (offset, page) in (start..).step_by(PAGE_BYTES).zip(bytes.chunks(PAGE_BYTES)) {
            let extent =
                Extent::whole(offset, page.len() as u64, ExtentBody::Inline(page.to_vec()));
            self.put_fresh_extent(id, &ExtentRecord::unshared(extent))?;
        }
        Ok(())
    }
}

/// Refuses a file that would be too large.
fn end_of(start: u64, size: u64) -> Result<u64, InvalidArgument> {
    let end = start.checked_add(size).filter(|end| *end <= FILE_BYTES_MAX);
    end.ok_or(InvalidArgument::Range)
}

/// The bytes from `start` to the end of a file, which is less than a page away. Refuses bytes in
/// blocks.
fn bytes_from(last_first: &[ExtentRecord], start: u64) -> Result<Vec<u8>, Refusal> {
    let mut bytes = Vec::new();
    let extents = last_first.iter().rev().map(|record| &record.extent);
    for extent in extents.filter(|extent| extent.end() > start) {
        let skipped = start.saturating_sub(extent.offset);
        match &extent.body {
            ExtentBody::Inline(inline) => bytes.extend(inline.iter().skip(skipped as usize)),
            ExtentBody::Hole => bytes.resize(bytes.len() + (extent.size - skipped) as usize, 0),
            ExtentBody::Blocks { .. } => return Err(Refusal::Unsupported),
        }
    }
    Ok(bytes)
}
