//! Accepts reports about the names of files of this shard on other shards. The version of a report
//! shows whether it is late or repeated.

use eggs_proto::shard::ReportReferences;
use eggs_proto::{InvalidArgument, LIST_ENTRIES_MAX};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for ReportReferences {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if self.reports.len() > LIST_ENTRIES_MAX as usize {
            return Err(InvalidArgument::List.into());
        }
        for report in &self.reports {
            state.take_reference_report(report)?;
        }
        Ok(())
    }
}
