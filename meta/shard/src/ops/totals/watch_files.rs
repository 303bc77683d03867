//! Lets directories of another shard watch files of this shard. A repeat succeeds.

use eggs_proto::shard::WatchFiles;
use eggs_proto::tree::TreeReport;
use eggs_proto::{InvalidArgument, LIST_ENTRIES_MAX};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::{ShardState, has_reports};

impl Operation for WatchFiles {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Vec<TreeReport>> {
        if self.files.len() > LIST_ENTRIES_MAX as usize {
            return Err(InvalidArgument::List.into());
        }
        let mut reports = Vec::with_capacity(self.files.len());
        for (dir, file) in self.files {
            state.read().check_shard(file)?;
            if !dir.is_directory() || dir.shard() == state.shard || !has_reports(file) {
                return Err(InvalidArgument::Kind.into());
            }
            reports.push(state.watch_file(dir, file)?);
        }
        Ok(reports)
    }
}
