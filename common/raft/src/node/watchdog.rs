//! Finds replicas that run and make no progress, for the health of the cluster.
//!
//! Progress is measured in time, not in entries: a replica is late if it needs more than ten
//! seconds to get where its leader was. Time is counted in rounds, so a pause of this process makes
//! no replica late. The watchdog waits for no group, because a stuck one would stop it.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use eggs_proto::replicas::{ReplicaReport, ReplicaTrouble, TROUBLES_MAX, TroubleKind};
use eggs_proto::{GroupId, NodeId};
use eggs_rpc::next_tick;

use crate::Group;
use crate::node::NodeInner;
use crate::node::scan_throttle::ScanRounds;

const ROUND: Duration = Duration::from_secs(1);
/// A replica is late after this many rounds.
const ROUNDS_MAX: u32 = 10;

/// Follows a position that runs after a moving goal.
#[derive(Debug, Default)]
struct GoalPursuit {
    /// The goal of `rounds` rounds ago.
    target: u64,
    rounds: u32,
}

impl GoalPursuit {
    /// Counts one round. Returns true if the position is late.
    fn is_late(&mut self, position: u64, goal: u64) -> bool {
        if position >= goal {
            *self = Self::default();
        } else if position < self.target {
            self.rounds = self.rounds.saturating_add(1);
        } else {
            // A position that was late has to reach its next target at once.
            let rounds = if self.rounds > ROUNDS_MAX {
                ROUNDS_MAX
            } else {
                0
            };
            let was_late = self.rounds > ROUNDS_MAX;
            (self.target, self.rounds) = (goal, rounds);
            return was_late;
        }
        self.rounds > ROUNDS_MAX
    }
}

#[derive(Debug, Default)]
struct FollowerWatch {
    log: GoalPursuit,
    silent_rounds: u32,
    /// This process has started without the follower, and has not seen its log since. That log may
    /// have entries that the group has lost, so health must not be `ok` when the follower returns.
    is_unknown: bool,
}

#[derive(Debug, Default)]
struct GroupWatch {
    /// For how long the replica has refused the history of its leader.
    refusing_rounds: u32,
    applied: GoalPursuit,
    followers: BTreeMap<NodeId, FollowerWatch>,
}

/// Updates the troubles of the node until it is dropped.
pub(crate) async fn watch_groups(node: Weak<NodeInner>) {
    let mut watches: BTreeMap<GroupId, GroupWatch> = BTreeMap::new();
    // The first round is at once, so that a restart does not interrupt the report of a fork.
    let mut period = Duration::ZERO;
    let mut scans = ScanRounds::default();
    loop {
        next_tick(std::mem::replace(&mut period, ROUND)).await;
        let Some(node) = node.upgrade() else {
            return;
        };
        let mut troubles = Vec::new();
        let covers = scans.begin_scan(&node);
        for group in node.groups.iter().filter(|group| covers(group)) {
            let found = watches
                .entry(group.id())
                .or_default()
                .find_troubles(&node, group);
            let group = group.id();
            let found = found.into_iter();
            troubles.extend(found.map(|(node, kind)| ReplicaTrouble { group, node, kind }));
        }
        if !troubles.is_empty() {
            scans.cover_all();
        }
        troubles.sort_by_key(|trouble| trouble.kind);
        troubles.truncate(TROUBLES_MAX);
        let is_equal = |group: &&Group| node.comparisons.is_equal(group.id()) && group.is_leader();
        let equal = node.groups.iter().filter(is_equal).map(Group::id).collect();
        *node.findings.lock() = ReplicaReport {
            position: None,
            troubles,
            equal,
        };
    }
}

impl GroupWatch {
    fn find_troubles(&mut self, node: &NodeInner, group: &Group) -> Vec<(NodeId, TroubleKind)> {
        let (own, mut found) = (node.node, Vec::new());
        let replica = &group.replica;
        self.refusing_rounds = match replica.fork_guard.refuses_leader(replica.view()) {
            true => self.refusing_rounds.saturating_add(1),
            false => 0,
        };
        if replica.log.is_forked() || self.refusing_rounds > ROUNDS_MAX {
            return vec![(own, TroubleKind::Forked)];
        }
        let status = group.status();
        let end = |index: Option<u64>| index.map_or(0, |index| index.saturating_add(1));
        let (applied, committed) = (end(status.applied), end(status.committed));
        if status.leader != Some(own) {
            self.followers.clear();
            node.comparisons.forget_group(group.id());
            let is_late = self.applied.is_late(applied, committed);
            return Vec::from_iter(is_late.then_some((own, TroubleKind::Lags)));
        }
        let voters = &status.members.voters;
        self.followers.retain(|peer, _| voters.contains(peer));
        let mut silent = 0;
        for peer in voters.iter().copied().filter(|peer| *peer != own) {
            let watch = self.followers.entry(peer).or_default();
            let is_alive = node.monitor.status(peer).is_alive();
            watch.silent_rounds = if is_alive {
                0
            } else {
                watch.silent_rounds.saturating_add(1)
            };
            let is_silent = watch.silent_rounds > ROUNDS_MAX;
            silent += usize::from(is_silent);
            let matched = status.progress.get(&peer).and_then(|known| known.matched);
            let is_late = watch.log.is_late(end(matched), committed);
            watch.is_unknown = matched.is_none()
                && (watch.is_unknown || node.monitor.since_answer(peer).is_none());
            let catches_up = is_alive && group.replica.catch_ups.contains(peer);
            if is_late || is_silent || catches_up || watch.is_unknown {
                found.push((peer, TroubleKind::Lags));
            }
        }
        // An idle group without a majority has no entries that wait.
        let has_no_majority = silent > 0 && silent * 2 >= voters.len();
        if self.applied.is_late(applied, end(status.last_log)) || has_no_majority {
            found.push((own, TroubleKind::Stalled));
        }
        found.extend(node.comparisons.troubles(group.id()));
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rounds in which a position is late. The goal moves by 100 in each round.
    fn late_rounds(position: impl Fn(u64) -> u64) -> Vec<u64> {
        let mut pursuit = GoalPursuit::default();
        let is_late = |round: &u64| pursuit.is_late(position(*round), round * 100);
        (1..60).filter(is_late).collect()
    }

    #[test]
    fn replica_that_keeps_up_is_never_late() {
        assert_eq!(late_rounds(|round| round * 100 - 1), [0; 0]);
        assert_eq!(late_rounds(|round| round.saturating_sub(9) * 100), [0; 0]);
    }

    #[test]
    fn replica_is_late_until_caught_up() {
        let returning = |round: u64| match round {
            ..20 => 0,
            20..40 => (round - 19) * 190,
            40.. => round * 100,
        };
        assert_eq!(late_rounds(returning), Vec::from_iter(12..39));
    }
}
