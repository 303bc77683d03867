//! Reports the pending totals of one shard. The leader executes the actions of [`ReportRound`].

use std::collections::{BTreeMap, VecDeque};

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{ReportTrees, SettleTrees, ShardChange, ShardReply, WatchFiles};
use eggs_proto::tree::{FileWatch, TreeReport};
use eggs_proto::{InodeId, LIST_ENTRIES_MAX, ShardId, Time};

use super::TreeWork;
use super::references::ReferenceRound;

/// The largest number of directories per shard in one round.
pub const ROUND_MAX: usize = 1024;

const _: () = assert!(ROUND_MAX <= LIST_ENTRIES_MAX as usize);

/// What the leader does next in a round.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // executed at once
pub enum RoundAction {
    /// Change a shard: [`RoundEvent::Changed`].
    Change(ShardId, ShardChange),
    End(RoundResult),
}

/// The result of the last action.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // handled at once
pub enum RoundEvent {
    Begun,
    /// The reply of the shard. `None` if it refused the change or did not answer.
    Changed(Option<ShardReply>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoundResult {
    /// No work is left.
    Done,
    /// More work is left, and some reports were accepted.
    Progress,
    /// More work is left, and no report was accepted.
    NoProgress,
}

#[derive(Debug)]
enum RoundRequest {
    References,
    Watch(Vec<FileWatch>),
    Report(Vec<TreeReport>),
    Settle,
}

/// One round of reports of a shard.
///
/// **Invariant:** a directory is settled only after its parent has accepted the report, and a file
/// only after all its watchers have answered. All other reports stay pending for the next round.
#[derive(Debug)]
pub struct ReportRound {
    shard: ShardId,
    /// The first part of the round.
    references: ReferenceRound,
    /// Files to watch, by their shard.
    unwatched: VecDeque<(ShardId, Vec<FileWatch>)>,
    /// Reports to send, by the shard of the parent.
    unsent: VecDeque<(ShardId, Vec<TreeReport>)>,
    /// The request whose reply comes next.
    sent: Option<RoundRequest>,
    /// For each inode, the number of its reports that are still open.
    open: BTreeMap<InodeId, usize>,
    /// What this shard has yet to record.
    unsettled: SettleTrees,
    progress: bool,
    /// Whether some work stays pending.
    incomplete: bool,
}

impl ReportRound {
    /// Starts a round for the pending work of a shard. The first event is [`RoundEvent::Begun`].
    pub fn new(shard: ShardId, work: TreeWork) -> Self {
        let mut open = BTreeMap::new();
        for report in &work.reports {
            *open.entry(report.child).or_default() += 1;
        }
        Self {
            shard,
            references: ReferenceRound::new(shard, work.references),
            unwatched: group_by_shard(work.wanted, |wanted| wanted.file.shard()),
            unsent: group_by_shard(work.reports, |report| report.parent.shard()),
            sent: None,
            open,
            // Local reports may leave the top of their tree dirty, for the next round.
            progress: !work.local.is_empty(),
            incomplete: work.more || !work.local.is_empty(),
            unsettled: SettleTrees {
                reported: work.gone,
                local: work.local,
                ..SettleTrees::default()
            },
        }
    }

    /// Decides what to do after an event.
    pub fn next_action(&mut self, event: RoundEvent) -> RoundAction {
        if let (RoundEvent::Changed(reply), Some(sent)) = (event, self.sent.take()) {
            match sent {
                RoundRequest::References => self.references.record_answer(reply.is_some()),
                RoundRequest::Watch(wanted) => self.take_watched(&wanted, reply),
                RoundRequest::Report(reports) => self.take_answers(&reports, reply),
                RoundRequest::Settle => self.incomplete |= reply.is_none(),
            }
        }
        match self.next_request() {
            Some((request, target, change)) => {
                self.sent = Some(request);
                RoundAction::Change(target, change)
            }
            None => RoundAction::End(self.result()),
        }
    }

    fn next_request(&mut self) -> Option<(RoundRequest, ShardId, ShardChange)> {
        if let Some((target, change)) = self.references.next_change() {
            return Some((RoundRequest::References, target, change));
        }
        if let Some((target, wanted)) = self.unwatched.pop_front() {
            let files = wanted.iter().map(|wanted| (wanted.dir, wanted.file));
            let files = files.collect();
            let change = WatchFiles { files }.into();
            return Some((RoundRequest::Watch(wanted), target, change));
        }
        if let Some((target, reports)) = self.unsent.pop_front() {
            let request = RoundRequest::Report(reports.clone());
            return Some((request, target, ReportTrees { reports }.into()));
        }
        let mut settle = SettleTrees {
            watched: take_batch(&mut self.unsettled.watched),
            left: take_batch(&mut self.unsettled.left),
            local: take_batch(&mut self.unsettled.local),
            reported: Vec::new(),
        };
        // A settled file drops no more watchers.
        if self.unsettled.left.is_empty() {
            settle.reported = take_batch(&mut self.unsettled.reported);
        }
        let needed = settle != SettleTrees::default();
        needed.then(|| (RoundRequest::Settle, self.shard, settle.into()))
    }

    /// Notes the first reports of files that are watched now.
    fn take_watched(&mut self, wanted: &[FileWatch], reply: Option<ShardReply>) {
        let Some(ShardReply::Watched(reports)) = reply else {
            self.incomplete |= !planted(Bug::UnknownSizeForgotten);
            return;
        };
        self.progress = true;
        let since = wanted.iter().map(|wanted| wanted.version);
        self.unsettled.watched.extend(since.zip(reports));
    }

    /// Notes which of the sent reports were accepted.
    fn take_answers(&mut self, sent: &[TreeReport], reply: Option<ShardReply>) {
        let taken = match reply {
            Some(ShardReply::TreesTaken(taken)) => taken,
            Some(_) => Vec::new(), // repeated later
            None => match planted(Bug::LostReportSettled) {
                false => Vec::new(), // repeated later
                true => vec![true; sent.len()],
            },
        };
        for (report, taken) in sent.iter().zip(taken) {
            if !taken {
                if report.child.is_directory() {
                    continue; // it is being moved
                }
                self.unsettled.left.push(FileWatch {
                    dir: report.parent,
                    file: report.child,
                    version: report.version,
                });
            }
            self.mark_answered(report.child, report.version);
        }
    }

    fn mark_answered(&mut self, child: InodeId, version: Time) {
        self.progress = true;
        match self.open.get_mut(&child) {
            Some(open) if *open > 1 => *open -= 1,
            Some(_) | None => {
                self.open.remove(&child);
                self.unsettled.reported.push((child, version));
            }
        }
    }

    fn result(&self) -> RoundResult {
        if self.open.is_empty() && !self.incomplete && !self.references.incomplete {
            RoundResult::Done
        } else if self.progress {
            RoundResult::Progress
        } else {
            RoundResult::NoProgress
        }
    }
}

/// Groups items into requests of at most [`ROUND_MAX`], each for one shard.
fn group_by_shard<T: Clone>(
    items: Vec<T>,
    shard: impl Fn(&T) -> ShardId,
) -> VecDeque<(ShardId, Vec<T>)> {
    let mut groups: BTreeMap<ShardId, Vec<T>> = BTreeMap::new();
    for item in items {
        groups.entry(shard(&item)).or_default().push(item);
    }
    let mut requests = VecDeque::new();
    for (target, items) in groups {
        requests.extend(items.chunks(ROUND_MAX).map(|part| (target, part.to_vec())));
    }
    requests
}

/// Takes as many items as fit into one request.
fn take_batch<T>(items: &mut Vec<T>) -> Vec<T> {
    items.drain(..items.len().min(ROUND_MAX)).collect()
}

#[cfg(test)]
mod tests {
    use eggs_proto::InodeKind;
    use eggs_proto::tree::TreeTotals;

    use super::*;

    const FILE: InodeId = InodeId::new(InodeKind::File, ShardId(7), 1);

    fn report_to(shard: u8) -> TreeReport {
        TreeReport {
            parent: InodeId::new(InodeKind::Directory, ShardId(shard), 5),
            child: FILE,
            version: Time(9),
            totals: TreeTotals::default(),
        }
    }

    #[test]
    fn a_file_without_a_known_size_is_asked_again() {
        let dir = InodeId::ROOT;
        let wanted = FileWatch {
            dir,
            file: FILE,
            version: Time(1),
        };
        let work = TreeWork {
            wanted: vec![wanted],
            ..TreeWork::default()
        };
        let mut round = ReportRound::new(dir.shard(), work);
        let files = vec![(dir, FILE)];
        let watch = RoundAction::Change(FILE.shard(), WatchFiles { files }.into());
        assert_eq!(round.next_action(RoundEvent::Begun), watch);
        let last = round.next_action(RoundEvent::Changed(None));
        assert_eq!(last, RoundAction::End(RoundResult::NoProgress));
    }

    #[test]
    fn a_file_is_settled_after_all_watchers_have_answered() {
        let answer = |taken| RoundEvent::Changed(Some(ShardReply::TreesTaken(vec![taken])));
        let left = FileWatch {
            dir: report_to(1).parent,
            file: FILE,
            version: Time(9),
        };
        for (second, reported, result) in [
            (answer(true), vec![(FILE, Time(9))], RoundResult::Done),
            (RoundEvent::Changed(None), vec![], RoundResult::Progress),
        ] {
            let work = TreeWork {
                reports: vec![report_to(1), report_to(2)],
                ..TreeWork::default()
            };
            let mut round = ReportRound::new(FILE.shard(), work);
            round.next_action(RoundEvent::Begun);
            round.next_action(answer(false));
            let settle = SettleTrees {
                reported,
                left: vec![left],
                watched: Vec::new(),
                local: Vec::new(),
            };
            let settle = RoundAction::Change(FILE.shard(), settle.into());
            assert_eq!(round.next_action(second), settle);
            let last = round.next_action(RoundEvent::Changed(Some(ShardReply::Done)));
            assert_eq!(last, RoundAction::End(result));
        }
    }
}
