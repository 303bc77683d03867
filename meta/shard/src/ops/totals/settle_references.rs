//! Settles reported references. One whose name has changed since its report stays pending.

use eggs_proto::shard::SettleReferences;
use eggs_proto::{InvalidArgument, LIST_ENTRIES_MAX};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for SettleReferences {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if self.reported.len() > LIST_ENTRIES_MAX as usize {
            return Err(InvalidArgument::List.into());
        }
        for report in &self.reported {
            state.settle_reference(report)?;
        }
        Ok(())
    }
}
