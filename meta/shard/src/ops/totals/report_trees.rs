//! Accepts totals that child directories report. The version of a report shows whether it is late
//! or repeated.

use eggs_proto::shard::ReportTrees;
use eggs_proto::{InvalidArgument, LIST_ENTRIES_MAX};

use crate::operation::{Growth, Operation, PeerRole};
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for ReportTrees {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Vec<bool>> {
        if self.reports.len() > LIST_ENTRIES_MAX as usize {
            return Err(InvalidArgument::List.into());
        }
        let mut taken = Vec::with_capacity(self.reports.len());
        for report in &self.reports {
            let here = report.parent.shard() == state.shard;
            taken.push(here && state.take_report(report)?);
        }
        Ok(taken)
    }
}
