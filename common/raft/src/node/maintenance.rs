//! Maintenance of all groups, once per second:
//! - makes a checkpoint of long logs, and purges the entries that no follower needs,
//! - returns leadership to the preferred nodes,
//! - deletes the state of replicas that have left their group,
//! - compacts the state store while the load is low.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use eggs_proto::NodeId;
use eggs_proto::meta::MemberStep;
use eggs_proto::registry::SpaceLevel;
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use crate::Limits;
use crate::group::Group;
use crate::node::catch_up::{self, LogBudget};
use crate::node::scan_throttle::{ScanRounds, next_scan};
use crate::node::{NodeInner, reclaim};
use crate::storage::state::CompactionPolicy;

const ROUND: Duration = Duration::from_secs(1);
/// A node must be up to date for this long before it gets its groups back.
const UP_TO_DATE_FOR: Duration = Duration::from_secs(10);
const TRANSFERS_PER_ROUND: usize = 4;
/// Entries that remain after a purge because of the log's size.
const KEPT_ENTRIES_WHEN_LARGE: u64 = 64;
/// Fewer entries are not worth a purge, unless the log is large.
const PURGED_ENTRIES_MIN: u64 = 64;
/// While disk space is low, log limits are smaller by this factor.
pub(crate) const LOW_SPACE_FACTOR: u64 = 16;

/// Runs until the node is dropped.
pub(crate) async fn maintain_groups(node: Weak<NodeInner>) {
    let mut up_to_date_since = BTreeMap::new();
    let mut left = reclaim::LeftReplicas::default();
    let mut compaction = CompactionPolicy::default();
    let (mut due, mut rounds) = (Instant::now(), ScanRounds::default());
    loop {
        let Some(node) = node.upgrade() else {
            return;
        };
        let mut misplaced = Vec::new();
        let logs = node
            .groups
            .iter()
            .map(|group| group.replica.log.bytes_since_purge());
        let large_log_bytes = large_log_bytes(&node.limits, logs);
        let mut budget = LogBudget::new(node.limits.catch_up_bytes, &node.space.own_report());
        let covers = rounds.begin_scan(&node);
        for group in node.groups.iter().filter(|group| covers(group)) {
            check_running(&node, group);
            limit_log(&node, group, large_log_bytes, &mut budget).await;
            reclaim::maintain_replica(&node, group, &mut left).await;
            group.return_if_readmitted();
            if group.is_leader() {
                finish_voter_change(group);
                // A node with little space has transferred its groups. It gets them back once it
                // has space.
                let preferred = group.preferred_leader().filter(|p| {
                    *p != group.replica.node && node.space.is_ample(*p, Instant::now())
                });
                // Another leader would send its state from the beginning.
                let is_sending = group.replica.catch_ups.first_needed().is_some();
                let preferred = preferred.filter(|_| !is_sending);
                misplaced.extend(preferred.map(|preferred| (group, preferred)));
            }
        }
        reclaim::compact_groups(&node, &mut left);
        // Compaction needs temporary space. A failed write for lack of space would stop the store.
        if node.space.own_report().level == SpaceLevel::Ample {
            compaction.adjust_triggers(&node.state);
        }
        if !misplaced.is_empty() || node.space.own_report().level != SpaceLevel::Ample {
            rounds.cover_all();
        }
        hand_back(&misplaced, &mut up_to_date_since).await;
        drop(node);
        due = next_scan(due, ROUND).await;
    }
}

/// A group that fails ends the process.
fn check_running(node: &NodeInner, group: &Group) {
    let metrics = group.replica.raft.metrics();
    if let Err(cause) = &metrics.borrow_watched().running_state
        && !node.is_stopping()
        && !node.fatal.is_set()
    {
        node.fatal
            .report_fault(format!("{} has stopped: {cause}", group.id()));
    }
}

/// Log positions of a replica. Each is one more than the index of the last entry that is applied,
/// in the checkpoint, or purged.
pub(crate) struct LogPositions {
    pub(crate) applied: u64,
    pub(crate) checkpoint: u64,
    pub(crate) purged: u64,
}

impl LogPositions {
    pub(crate) fn of_group(group: &Group) -> Self {
        let metrics = group.replica.raft.data_metrics();
        let metrics = metrics.borrow_watched();
        let next = |id: &Option<crate::types::LogId>| id.map_or(0, |id| id.index() + 1);
        Self {
            applied: next(&metrics.last_applied),
            checkpoint: next(&metrics.snapshot),
            purged: next(&metrics.purged),
        }
    }
}

/// Log size in bytes from which a group makes a checkpoint, given the log sizes of all groups.
fn large_log_bytes(limits: &Limits, logs: impl Iterator<Item = u64>) -> u64 {
    let (count, total) = logs.fold((0, 0), |(count, total), bytes| (count + 1, total + bytes));
    let allowance = limits.logs_bytes / u64::max(count, 1);
    if total > limits.logs_bytes {
        allowance.min(limits.checkpoint_bytes)
    } else {
        limits.checkpoint_bytes
    }
}

/// Makes a checkpoint when the log has grown, and purges all but the last entries before it.
async fn limit_log(node: &NodeInner, group: &Group, large_log_bytes: u64, budget: &mut LogBudget) {
    let (log, positions) = (&group.replica.log, LogPositions::of_group(group));
    if log.is_forked() {
        return;
    }
    let factor = match node.space.own_report().level {
        SpaceLevel::Ample => 1,
        SpaceLevel::Low | SpaceLevel::Critical => LOW_SPACE_FACTOR,
    };
    let large = log.bytes_since_purge() >= large_log_bytes / factor;
    let mut needed = LogMaintenance::plan(&node.limits, &positions, large, factor);
    let wanted = catch_up::first_needed(group, positions.purged);
    if let Some(first) = wanted.filter(|first| needed.purge_upto >= Some(*first)) {
        if budget.try_reserve(log.total_bytes()) {
            needed.purge_upto = (first > positions.purged).then(|| first - 1);
            if needed.checkpoint {
                log.reset_bytes(); // or each round would make a checkpoint
            }
        } else {
            tracing::warn!(group = %group.id(), bytes = log.total_bytes(), "the log is too large to be kept for a follower, which will get the whole state");
        }
    }
    let trigger = group.replica.raft.trigger();
    // Errors mean that the group has stopped, which `check_running` reports.
    if needed.checkpoint {
        let _ = trigger.snapshot().await;
    }
    if let Some(upto) = needed.purge_upto {
        let _ = trigger.purge_log(upto).await;
    }
}

#[derive(Debug, PartialEq, Eq)]
struct LogMaintenance {
    checkpoint: bool,
    /// Index of the last entry to purge.
    purge_upto: Option<u64>,
}

impl LogMaintenance {
    /// `large` is true if the log has too many bytes.
    fn plan(limits: &Limits, positions: &LogPositions, large: bool, factor: u64) -> Self {
        let since = positions.applied.saturating_sub(positions.checkpoint);
        let long = since >= limits.checkpoint_entries / factor;
        // A checkpoint flushes the state of all groups. It is not worth it for the few entries that
        // remain anyway.
        let worth = since >= KEPT_ENTRIES_WHEN_LARGE / factor;
        let (kept, least) = if large || (factor > 1 && long) {
            (limits.kept_entries.min(KEPT_ENTRIES_WHEN_LARGE), 1)
        } else {
            (limits.kept_entries, PURGED_ENTRIES_MIN)
        };
        let end = positions.checkpoint.saturating_sub(kept);
        Self {
            checkpoint: long || (large && worth),
            purge_upto: (end >= positions.purged.saturating_add(least)).then(|| end - 1),
        }
    }
}

/// Finishes a joint configuration that an earlier leader left behind.
fn finish_voter_change(group: &Group) {
    if group.members().is_joint {
        let group = group.clone();
        tokio::spawn(async move {
            let deadline = std::time::Instant::now() + UP_TO_DATE_FOR;
            // Fails if another change is in progress; the next round tries again.
            let _ = group.change_members(MemberStep::Settle, deadline).await;
        });
    }
}

/// Transfers a few groups back to nodes that have been up to date for a while.
async fn hand_back(
    misplaced: &[(&Group, NodeId)],
    up_to_date_since: &mut BTreeMap<NodeId, Instant>,
) {
    let now = Instant::now();
    let mut behind = Vec::new();
    for (group, preferred) in misplaced {
        if !is_up_to_date(group, *preferred) {
            behind.push(*preferred);
        }
    }
    up_to_date_since.retain(|node, _| !behind.contains(node));
    let mut handed = 0;
    for (group, to) in misplaced {
        let to = *to;
        if behind.contains(&to) {
            continue;
        }
        let since = *up_to_date_since.entry(to).or_insert(now);
        if now.duration_since(since) >= UP_TO_DATE_FOR && handed < TRANSFERS_PER_ROUND {
            group.transfer_leader(to).await;
            handed += 1;
        }
    }
}

/// True if a follower has nearly all entries and has answered recently.
pub(crate) fn is_up_to_date(group: &Group, follower: NodeId) -> bool {
    let known = group.replica.change_context();
    known.is_some_and(|(change_context, _)| change_context.is_up_to_date(follower))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_log_threshold_divides_the_total_budget() {
        let limits = Limits {
            checkpoint_bytes: 100,
            logs_bytes: 300,
            ..Limits::default()
        };
        let large_log_bytes = |logs: &[u64]| large_log_bytes(&limits, logs.iter().copied());
        assert_eq!(large_log_bytes(&[]), 100);
        assert_eq!(large_log_bytes(&[90, 90, 90, 30]), 100);
        // Groups above this allowance cause the excess.
        assert_eq!(large_log_bytes(&[90, 90, 90, 31]), 75);
        assert_eq!(large_log_bytes(&[50; 10]), 30);
        assert_eq!(large_log_bytes(&[400]), 100);
    }

    #[test]
    fn long_or_large_log_is_purged_if_worth_a_checkpoint() {
        let limits = Limits {
            checkpoint_entries: 1600,
            ..Limits::default()
        };
        let needed = |since: u64, kept: u64, large, factor| {
            let positions = LogPositions {
                applied: 10_000 + since,
                checkpoint: 10_000,
                purged: 10_000 - kept,
            };
            let needed = LogMaintenance::plan(&limits, &positions, large, factor);
            (needed.checkpoint, needed.purge_upto)
        };
        let (few, many) = (KEPT_ENTRIES_WHEN_LARGE, 1000);
        let purged = Some(10_000 - KEPT_ENTRIES_WHEN_LARGE - 1);
        assert_eq!(needed(1599, many, false, 1), (false, None));
        assert_eq!(needed(1600, many, false, 1), (true, None));
        assert_eq!(needed(0, many + 63, false, 1), (false, None));
        assert_eq!(needed(0, many + 64, false, 1), (false, Some(8999)));
        // Regardless of its size.
        assert_eq!(needed(63, few, true, 1), (false, None));
        assert_eq!(needed(64, few, true, 1), (true, None));
        assert_eq!(needed(63, few + 1, true, 1), (false, purged));
        // While disk space is low.
        assert_eq!(needed(99, many, false, LOW_SPACE_FACTOR), (false, None));
        assert_eq!(needed(100, many, false, LOW_SPACE_FACTOR), (true, purged));
        assert_eq!(needed(3, many, true, LOW_SPACE_FACTOR), (false, purged));
        assert_eq!(needed(4, few, true, LOW_SPACE_FACTOR), (true, None));
    }
}
