//! Reports of the totals of trees.

use super::{Outcome, Run};
use crate::cluster::SHARD;
use crate::compare::compare_totals;
use eggs_proto::shard::{ReportTrees, SettleTrees, ShardReply};
use eggs_shard::trees::pending_work;

/// Levels of directories that totals can go up at most.
const ROUNDS_MAX: usize = 300;

impl Run {
    /// One round of the server that takes totals to the parents. What is forgotten is reported
    /// again.
    pub(super) fn report(&mut self, forgotten: bool) -> Outcome {
        let work = pending_work(SHARD, self.cluster.store(), 1000).unwrap();
        assert_eq!(work.wanted, [], "all files are here");
        let reports = work.reports.clone();
        let ShardReply::TreesTaken(taken) = self.cluster.change(ReportTrees { reports })? else {
            panic!("something else was answered");
        };
        if forgotten {
            return Ok(());
        }
        let reported = work.reports.iter().zip(taken);
        let reported = reported.filter_map(|(report, taken)| taken.then_some(report));
        let settled = reported.map(|report| (report.child, report.version));
        let reported: Vec<_> = settled.chain(work.gone).collect();
        self.change(SettleTrees {
            reported,
            local: work.local,
            ..SettleTrees::default()
        })
    }

    /// Lets all totals reach the root, and compares them.
    pub fn settle_totals(&mut self) {
        for _ in 0..ROUNDS_MAX {
            if pending_work(SHARD, self.cluster.store(), 1)
                .unwrap()
                .is_empty()
            {
                return compare_totals(&self.cluster, &self.model);
            }
            assert_eq!(self.report(false), Ok(()));
        }
        panic!("totals never come to rest");
    }
}
