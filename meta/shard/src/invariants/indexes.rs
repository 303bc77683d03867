//! Checks the garbage, and finds index entries without a matching record.

use std::ops::ControlFlow;

use eggs_machine::{Fault, from_bytes};
use eggs_proto::fsck::{Finding, FindingCode, FixStep, ShardFix};
use eggs_proto::{DiskId, InodeId};

use super::cursor::FsckStage;
use super::walk::FsckWalk;
use crate::keys;
use crate::records::{BlockCount, ExtentRecord, GarbageRecord, InodeRecord};
use crate::state::{KeyRange, StateReader, visit_range};

/// The largest number of extents to search for a block on a disk.
const EXTENTS_MAX: usize = 1 << 16;

impl FsckWalk<'_> {
    pub(super) fn check_deadlines(&mut self, from: Vec<u8>) -> Result<FsckStage, Fault> {
        let rest = self.scan_range(
            &KeyRange::starting_at(keys::TRANSIENTS, from),
            |walk, key, _| {
                let (deadline, file) = keys::parse_transient(key)?;
                walk.spend_budget(0);
                let known = match walk.read.inode(file)? {
                    Some(InodeRecord::File(record)) => record.deadline(),
                    Some(InodeRecord::Directory(_)) | None => None,
                };
                if known != Some(deadline) {
                    let detail = format!("the index says {deadline}");
                    let fix = FixStep::Shard(ShardFix::DeadlineIndex { deadline, file });
                    let finding = Finding::new(FindingCode::DeadlineIndex, detail);
                    walk.add_finding(finding.with_inode(file).with_fix(fix));
                }
                Ok(())
            },
        )?;
        Ok(match rest {
            Some(from) => FsckStage::Deadlines { from },
            None => FsckStage::Garbage { from: Vec::new() },
        })
    }

    pub(super) fn check_garbage(&mut self, from: Vec<u8>) -> Result<FsckStage, Fault> {
        let rest = self.scan_range(
            &KeyRange::starting_at(keys::GARBAGE, from),
            |walk, key, value| {
                let block = keys::parse_garbage(key)?;
                let record: GarbageRecord = from_bytes(value)?;
                walk.spend_budget(0);
                walk.sums.garbage_blocks += 1;
                let after = (block.0 >> 8).saturating_add(1);
                walk.sums.next_block = walk.sums.next_block.max(after);
                if record.facts.block != block {
                    let detail = format!("it is {}", record.facts.block);
                    let finding = Finding::new(FindingCode::GarbageMisfiled, detail);
                    walk.add_finding(finding.with_block(block));
                }
                Ok(())
            },
        )?;
        Ok(match rest {
            Some(from) => FsckStage::Garbage { from },
            None => FsckStage::Disks { from: Vec::new() },
        })
    }

    /// Finds entries of files without blocks on the disk. The check of the file covers the other
    /// entries.
    pub(super) fn check_disks(&mut self, from: Vec<u8>) -> Result<FsckStage, Fault> {
        let rest = self.scan_range(
            &KeyRange::starting_at(keys::DISK_FILES, from),
            |walk, key, value| {
                let (disk_id, file) = keys::parse_disk_file(key)?;
                let kept: BlockCount = from_bytes(value)?;
                walk.spend_budget(0);
                if !has_block_on(walk.read, file, disk_id)? {
                    walk.find_disk_index(disk_id, file, kept.0, 0);
                }
                Ok(())
            },
        )?;
        Ok(match rest {
            Some(from) => FsckStage::Disks { from },
            None => FsckStage::Sharers { from: Vec::new() },
        })
    }

    /// Finds listed extents that do not share these blocks. The check of the file covers the other
    /// entries.
    pub(super) fn check_sharers(&mut self, from: Vec<u8>) -> Result<FsckStage, Fault> {
        let rest = self.scan_range(
            &KeyRange::starting_at(keys::SHARERS, from),
            |walk, key, _| {
                let (group, file, offset) = keys::parse_sharer(key)?;
                walk.spend_budget(0);
                let record = walk.read.extent(file, offset)?;
                if record.and_then(|record| record.group) != Some(group) {
                    walk.find_sharer(
                        file,
                        offset,
                        "no extent shares the blocks that it is listed for",
                    );
                }
                Ok(())
            },
        )?;
        Ok(match rest {
            Some(from) => FsckStage::Sharers { from },
            None => FsckStage::Drafts { from: Vec::new() },
        })
    }
}

/// Returns true if a file has blocks on a disk. Also returns true if the file has too many
/// extents to search.
fn has_block_on(read: StateReader<'_>, file: InodeId, disk_id: DiskId) -> Result<bool, Fault> {
    let (mut found, mut looked) = (false, 0);
    let range = KeyRange::under(keys::EXTENTS, &keys::inode(file));
    visit_range(read.store, &range, |_, value| {
        let record: ExtentRecord = from_bytes(value)?;
        looked += 1;
        found = looked > EXTENTS_MAX || crate::state::disks(&record.extent).any(|s| s == disk_id);
        Ok::<_, Fault>(if found {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        })
    })?;
    Ok(found)
}
