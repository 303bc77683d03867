//! Forwards that wait for the garbage collector to store them on disks (ADR 70).

use eggs_machine::{Fault, Stored};
use eggs_proto::forward::{ExtentFingerprint, ExtentForward, ForwardCause, ForwardTarget};
use eggs_proto::{BlockId, Extent, ExtentBody, InodeId, LIST_ENTRIES_MAX};
use serde::{Deserialize, Serialize};

use super::{KeyRange, ShardState};
use crate::keys;
use crate::records::InodeRecord;

/// A forward that is not yet stored on disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardRecord(pub(crate) ExtentForward);

impl Stored for ForwardRecord {
    const WHAT: &'static str = "forwards";
}

impl ShardState<'_> {
    /// Notes that a server has converted an extent of a file. Offsets are those in the file.
    pub(crate) fn forward_extent(
        &mut self,
        file: InodeId,
        old: &Extent,
        new: &[Extent],
    ) -> Result<(), Fault> {
        self.forward_overlaps(file, ForwardCause::Conversion, old, new)
    }

    /// Writes a forward for each new extent that has bytes of the old one.
    pub(super) fn forward_overlaps(
        &mut self,
        file: InodeId,
        cause: ForwardCause,
        old: &Extent,
        new: &[Extent],
    ) -> Result<(), Fault> {
        // A backup contains all other bytes itself.
        let ExtentBody::Blocks { layout, blocks, .. } = &old.body else {
            return Ok(());
        };
        let mut files = vec![file];
        if let Some(InodeRecord::File(record)) = self.read().inode(file)?
            && let Some(lineage) = record.lineage
        {
            files.extend(lineage.version.into_iter().chain(lineage.origin));
        }
        for extent in new {
            let (start, end) = (old.offset.max(extent.offset), old.end().min(extent.end()));
            if start >= end {
                continue;
            }
            let forward = ExtentForward {
                files: files.clone(),
                cause,
                from: ExtentFingerprint::of_blocks(*layout, blocks),
                start: old.skipped_bytes() + (start - old.offset),
                size: end - start,
                to: forward_target(extent, start - extent.offset, end - start),
            };
            // Block numbers only grow, so a late confirmation never covers a newer forward.
            let key = keys::forward(self.fresh_block());
            self.put(keys::FORWARDS, &key, &ForwardRecord(forward));
        }
        Ok(())
    }

    /// Removes the forwards up to this one, which are on disks now.
    pub(crate) fn forget_forwards(&mut self, last: BlockId) -> Result<(), Fault> {
        let range = KeyRange {
            until: Some(keys::after(&keys::forward(last))),
            ..KeyRange::all(keys::FORWARDS)
        };
        let limit = LIST_ENTRIES_MAX as usize;
        let stored = range.read_rows(self.store, limit, |key, _| Ok(key.to_vec()))?;
        for key in stored {
            self.store.delete(keys::FORWARDS, &key);
        }
        Ok(())
    }
}

fn forward_target(extent: &Extent, start: u64, size: u64) -> ForwardTarget {
    match &extent.body {
        ExtentBody::Inline(bytes) => {
            let range = bytes.iter().skip(start as usize).take(size as usize);
            ForwardTarget::Inline(range.copied().collect())
        }
        ExtentBody::Hole => ForwardTarget::Hole,
        ExtentBody::Blocks {
            class,
            layout,
            blocks,
        } => ForwardTarget::Blocks {
            class: *class,
            extent: ExtentFingerprint::of_blocks(*layout, blocks),
            start: extent.skipped_bytes() + start,
        },
    }
}
