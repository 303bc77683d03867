//! Checks files and their extents.

use eggs_machine::{Fault, from_bytes};
use eggs_proto::fsck::{Finding, FindingCode, FixStep, ShardFix};
use eggs_proto::redundancy::Spread;
use eggs_proto::{BlockState, DiskId, Extent, ExtentBlock, ExtentBody, INLINE_BYTES_MAX, InodeId};

use super::cursor::InodeStability;
use super::tally::{InodeTally, blocks_on_disk};
use super::walk::FsckWalk;
use crate::keys;
use crate::records::{
    BlockCount, ExtentRecord, FileContent, FileLifecycle, FileRecord, InodeRecord, WHOLE_BYTES_MAX,
};

/// Approximate size of a block on a page, in bytes.
const BLOCK_BYTES: usize = 16;

impl FsckWalk<'_> {
    pub(super) fn check_extent(
        &mut self,
        file: InodeId,
        record: Option<&InodeRecord>,
        tally: &mut InodeTally,
        stability: InodeStability,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), Fault> {
        let (_, offset) = keys::parse_extent(key)?;
        let record_of_extent: ExtentRecord = from_bytes(value)?;
        let extent = &record_of_extent.extent;
        self.spend_budget(BLOCK_BYTES * (1 + blocks_on_disk(extent)));
        // The extents of an earlier page may belong to replaced content.
        let has_gap = offset != tally.end && stability == InodeStability::Unchanged;
        if has_gap || extent.offset != offset {
            let detail = format!("at byte {offset}, {} expected", tally.end);
            self.add_finding(Finding::new(FindingCode::ExtentGap, detail).with_inode(file));
        }
        tally.count_extent(extent);
        if self.has_its_blocks(file, offset, &record_of_extent)? {
            self.check_blocks(file, extent)?;
        }
        if !is_well_formed(&record_of_extent) {
            let detail = format!("at byte {offset}");
            self.add_finding(Finding::new(FindingCode::ExtentMalformed, detail).with_inode(file));
        }
        let published = record.is_some_and(|record| match record {
            InodeRecord::File(file) => file.lifecycle.is_published() || file.draft().is_some(),
            InodeRecord::Directory(_) => false,
        });
        if published && !extent.is_certified() {
            let detail = format!("at byte {offset}");
            self.add_finding(
                Finding::new(FindingCode::PublishedUncertified, detail).with_inode(file),
            );
        }
        Ok(())
    }

    /// Compares an extent with the first one in its group. Returns true if it is the first one, so
    /// that shared blocks count once.
    fn has_its_blocks(
        &mut self,
        file: InodeId,
        offset: u64,
        record: &ExtentRecord,
    ) -> Result<bool, Fault> {
        let Some(group) = record.group else {
            return Ok(true);
        };
        let key = keys::sharer(group, file, offset);
        let is_listed = self.read.store.get(keys::SHARERS, &key)?.is_some();
        let first = self.read.sharers(group, 1)?.first().copied();
        if first == Some((file, offset)) {
            return Ok(true);
        }
        let known = match first {
            Some((other, at)) => self.read.extent(other, at)?,
            None => None,
        };
        let same = known.is_some_and(|known| known.extent.body == record.extent.body);
        if !is_listed || !same {
            self.find_sharer(
                file,
                offset,
                "it differs from the others that share its blocks",
            );
        }
        Ok(false)
    }

    pub(super) fn find_sharer(&mut self, file: InodeId, offset: u64, what: &str) {
        let detail = format!("at byte {offset}: {what}");
        self.add_finding(Finding::new(FindingCode::SharedExtent, detail).with_inode(file));
    }

    fn check_blocks(&mut self, file: InodeId, extent: &Extent) -> Result<(), Fault> {
        for block in present_blocks(extent) {
            self.check_block(file, block)?;
        }
        Ok(())
    }

    fn check_block(&mut self, file: InodeId, block: &ExtentBlock) -> Result<(), Fault> {
        let id = block.block;
        self.sums.next_block = self.sums.next_block.max((id.0 >> 8).saturating_add(1));
        self.page.blocks.push((id, file));
        if self.read.garbage(id)?.is_some() {
            let finding = Finding::new(FindingCode::BlockTwice, "in the file and in the garbage");
            self.add_finding(finding.with_block(id).with_inode(file));
        }
        Ok(())
    }

    /// Compares the counts with the file's record and the indexes.
    pub(super) fn check_file(
        &mut self,
        id: InodeId,
        file: &FileRecord,
        tally: &InodeTally,
    ) -> Result<(), Fault> {
        let fix = || FixStep::Shard(ShardFix::File { file: id });
        self.check_content(id, &file.content, tally);
        self.check_draft(id, file)?;
        if let FileLifecycle::Transient(transient) = &file.lifecycle {
            let (kept, found) = (transient.pending_extents, tally.pending);
            if kept != found {
                let detail = format!("{kept} pending extents are recorded, {found} found");
                let finding = Finding::new(FindingCode::FileCounts, detail).with_inode(id);
                self.add_finding(finding.with_fix(fix()));
            }
            let key = keys::transient(transient.deadline, id);
            if self.read.store.get(keys::TRANSIENTS, &key)?.is_none() {
                let finding = Finding::new(FindingCode::DeadlineIndex, "it is not in the index");
                self.add_finding(finding.with_inode(id).with_fix(fix()));
            }
        }
        if tally.crowded {
            return Ok(()); // fsck checks the whole index later
        }
        for (disk_id, found) in &tally.disks {
            let key = keys::disk_file(*disk_id, id);
            let kept: Option<BlockCount> = self.read.get(keys::DISK_FILES, &key)?;
            let kept = kept.map_or(0, |count| count.0);
            if kept != *found {
                self.find_disk_index(*disk_id, id, kept, *found);
            }
        }
        Ok(())
    }

    fn check_content(&mut self, id: InodeId, content: &FileContent, tally: &InodeTally) {
        match *content {
            FileContent::Extents {
                size,
                physical_bytes,
            } => {
                let (end, found) = (tally.end, tally.physical_bytes);
                if end != size {
                    let detail = format!("the file has {size} bytes, its extents end at {end}");
                    self.add_finding(Finding::new(FindingCode::ExtentGap, detail).with_inode(id));
                }
                if found != physical_bytes {
                    let detail =
                        format!("{physical_bytes} bytes on disks are recorded, {found} found");
                    let finding = Finding::new(FindingCode::FileCounts, detail).with_inode(id);
                    let file = ShardFix::File { file: id };
                    self.add_finding(finding.with_fix(FixStep::Shard(file)));
                }
            }
            FileContent::Whole(ref bytes) => {
                if bytes.len() > WHOLE_BYTES_MAX {
                    let detail = format!("{} bytes with the inode", bytes.len());
                    self.add_finding(
                        Finding::new(FindingCode::ExtentMalformed, detail).with_inode(id),
                    );
                }
                if tally.extents > 0 {
                    let extents = tally.extents;
                    let detail = format!("all bytes are with the inode, and {extents} extents");
                    self.add_finding(Finding::new(FindingCode::ExtentGap, detail).with_inode(id));
                }
            }
            FileContent::Target(_) => {}
        }
    }

    pub(super) fn find_disk_index(
        &mut self,
        disk_id: DiskId,
        file: InodeId,
        kept: u64,
        found: u64,
    ) {
        let detail = format!("{kept} blocks are indexed, {found} found");
        let finding = Finding::new(FindingCode::DiskIndex, detail);
        let fix = FixStep::Shard(ShardFix::DiskIndex { disk_id, file });
        self.add_finding(finding.with_inode(file).with_disk(disk_id).with_fix(fix));
    }
}

/// The blocks that are or may be on a disk.
fn present_blocks(extent: &Extent) -> impl Iterator<Item = &ExtentBlock> {
    let blocks = match &extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks.as_slice(),
        ExtentBody::Inline(_) | ExtentBody::Hole => &[],
    };
    let is_present = |block: &&ExtentBlock| block.state != BlockState::Missing;
    blocks.iter().filter(is_present)
}

fn is_well_formed(record: &ExtentRecord) -> bool {
    let extent = &record.extent;
    match &extent.body {
        ExtentBody::Hole | ExtentBody::Inline(_) if extent.slice.is_some() => false,
        ExtentBody::Hole => extent.size > 0,
        ExtentBody::Inline(content) => {
            content.len() as u64 == extent.size && (1..=INLINE_BYTES_MAX).contains(&content.len())
        }
        ExtentBody::Blocks { layout, blocks, .. } => {
            // An extent that was cut keeps its layout.
            layout.can_hold(extent.stored_bytes())
                && (1..=extent.stored_bytes().saturating_sub(extent.skipped_bytes()))
                    .contains(&extent.size)
                && blocks.len() == layout.scheme.blocks()
                && Spread::permits_disks(layout.scheme, blocks.iter().map(ExtentBlock::place))
                && present_blocks(extent).count() >= layout.scheme.blocks_min()
        }
    }
}
