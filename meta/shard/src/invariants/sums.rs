//! Compares the counters of the whole shard with the sums of fsck. This needs a shard that has
//! not changed since the start.

use eggs_machine::Fault;
use eggs_proto::Time;
use eggs_proto::fsck::{Finding, FindingCode, FixStep, RecountFrom, ShardFix};

use super::walk::FsckWalk;
use crate::records::ShardCounters;

impl FsckWalk<'_> {
    pub(super) fn compare_sums(&mut self, began: Time) -> Result<(), Fault> {
        let kept = self.read.counters()?;
        if kept.now != began {
            self.page.moved = true;
            return Ok(());
        }
        let counted = kept.with_sums(self.sums);
        if kept != counted {
            let shard = self.read.shard;
            let detail = format!(
                "the counters of shard {shard} are {}; fsck counts {}",
                format_counters(&kept),
                format_counters(&counted)
            );
            let from = RecountFrom::Beginning;
            let fix = FixStep::Shard(ShardFix::Recount { shard, from });
            self.add_finding(Finding::new(FindingCode::UsageCounters, detail).with_fix(fix));
        }
        if self.sums.next_inode > kept.next_inode || self.sums.next_block > kept.next_block {
            let detail = format!(
                "the next numbers are inode {} and block {}; in use are numbers before {} and {}",
                kept.next_inode, kept.next_block, self.sums.next_inode, self.sums.next_block
            );
            self.add_finding(Finding::new(FindingCode::NumberReused, detail));
        }
        Ok(())
    }
}

fn format_counters(counters: &ShardCounters) -> String {
    format!(
        "{} files, {} directories, {} transient files, {} bytes, {} on disks, {} blocks in the garbage",
        counters.files,
        counters.directories,
        counters.transients,
        counters.bytes,
        counters.physical_bytes,
        counters.garbage_blocks
    )
}
