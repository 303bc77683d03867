//! The members of a group, and the steps of a membership change.
//!
//! The leader decides each step from the current membership. To finish an interrupted change, the
//! caller repeats the step. Voters change through joint consensus: until the change ends, decisions
//! need a majority of the old voters and a majority of the new ones (section 6 of the [Raft
//! paper](https://raft.github.io/raft.pdf)).
//!
//! **Invariant:** two consecutive memberships share a set of voters. So any majority of one
//! overlaps with every majority of the other.
//! **Invariant:** a learner becomes a voter only after it has nearly all entries.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eggs_proto::NodeId;
use eggs_proto::meta::MemberStep;

use crate::types::StoredMembership;

/// Maximum number of voters of a group, also during a change.
pub const VOTERS_MAX: usize = 9;
pub const LEARNERS_MAX: usize = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members {
    /// Index of its log entry; a larger one is newer. `None` if the group has no membership yet.
    pub version: Option<u64>,
    /// The current voters. During a change, the voters of both configurations.
    pub voters: BTreeSet<NodeId>,
    /// The voters after the current change; equal to `voters` if no change is in progress.
    pub target: BTreeSet<NodeId>,
    /// Members that receive the log and do not vote.
    pub learners: BTreeSet<NodeId>,
    /// True if a change of voters is in progress. If it only adds one, `voters` equals `target`.
    pub is_joint: bool,
}

impl Members {
    pub(crate) fn from_stored(stored: &StoredMembership) -> Self {
        let nodes = |ids: &mut dyn Iterator<Item = u64>| ids.filter_map(NodeId::from_u64).collect();
        let voters: BTreeSet<NodeId> = nodes(&mut stored.voter_ids());
        let sets = stored.membership().get_joint_config();
        let target = sets.last();
        Self {
            version: stored.log_id().as_ref().map(crate::types::LogId::index),
            learners: nodes(&mut stored.membership().non_write_voter_ids()),
            target: target.map_or_else(BTreeSet::new, |last| nodes(&mut last.iter().copied())),
            voters,
            is_joint: sets.len() > 1,
        }
    }
}

/// Why a step failed. The membership is unchanged, except after [`ChangeError::Deadline`] and
/// [`ChangeError::Stopped`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Another replica leads, or there is no known leader.
    #[error("this replica does not lead")]
    NotLeader { leader: Option<NodeId> },
    #[error("another change of the members is under way")]
    Busy,
    /// The learner lacks too many entries to become a voter.
    #[error("{node} is not up to date yet")]
    Behind { node: NodeId },
    /// The node must be a learner first.
    #[error("{0} is not a member")]
    NotMember(NodeId),
    /// Too few of the future voters are reachable.
    #[error("there would be no reachable majority without {0}")]
    NoMajority(NodeId),
    #[error("there would be too many members")]
    TooMany,
    /// The step did not finish in time. It may still succeed.
    #[error("the deadline has passed")]
    Deadline,
    #[error("the group has stopped")]
    Stopped,
}

/// Replication progress of a member, as the leader sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Index of the last entry that the member has acknowledged.
    pub matched: Option<u64>,
    /// Time since its last response.
    pub heard: Option<Duration>,
    /// It still lacks entries that it has not acknowledged in time, as when its disk hangs.
    pub is_stalled: bool,
}

/// The leader's knowledge when it decides on a step.
#[derive(Clone, Debug)]
pub(crate) struct ChangeContext {
    pub(crate) node: NodeId,
    pub(crate) members: Members,
    pub(crate) last_log: u64,
    pub(crate) progress: BTreeMap<NodeId, Progress>,
}

/// A replica that lags by at most this many entries is up to date.
pub(crate) const LAG_MAX: u64 = 16;
/// A replica is reachable if it has responded within this time.
pub(crate) const FRESH: Duration = Duration::from_secs(2);

/// The leader's action for a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChangeStep {
    /// The membership is already as requested.
    Done,
    Learn(NodeId),
    /// Changes the voters, and leaves the joint configuration.
    Vote(BTreeSet<NodeId>),
    Forget(NodeId),
    /// Transfers leadership first, to a voter that stays.
    HandOver(NodeId),
}

impl ChangeContext {
    /// True if a member has responded recently, and takes entries.
    fn is_fresh(&self, node: NodeId) -> bool {
        let works = |p: &Progress| !p.is_stalled && p.heard.is_some_and(|ago| ago < FRESH);
        node == self.node || self.progress.get(&node).is_some_and(works)
    }

    /// True if a member has nearly all entries and has responded recently.
    pub(crate) fn is_up_to_date(&self, node: NodeId) -> bool {
        let near = |p: &Progress| {
            p.matched
                .is_some_and(|index| index.saturating_add(LAG_MAX) >= self.last_log)
        };
        node == self.node || (self.is_fresh(node) && self.progress.get(&node).is_some_and(near))
    }

    /// Index of the last entry that all reachable voters have.
    pub(crate) fn replicated_index(&self) -> Option<u64> {
        let others = self.members.voters.iter().filter(|n| **n != self.node);
        let there = others.filter(|node| self.is_fresh(**node));
        let matched = there.map(|node| self.progress.get(node)?.matched);
        matched.min().unwrap_or(Some(self.last_log))
    }

    pub(crate) fn decide_step(&self, change: MemberStep) -> Result<ChangeStep, ChangeError> {
        let members = &self.members;
        if members.is_joint && !matches!(change, MemberStep::Settle) {
            return Err(ChangeError::Busy);
        }
        match change {
            MemberStep::Settle if members.is_joint => Ok(ChangeStep::Vote(members.target.clone())),
            MemberStep::Settle => Ok(ChangeStep::Done),
            MemberStep::AddLearner(node) => {
                if members.voters.contains(&node) || members.learners.contains(&node) {
                    Ok(ChangeStep::Done)
                } else if members.learners.len() >= LEARNERS_MAX {
                    Err(ChangeError::TooMany)
                } else {
                    Ok(ChangeStep::Learn(node))
                }
            }
            MemberStep::Promote { add, remove } => self.plan_promotion(add, remove),
            MemberStep::Remove(node) if members.learners.contains(&node) => {
                Ok(ChangeStep::Forget(node))
            }
            MemberStep::Remove(node) if !members.voters.contains(&node) => Ok(ChangeStep::Done),
            MemberStep::Remove(node) => self.plan_voters(node, members.voters.clone(), Some(node)),
        }
    }

    fn plan_promotion(
        &self,
        add: NodeId,
        remove: Option<NodeId>,
    ) -> Result<ChangeStep, ChangeError> {
        let members = &self.members;
        let leaves = remove.filter(|node| *node != add && members.voters.contains(node));
        if members.voters.contains(&add) {
            return match leaves {
                None => Ok(ChangeStep::Done),
                Some(_) => self.plan_voters(add, members.voters.clone(), leaves),
            };
        }
        if !members.learners.contains(&add) {
            return Err(ChangeError::NotMember(add));
        }
        if !self.is_up_to_date(add) {
            return Err(ChangeError::Behind { node: add });
        }
        let mut target = members.voters.clone();
        target.insert(add);
        self.plan_voters(add, target, leaves)
    }

    fn plan_voters(
        &self,
        subject: NodeId,
        mut target: BTreeSet<NodeId>,
        leaves: Option<NodeId>,
    ) -> Result<ChangeStep, ChangeError> {
        if let Some(node) = leaves {
            target.remove(&node);
        }
        if target.len() > VOTERS_MAX {
            return Err(ChangeError::TooMany);
        }
        let there: Vec<NodeId> = target
            .iter()
            .copied()
            .filter(|node| self.is_fresh(*node))
            .collect();
        if there.len() <= target.len() / 2 {
            return Err(ChangeError::NoMajority(subject));
        }
        if leaves != Some(self.node) {
            return Ok(ChangeStep::Vote(target));
        }
        let old = there
            .iter()
            .find(|node| self.members.voters.contains(node) && self.is_up_to_date(**node));
        // A leader that is removed transfers leadership first. Without an up-to-date voter it
        // stays.
        old.map_or(Err(ChangeError::NoMajority(subject)), |successor| {
            Ok(ChangeStep::HandOver(*successor))
        })
    }
}

/// True if the memberships share a set of voters, so that one may follow the other.
pub(crate) fn may_follow(old: &[BTreeSet<u64>], new: &[BTreeSet<u64>]) -> bool {
    old.is_empty() || new.iter().any(|voters| old.contains(voters))
}

/// The preferred leader of a group. It depends on the place numbers of the voters. If a replacement
/// has a matching place number, only its groups change their leader. A process keeps its place when
/// it gets a new name.
pub(crate) fn preferred_leader(group: u16, voters: &BTreeSet<NodeId>) -> Option<NodeId> {
    let count = voters.len();
    let mut places: Vec<Option<NodeId>> = vec![None; count];
    let mut rest = Vec::new();
    for node in voters {
        let place = places.get_mut(node.place().index() as usize % count);
        match place {
            Some(place @ None) => *place = Some(*node),
            Some(Some(_)) | None => rest.push(*node),
        }
    }
    let mut rest = rest.into_iter();
    for place in places.iter_mut().filter(|place| place.is_none()) {
        *place = rest.next();
    }
    let at = usize::from(group).checked_rem(count)?;
    places.get(at).copied().flatten()
}

#[cfg(test)]
mod tests;
