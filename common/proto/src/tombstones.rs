//! Decides which writes a disk refuses because it has erased their block (ADR 6).
//!
//! A tombstone names one block. When its capabilities have expired, it is merged into the
//! *watermark* of its series: the highest block and the latest time of all merged tombstones. A
//! series is 2³² consecutive blocks of one shard, so a disk keeps about one watermark per shard.
//!
//! A watermark matters only after the date has stepped back. It then refuses the old capabilities,
//! but no new one, because a shard numbers its blocks in ascending order. Only a restore can lower
//! the numbers, if the date was once ahead. It then begins another series.
//!
//! **Invariant:** no capability of an erased block is accepted again, whatever the date.

use std::collections::BTreeMap;

use crate::block::BlockRefusal;
use crate::{BlockId, CLOCK_SKEW_MS_MAX, ShardId, Time};

/// An erased block, or as a watermark the highest of many.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tombstone {
    pub block: BlockId,
    /// No capability for writing the block expires later.
    pub until: Time,
}

/// All that one disk knows about its erased blocks.
#[derive(Debug, Default)]
pub struct ErasedBlocks {
    tombstones: BTreeMap<BlockId, Time>,
    watermarks: BTreeMap<(ShardId, u64), Tombstone>,
}

impl Tombstone {
    /// The tombstone of a block whose last capability expires at `write_expiry`.
    pub fn new(block: BlockId, write_expiry: Time) -> Self {
        let until = write_expiry.plus_ms(CLOCK_SKEW_MS_MAX);
        Self { block, until }
    }

    /// The shard of the block, and the bits of its counter from the 32nd on.
    pub const fn series(self) -> (ShardId, u64) {
        (self.block.shard(), self.block.0 >> (8 + 32))
    }

    fn merge_with(&mut self, other: Self) {
        self.block = self.block.max(other.block);
        self.until = self.until.max(other.until);
    }
}

impl ErasedBlocks {
    /// Checks a write of a block with a capability that ends at `expiry`.
    ///
    /// # Errors
    /// `WasErased` if the block has a tombstone, and `Expired` if a watermark covers the write.
    pub fn check_write(&self, block: BlockId, expiry: Time) -> Result<(), BlockRefusal> {
        let until = expiry;
        if self.tombstones.contains_key(&block) {
            Err(BlockRefusal::WasErased)
        } else if self.is_below_watermark(Tombstone { block, until }) {
            Err(BlockRefusal::Expired)
        } else {
            Ok(())
        }
    }

    /// Returns true if the watermark of its series makes a tombstone unnecessary.
    pub fn is_below_watermark(&self, tombstone: Tombstone) -> bool {
        let mark = self.watermarks.get(&tombstone.series());
        mark.is_some_and(|mark| tombstone.block <= mark.block && tombstone.until <= mark.until)
    }

    /// Adds a tombstone. Returns false if a watermark makes it unnecessary.
    pub fn add_tombstone(&mut self, new: Tombstone) -> bool {
        if self.is_below_watermark(new) {
            return false;
        }
        let until = self.tombstones.entry(new.block).or_insert(new.until);
        *until = new.until.max(*until);
        true
    }

    /// The number of tombstones, without watermarks.
    pub fn tombstone_count(&self) -> usize {
        self.tombstones.len()
    }

    /// The watermarks that can replace the tombstones which have expired at `now`. The caller makes
    /// them durable, and then passes them to [`Self::raise_watermarks`].
    pub fn next_watermarks(&self, now: Time) -> Vec<Tombstone> {
        let mut next = BTreeMap::new();
        for (&block, &until) in self.tombstones.iter().filter(|(_, until)| now > **until) {
            let expired = Tombstone { block, until };
            let series = expired.series();
            let present = self.watermarks.get(&series).copied().unwrap_or(expired);
            next.entry(series).or_insert(present).merge_with(expired);
        }
        next.into_values().collect()
    }

    /// Raises watermarks, and drops the tombstones below them. Returns the number of these.
    pub fn raise_watermarks(&mut self, marks: &[Tombstone]) -> usize {
        for mark in marks {
            let known = self.watermarks.entry(mark.series());
            known.or_insert(*mark).merge_with(*mark);
        }
        let mut kept = std::mem::take(&mut self.tombstones);
        let before = kept.len();
        kept.retain(|&block, &mut until| !self.is_below_watermark(Tombstone { block, until }));
        self.tombstones = kept;
        before - self.tombstones.len()
    }
}
