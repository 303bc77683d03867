//! Adds blocks to the garbage that the shard has forgotten, because its state went back in time.
//!
//! The sender has listed the disks, and then searched one consistent state of the shard. The shard
//! names a block before it is written, so a listed block that this state lacks belongs to no
//! writer. Only [`relink_extent`](super::relink_extent) can name it again.

use eggs_proto::shard::DiscardUnnamed;
use eggs_proto::{CAPABILITY_MS, InvalidArgument, LIST_ENTRIES_MAX, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for DiscardUnnamed {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if self.blocks.len() > LIST_ENTRIES_MAX as usize {
            return Err(InvalidArgument::List.into());
        }
        if self.relinks != state.read().relink_count()? {
            return Err(Refusal::Changed.into());
        }
        for facts in self.blocks {
            state.check_issued(facts.block)?;
            if state.read().garbage(facts.block)?.is_none() {
                // A capability of the forgotten state may still be valid.
                let expiry = state.date.plus_ms(CAPABILITY_MS);
                state.discard_block(facts, expiry)?;
            }
        }
        Ok(())
    }
}
