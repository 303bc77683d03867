//! Changing some pages of a file, at a cost that does not depend on its size (ADR 101).

use std::ops::Range;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{ContentChange, KeepOld, PageEdit};
use eggs_proto::{Attributes, EDIT_RANGES_MAX, Refusal};

use super::commit::CommitTarget;
use super::edit_plan::{ChangedRanges, EditPlan};
use super::writer::FileWriter;
use crate::client::Client;
use crate::error::ClientError;
use crate::read::FileReader;

/// Only an extent of at most this size has pages of several regions, in bytes. So one page keeps
/// few others from being erased.
const MIXED_BYTES_MAX: u64 = 64 << 10;

/// An edit in progress. The caller writes the new bytes of each range that
/// [`FileEditor::next_range`] returns, and then commits.
pub struct FileEditor {
    /// Takes the bytes of all ranges, one after the other.
    pub writer: FileWriter,
    plan: EditPlan,
    /// The end of the last range that the caller has got.
    end: u64,
}

impl Client {
    /// Begins an edit of a published file with the content `base`. The editor also asks for the
    /// unchanged bytes of changed pages, and for regions whose fragments it merges.
    ///
    /// # Errors
    /// `NoVersion` if the file has other content by now, and `Unsupported` for too many ranges: use
    /// [`FileWriter::replace_content`] then. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn begin_edit(
        &self,
        target: CommitTarget<'_>,
        base: &FileReader,
        changed: &ChangedRanges,
    ) -> Result<FileEditor, ClientError> {
        let mut writer = self.create_content(target.dir, target.file);
        let policies = writer.policies().await?;
        let mut plan = EditPlan::new(base.content(), changed, &policies);
        for region in plan.regions_to_examine() {
            let (mut extents, mut at) = (Vec::new(), region.start);
            while at < region.end.min(plan.kept) {
                let extent = base.extent_at(at).await?;
                at = extent.end();
                extents.push(std::sync::Arc::unwrap_or_clone(extent));
            }
            plan.consider_merge(&region, &extents, &policies);
        }
        if plan.pages.len() > EDIT_RANGES_MAX {
            return Err(Refusal::Unsupported.into());
        }
        writer.reserve_inode().await?; // so that a few pages can use preallocated blocks
        Ok(FileEditor {
            writer,
            plan,
            end: 0,
        })
    }
}

impl FileEditor {
    /// Returns the next range of the file whose bytes the writer needs, if there is one.
    ///
    /// # Errors
    /// As [`FileWriter::write`]. To retry, begin a new edit.
    pub async fn next_range(&mut self) -> Result<Option<Range<u64>>, ClientError> {
        let (pages, region_bytes) = (&self.plan.pages, self.plan.region_bytes);
        let Some(next) = pages.overlapping(self.end..u64::MAX).next() else {
            return Ok(None);
        };
        let start = next.start.max(self.end);
        let region = start / region_bytes;
        let rest = start..(region + 1) * region_bytes;
        if self.end > 0 && (self.end - 1) / region_bytes != region {
            let coming = pages.overlapping(&rest);
            let coming = coming.map(|it| it.end.min(rest.end) - it.start.max(start));
            if self.writer.tail.len() as u64 + coming.sum::<u64>() > MIXED_BYTES_MAX {
                self.writer.push_tail().await?;
            }
        }
        self.end = next.end.min(rest.end);
        Ok(Some(start..self.end))
    }

    /// Uploads the remaining bytes and changes the file, atomically.
    ///
    /// # Errors
    /// As [`FileWriter::replace_content`], and `Unsupported` if too many versions share an extent
    /// of the file: use that function then. A retry is safe: the edit is committed at most once.
    pub async fn commit(
        mut self,
        target: CommitTarget<'_>,
        place: EntryName,
        keep: KeepOld,
    ) -> Result<Attributes, ClientError> {
        let edit = PageEdit {
            base: self.plan.base,
            kept: self.plan.kept,
            size: self.plan.size,
            ranges: self.plan.pages.into_iter().collect(),
            content: self.writer.new_content().await?,
            place: place.clone(),
            keep,
        };
        let client = self.writer.client.clone();
        let change = ContentChange::Edit(Box::new(edit));
        let committed = client.commit_content(target, change).await?;
        self.writer.disarm_abort();
        client.set_aside_away(committed, place).await;
        Ok(committed.attributes)
    }
}
