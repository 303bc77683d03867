//! Reports the names of files on other shards, as the first part of a round.

use std::collections::{BTreeMap, VecDeque};

use eggs_proto::ShardId;
use eggs_proto::shard::{ReferenceReport, ReportReferences, SettleReferences, ShardChange};

/// The reports of a round.
///
/// **Invariant:** a report is settled only after the shard of the file has accepted it.
#[derive(Debug)]
pub(super) struct ReferenceRound {
    shard: ShardId,
    unsent: VecDeque<(ShardId, Vec<ReferenceReport>)>,
    /// The reports in the last request.
    sent: Vec<ReferenceReport>,
    accepted: Vec<ReferenceReport>,
    settling: bool,
    /// Whether some reports are still pending.
    pub(super) incomplete: bool,
}

impl ReferenceRound {
    pub(super) fn new(shard: ShardId, reports: Vec<ReferenceReport>) -> Self {
        let mut by_shard: BTreeMap<ShardId, Vec<ReferenceReport>> = BTreeMap::new();
        for report in reports {
            by_shard
                .entry(report.file.shard())
                .or_default()
                .push(report);
        }
        Self {
            shard,
            unsent: by_shard.into_iter().collect(),
            sent: Vec::new(),
            accepted: Vec::new(),
            settling: false,
            incomplete: false,
        }
    }

    /// Notes whether the last change was accepted.
    pub(super) fn record_answer(&mut self, accepted: bool) {
        self.incomplete |= !accepted;
        let sent = std::mem::take(&mut self.sent);
        if accepted && !self.settling {
            self.accepted.extend(sent);
        }
    }

    /// The next change, or `None` at the end.
    pub(super) fn next_change(&mut self) -> Option<(ShardId, ShardChange)> {
        if let Some((target, reports)) = self.unsent.pop_front() {
            self.sent.clone_from(&reports);
            return Some((target, ReportReferences { reports }.into()));
        }
        let reported = std::mem::take(&mut self.accepted);
        self.settling = true;
        (!reported.is_empty()).then(|| (self.shard, SettleReferences { reported }.into()))
    }
}
