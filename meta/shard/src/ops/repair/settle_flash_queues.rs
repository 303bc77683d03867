//! Removes what the collector has dealt with from the flash queues. A repeat changes nothing.
//!
//! **Invariant:** a row that the shard has written since the collector looked stays.

use eggs_proto::InvalidArgument;
use eggs_proto::shard::{QueueSelection, SETTLED_ROWS_MAX, SettleFlashQueues};

use crate::keys::flash;
use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for SettleFlashQueues {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if self.queues.len().max(self.files.len()) > SETTLED_ROWS_MAX {
            return Err(InvalidArgument::List.into());
        }
        for dir in self.queues {
            state.settle_flash_row(&flash::directory(QueueSelection::Grown, dir), self.seen)?;
        }
        for (dir, file) in self.files {
            state.settle_flash_row(&flash::queued_file(dir, file), self.seen)?;
        }
        Ok(())
    }
}
