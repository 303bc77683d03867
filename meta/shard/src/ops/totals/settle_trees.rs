//! Records what a round of reports has achieved. An inode that has changed since its report stays
//! dirty.

use eggs_proto::shard::SettleTrees;
use eggs_proto::{InvalidArgument, LIST_ENTRIES_MAX};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for SettleTrees {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let lengths = [
            self.reported.len(),
            self.left.len(),
            self.watched.len(),
            self.local.len(),
        ];
        if lengths.iter().any(|n| *n > LIST_ENTRIES_MAX as usize) {
            return Err(InvalidArgument::List.into());
        }
        for (wanted, report) in &self.watched {
            state.take_watch(*wanted, report)?;
        }
        // This needs the versions of the files, so it comes before they are settled.
        for left in self.left {
            state.drop_watcher(left)?;
        }
        for (inode, version) in self.reported {
            state.settle_tree(inode, version)?;
        }
        Ok(state.report_within_shard(self.local)?)
    }
}
