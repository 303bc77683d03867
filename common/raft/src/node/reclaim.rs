//! Deletes the state of a replica that has left its group, and frees its disk space.
//!
//! When a group moves to another process, the old replica keeps rows that no client reads. After
//! [`retention_period`] this module deletes the rows and purges the log up to the last applied
//! entry. The vote, the end of the log and the membership remain. So the replica still answers vote
//! requests correctly.
//!
//! Such a replica is *reclaimed*. If the group returns to this process, new log entries do not fit
//! its empty state. It therefore refuses them and asks for a checkpoint. Its leader then purges the
//! entries that all voters have, so that openraft sends a checkpoint.
//!
//! **Invariant:** a reclaimed replica acknowledges and applies no entries, never leads and serves
//! no reads until it has installed a checkpoint.
//! **Invariant:** no entry is being appended while a replica becomes reclaimed.
//! **Invariant:** the group does not need the entries that a reclaimed replica had acknowledged. A
//! majority that has them all decided the membership without it, and it acknowledged no later
//! entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::registry::SpaceLevel;
use eggs_proto::{GroupId, NodeId};
use openraft::async_runtime::WatchReceiver;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::group::Group;
use crate::group::members::Members;
use crate::node::NodeInner;
use crate::node::maintenance::{LOW_SPACE_FACTOR, LogPositions};
use crate::storage::blocking::spawn_blocking;
use crate::types::LogId;

/// What a replica knows about its own membership.
struct KnownMembership {
    node: NodeId,
    /// The newest membership that it knows to be committed.
    decided: Members,
    newest: Members,
    /// The membership version in which it is no member, as reported by other nodes.
    told: Option<u64>,
}

impl KnownMembership {
    /// True if a committed membership excludes this replica and it knows no later one.
    fn has_left(&self) -> bool {
        let Some(newest) = self.newest.version else {
            return false; // it never took part
        };
        let told = |at_least: u64| self.told.is_some_and(|version| version >= at_least);
        let members = &self.newest;
        if members.voters.contains(&self.node) || members.learners.contains(&self.node) {
            return told(newest.saturating_add(1));
        }
        self.decided.version == Some(newest) || told(newest)
    }
}

/// Replicas on this node that have left their groups.
#[derive(Default)]
pub(crate) struct LeftReplicas {
    since: BTreeMap<GroupId, Instant>,
    /// Groups whose rows are deleted, but still occupy files of the store.
    to_compact: BTreeSet<GroupId>,
    compacting: Option<JoinHandle<()>>,
}

/// Handles one replica: deletes its state if it has left, and helps reclaimed followers if it
/// leads.
pub(crate) async fn maintain_replica(node: &NodeInner, group: &Group, left: &mut LeftReplicas) {
    let replica = &group.replica;
    if replica.reclaimed.is_set() {
        left.since.remove(&group.id());
        return purge_log(group).await;
    }
    if replica.reclaimed.take_follower() && group.is_leader() {
        offer_checkpoint(group).await;
    }
    // The common case. A forked replica has the only copy of some changes.
    if group.is_member() || !has_left(group) || replica.log.is_forked() {
        left.since.remove(&group.id());
        return;
    }
    let since = *left.since.entry(group.id()).or_insert_with(Instant::now);
    let timeout = retention_period(node);
    if since.elapsed() >= timeout && delete_state(group, timeout).await {
        left.to_compact.insert(group.id());
    }
}

/// Compacts the tables of one group after another, which frees the space of deleted rows.
pub(crate) fn compact_groups(node: &NodeInner, left: &mut LeftReplicas) {
    if left.compacting.as_ref().is_some_and(|it| !it.is_finished()) {
        return;
    }
    if let Some(group) = left.to_compact.pop_first() {
        let state = Arc::clone(&node.state);
        left.compacting = Some(spawn_blocking(move || state.compact_group(group)));
    }
}

/// How long a replica that has left keeps its state.
fn retention_period(node: &NodeInner) -> Duration {
    let timeout = Duration::from_millis(node.limits.left_kept_ms);
    match node.space.own_report().level {
        SpaceLevel::Ample => timeout,
        SpaceLevel::Low | SpaceLevel::Critical => timeout / LOW_SPACE_FACTOR as u32,
    }
}

fn has_left(group: &Group) -> bool {
    let metrics = group.replica.raft.metrics();
    let metrics = metrics.borrow_watched();
    let knowledge = KnownMembership {
        node: group.replica.node,
        decided: Members::from_stored(&metrics.committed_membership_config),
        newest: Members::from_stored(&metrics.membership_config),
        told: group.replica.left_as_of(),
    };
    metrics.current_leader != Some(group.replica.node.get()) && knowledge.has_left()
}

/// The last applied entry, if the replica received no message from a leader for `timeout` and has
/// applied all committed entries.
fn last_applied_if_quiet(group: &Group, timeout: Duration) -> Option<LogId> {
    let (_, heard) = group.replica.quiesce_state.follower_state();
    let metrics = group.replica.raft.metrics();
    let metrics = metrics.borrow_watched();
    let quiet = heard.is_none_or(|(_, ago)| ago >= timeout);
    let has_applied_all = metrics.last_applied >= metrics.local_committed;
    metrics.last_applied.filter(|_| quiet && has_applied_all)
}

/// Deletes the rows, unless a leader has contacted the replica recently. Returns true if it is
/// reclaimed now.
async fn delete_state(group: &Group, timeout: Duration) -> bool {
    let replica = &group.replica;
    if last_applied_if_quiet(group, timeout).is_none() || !replica.reclaimed.try_set() {
        return false;
    }
    // Check again: `try_set` excludes new appends from here on. The metrics may not show the last
    // one yet.
    let committed = replica
        .raft
        .with_raft_state(|it| it.local_committed().copied());
    let committed = committed.await.ok().flatten();
    let seen = last_applied_if_quiet(group, timeout)
        .filter(|last| committed == Some(*last) && has_left(group));
    let Some(last) = seen else {
        replica.reclaimed.set(false);
        return false;
    };
    // A checkpoint may still arrive in between. Then `last` does not match and the rows stay.
    let emptied = replica
        .raft
        .with_state_machine(move |machine| {
            let emptied = machine.delete_state(last);
            Box::pin(async move { emptied })
        })
        .await;
    let emptied = matches!(emptied, Ok(true)); // an error means that the group has stopped
    if emptied {
        tracing::info!(group = %group.id(), "this replica has left its group and deleted its state");
    }
    emptied
}

/// Purges the log of a reclaimed replica up to the last applied entry.
async fn purge_log(group: &Group) {
    let positions = LogPositions::of_group(group);
    let trigger = group.replica.raft.trigger();
    // Errors mean that the group has stopped.
    if positions.checkpoint < positions.applied {
        let _ = trigger.snapshot().await;
    } else if positions.purged < positions.applied {
        let _ = trigger.purge_log(positions.applied - 1).await;
    }
}

/// Purges the entries that all reachable voters have. openraft then sends a checkpoint to a
/// reclaimed follower.
async fn offer_checkpoint(group: &Group) {
    let Some((change_context, _)) = group.replica.change_context() else {
        return;
    };
    let positions = LogPositions::of_group(group);
    let everywhere = change_context
        .replicated_index()
        .map_or(0, |index| index + 1);
    // The follower asks until it has installed the checkpoint, and then needs the entries after it.
    let needed = group.replica.catch_ups.first_needed();
    let everywhere = needed.map_or(everywhere, |needed| needed.min(everywhere));
    let trigger = group.replica.raft.trigger();
    let _ = trigger.snapshot().await;
    if let Some(upto) = everywhere.min(positions.checkpoint).checked_sub(1) {
        let _ = trigger.purge_log(upto).await;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use eggs_proto::ProcessRole;

    use super::*;

    fn members(version: u64, voters: &[u32], learners: &[u32]) -> Members {
        let nodes = |indexes: &[u32]| -> BTreeSet<NodeId> {
            let node = |index: &u32| NodeId::new(ProcessRole::Shard, *index);
            indexes.iter().map(node).collect()
        };
        Members {
            version: Some(version),
            voters: nodes(voters),
            target: nodes(voters),
            is_joint: false,
            learners: nodes(learners),
        }
    }

    /// For replica 0.
    fn has_left(decided: Members, newest: Members, told: Option<u64>) -> bool {
        let knowledge = KnownMembership {
            node: NodeId::new(ProcessRole::Shard, 0),
            decided,
            newest,
            told,
        };
        knowledge.has_left()
    }

    #[test]
    fn replica_has_left_only_without_later_membership_changes() {
        let with = |version| members(version, &[0, 1, 2], &[]);
        let without = |version| members(version, &[1, 2, 3], &[]);
        let learner = |version| members(version, &[1, 2, 3], &[0]);
        // Its own log has the committed membership.
        assert!(has_left(without(9), without(9), None));
        assert!(!has_left(with(5), with(5), None));
        assert!(!has_left(learner(9), learner(9), None));
        assert!(!has_left(Members::default(), Members::default(), Some(9)));
        // The membership in its log is not known to be committed.
        assert!(!has_left(with(5), without(9), None));
        assert!(!has_left(with(5), without(9), Some(8)));
        assert!(has_left(with(5), without(9), Some(9)));
        // Another node told it about the later membership.
        assert!(has_left(with(5), with(5), Some(9)));
        // It was added again, which overrides older reports.
        for told in [None, Some(5), Some(9), Some(12)] {
            assert!(!has_left(without(9), learner(12), told));
            assert!(!has_left(without(9), with(12), told));
        }
        assert!(has_left(without(9), learner(12), Some(13)));
    }
}
