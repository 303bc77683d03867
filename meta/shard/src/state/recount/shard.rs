//! Recounts a whole shard: its inodes, then its garbage.

use std::ops::ControlFlow;

use eggs_machine::{Fault, from_bytes};
use eggs_proto::{BlockId, InodeId};
use serde::{Deserialize, Serialize};

use super::{CountChange, RunningRecount};
use crate::keys;
use crate::records::{InodeRecord, ShardCounters};
use crate::state::inodes::{count_inode, uncount_inode};
use crate::state::{KeyRange, ShardState, visit_range};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardRecount {
    pub(crate) place: RecountPosition,
    pub(crate) sums: ShardCounters,
}

/// The last record counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RecountPosition {
    /// An inode number; 0 at the start.
    Inode(u64),
    /// All inodes, and a block in the garbage; `None` before the first block.
    Garbage(Option<BlockId>),
}

impl ShardRecount {
    pub(super) fn inode_changed(
        &mut self,
        id: InodeId,
        old: Option<&InodeRecord>,
        new: Option<&InodeRecord>,
    ) {
        let counted = match self.place {
            RecountPosition::Inode(last) => id.get() <= last,
            RecountPosition::Garbage(_) => true,
        };
        if counted {
            if let Some(old) = old {
                uncount_inode(&mut self.sums, old);
            }
            if let Some(new) = new {
                count_inode(&mut self.sums, new);
            }
        }
    }

    pub(super) fn garbage_changed(&mut self, block: BlockId, weight: CountChange) {
        let counted = match self.place {
            RecountPosition::Inode(_) => false,
            RecountPosition::Garbage(last) => last.is_some_and(|last| block <= last),
        };
        if counted {
            let blocks = &mut self.sums.garbage_blocks;
            *blocks = blocks.wrapping_add_signed(weight.sign());
        }
    }
}

impl ShardState<'_> {
    /// Starts a recount of the shard. It includes the root directory even before its first write.
    pub(crate) fn begin_recount(&mut self) -> Result<(), Fault> {
        let mut recount = ShardRecount {
            place: RecountPosition::Inode(0),
            sums: ShardCounters::default(),
        };
        if let Some(root) = self.read().inode(InodeId::ROOT)?
            && self.shard == InodeId::ROOT.shard()
        {
            recount.place = RecountPosition::Inode(InodeId::ROOT.get());
            count_inode(&mut recount.sums, &root);
        }
        self.recount = Some(RunningRecount::Shard(recount));
        Ok(())
    }

    pub(super) fn continue_shard(
        &mut self,
        recount: &mut ShardRecount,
        records: usize,
    ) -> Result<bool, Fault> {
        let finished = match recount.place {
            RecountPosition::Inode(last) => {
                self.count_inodes(recount, last, records)?;
                false
            }
            RecountPosition::Garbage(last) => self.count_garbage(recount, last, records)?,
        };
        if finished {
            self.counters = self.counters.with_sums(recount.sums);
        }
        Ok(finished)
    }

    fn count_inodes(
        &self,
        recount: &mut ShardRecount,
        last: u64,
        records: usize,
    ) -> Result<(), Fault> {
        let from = keys::after(&last.to_be_bytes());
        let (mut left, mut place) = (records, RecountPosition::Garbage(None));
        let range = KeyRange::starting_at(keys::INODES, from);
        visit_range(self.store, &range, |key, value| {
            let id = keys::parse_inode(key)?;
            count_inode(&mut recount.sums, &from_bytes(value)?);
            left = left.saturating_sub(1);
            if left > 0 {
                return Ok::<_, Fault>(ControlFlow::Continue(()));
            }
            place = RecountPosition::Inode(id.get());
            Ok(ControlFlow::Break(()))
        })?;
        recount.place = place;
        Ok(())
    }

    fn count_garbage(
        &self,
        recount: &mut ShardRecount,
        last: Option<BlockId>,
        records: usize,
    ) -> Result<bool, Fault> {
        let from = last.map_or_else(Vec::new, |last| keys::after(&keys::garbage(last)));
        let range = KeyRange::starting_at(keys::GARBAGE, from);
        let blocks = range.read_rows(self.store, records.max(1), |key, _| {
            keys::parse_garbage(key)
        })?;
        let counted = blocks.len();
        recount.sums.garbage_blocks = recount.sums.garbage_blocks.saturating_add(counted as u64);
        recount.place = RecountPosition::Garbage(blocks.last().copied().or(last));
        Ok(counted < records)
    }
}
