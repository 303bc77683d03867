//! The garbage: blocks that wait for their erasure.

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, StoredNumber};
use eggs_proto::{
    BlockFacts, BlockId, BlockState, ExtentBlock, ExtentBody, ExtentLayout, InvalidArgument, Time,
};

use super::recount::CountChange;
use super::{ShardState, StateReader};
use crate::keys;
use crate::records::{ExtentRecord, GarbageRecord};

/// The facts that capabilities and proofs of a block sign.
pub(crate) fn block_facts(layout: &ExtentLayout, block: &ExtentBlock) -> BlockFacts {
    BlockFacts {
        disk_id: block.disk_id,
        block: block.block,
        size: layout.block_bytes(),
        checksum: block.checksum,
    }
}

impl StateReader<'_> {
    pub(crate) fn garbage(self, block: BlockId) -> Result<Option<GarbageRecord>, Fault> {
        self.get(keys::GARBAGE, &keys::garbage(block))
    }

    /// The number of relinked extents so far.
    pub(crate) fn relink_count(self) -> Result<u64, Fault> {
        let known: Option<StoredNumber> = self.get(keys::COUNTERS, keys::RELINKS)?;
        Ok(known.map_or(0, |number| number.0))
    }
}

impl ShardState<'_> {
    pub(crate) fn count_relink(&mut self) -> Result<(), Fault> {
        let count = StoredNumber(self.read().relink_count()?.wrapping_add(1));
        self.put(keys::COUNTERS, keys::RELINKS, &count);
        Ok(())
    }

    /// Makes sure that no later block gets this number. Refuses a block of another shard.
    pub(crate) fn count_as_issued(&mut self, block: BlockId) -> Result<(), InvalidArgument> {
        self.counters.next_block = self.counters.next_block.max((block.0 >> 8) + 1);
        self.check_issued(block)
    }

    /// Refuses a block of another shard, and a number that this shard may still give to a block.
    pub(crate) fn check_issued(&self, block: BlockId) -> Result<(), InvalidArgument> {
        let is_issued = block.shard() == self.shard && block.0 >> 8 < self.counters.next_block;
        is_issued.then_some(()).ok_or(InvalidArgument::Range)
    }

    /// Adds a block to the garbage. Clients may write it until `write_expiry`.
    pub(crate) fn discard_block(
        &mut self,
        facts: BlockFacts,
        write_expiry: Time,
    ) -> Result<(), Fault> {
        if self.read().garbage(facts.block)?.is_none() {
            self.counters.garbage_blocks = self.counters.garbage_blocks.wrapping_add(1);
            if let Some(recount) = &mut self.recount {
                recount.garbage_changed(facts.block, CountChange::More);
            }
        }
        let record = GarbageRecord {
            facts,
            write_expiry,
        };
        self.put(keys::GARBAGE, &keys::garbage(facts.block), &record);
        Ok(())
    }

    /// Adds all blocks of an extent that are or may be on a disk to the garbage.
    pub(crate) fn discard_extent(&mut self, record: &ExtentRecord) -> Result<(), Fault> {
        match &record.extent.body {
            ExtentBody::Inline(_) | ExtentBody::Hole => {}
            ExtentBody::Blocks { layout, blocks, .. } => {
                for (at, block) in blocks.iter().enumerate() {
                    let forgotten = match block.state {
                        BlockState::Missing => true,
                        BlockState::Pending => planted(Bug::PendingBlocksForgotten),
                        BlockState::Stored | BlockState::Damaged => false,
                    };
                    let dropped = planted(Bug::GarbageRecordDropped) && at + 1 == blocks.len();
                    if forgotten || dropped {
                        continue;
                    }
                    self.discard_block(block_facts(layout, block), record.write_expiry)?;
                }
            }
        }
        Ok(())
    }

    /// Removes a block from the garbage after its proved erasure. Keeps it if the facts differ.
    pub(crate) fn forget_erased(&mut self, facts: &BlockFacts) -> Result<(), Fault> {
        let known = self.read().garbage(facts.block)?;
        if known.is_some_and(|record| record.facts == *facts) {
            self.counters.garbage_blocks = self.counters.garbage_blocks.wrapping_sub(1);
            if let Some(recount) = &mut self.recount {
                recount.garbage_changed(facts.block, CountChange::Less);
            }
            self.store
                .delete(keys::GARBAGE, &keys::garbage(facts.block));
        }
        Ok(())
    }
}
