//! What the comparisons of a leader have found. Pure.
//!
//! **Invariant:** a replica without a digest is unknown. It neither counts as equal, nor ends an
//! earlier finding.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::image::StateKey;
use eggs_proto::meta::StateDigest;
use eggs_proto::replicas::TroubleKind;
use eggs_proto::{GroupId, NodeId};
use parking_lot::Mutex;

/// A running replica is reported after it gave no digest in this many comparisons in a row.
const MISSES_MAX: u32 = 3;

/// What one replica has contributed to a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DigestAnswer {
    Made(StateDigest),
    /// The replica runs, and has no digest in time.
    TimedOut,
    Unreachable,
}

impl DigestAnswer {
    const fn digest(&self) -> Option<&StateDigest> {
        match self {
            Self::Made(digest) => Some(digest),
            Self::TimedOut | Self::Unreachable => None,
        }
    }
}

/// Result of a comparison.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReplicaVerdict {
    /// All voters have the same digest.
    Same,
    /// The known digests are equal, but not all are known.
    Unknown,
    /// A majority of the voters has the digest `right`; the voters in `wrong` have others.
    Differ {
        right: StateDigest,
        wrong: Vec<NodeId>,
    },
    /// The digests differ, and none has a majority.
    Unclear,
}

fn compare_digests(answers: &[(NodeId, DigestAnswer)]) -> ReplicaVerdict {
    let made = || answers.iter().filter_map(|(_, answer)| answer.digest());
    let agree = |one: &StateDigest| made().filter(|other| *other == one).count();
    match made().next().map_or(0, agree) {
        all if all == answers.len() => return ReplicaVerdict::Same,
        known if known == made().count() => return ReplicaVerdict::Unknown,
        _ => {}
    }
    let Some(right) = made().find(|right| agree(right) * 2 > answers.len()) else {
        return ReplicaVerdict::Unclear;
    };
    let is_wrong = |answer: &DigestAnswer| answer.digest().is_some_and(|digest| digest != right);
    let wrong = answers.iter().filter(|(_, answer)| is_wrong(answer));
    ReplicaVerdict::Differ {
        right: right.clone(),
        wrong: wrong.map(|(node, _)| *node).collect(),
    }
}

#[derive(Debug, Default)]
struct GroupFindings {
    /// The id of the newest comparison. Replicas keep only its digest.
    newest: u64,
    /// True unless the last comparison found all replicas equal, up to the end of the state.
    is_open: bool,
    /// The replicas were equal up to this row.
    after: Option<StateKey>,
    differing: BTreeSet<NodeId>,
    misses: BTreeMap<NodeId, u32>,
}

/// The findings about all groups that this node has compared.
#[derive(Debug, Default)]
pub(crate) struct Comparisons(Mutex<BTreeMap<GroupId, GroupFindings>>);

impl Comparisons {
    /// A comparison of the rows after `after` begins, and replaces any earlier one.
    pub(crate) fn begin_range(&self, group: GroupId, id: u64, after: Option<StateKey>) {
        let mut groups = self.0.lock();
        let findings = groups.entry(group).or_default();
        (findings.newest, findings.is_open, findings.after) = (id, true, after);
    }

    /// The row after which the next comparison begins. A range is repeated until it is equal.
    pub(crate) fn next_range(&self, group: GroupId) -> Option<StateKey> {
        self.0.lock().get(&group)?.after.clone()
    }

    pub(crate) fn is_newest(&self, group: GroupId, id: u64) -> bool {
        self.0.lock().get(&group).is_some_and(|f| f.newest == id)
    }

    /// True if the group needs another comparison even without new entries.
    pub(crate) fn is_open(&self, group: GroupId) -> bool {
        self.0.lock().get(&group).is_some_and(|f| f.is_open)
    }

    /// True if the last comparison has ended, and has found all replicas equal.
    pub(crate) fn is_equal(&self, group: GroupId) -> bool {
        self.0.lock().get(&group).is_some_and(|f| !f.is_open)
    }

    /// Drops the findings about a group that has another leader. They would be outdated when this
    /// node leads again, and the registry keeps the differences.
    pub(crate) fn forget_group(&self, group: GroupId) {
        self.0.lock().remove(&group);
    }

    /// Judges the answers of all voters, and records the result. `next` is the last row of the
    /// range, unless the state ends within it.
    pub(crate) fn finish_range(
        &self,
        group: GroupId,
        answers: &[(NodeId, DigestAnswer)],
        next: Option<StateKey>,
    ) -> ReplicaVerdict {
        let verdict = compare_digests(answers);
        let mut groups = self.0.lock();
        let findings = groups.entry(group).or_default();
        let before = std::mem::take(findings);
        findings.newest = before.newest;
        let is_same = verdict == ReplicaVerdict::Same;
        findings.is_open = !is_same || next.is_some();
        findings.after = if is_same { next } else { before.after };
        for (node, answer) in answers {
            let differs = match &verdict {
                ReplicaVerdict::Same if !findings.is_open => false,
                ReplicaVerdict::Differ { wrong, .. } if answer.digest().is_some() => {
                    wrong.contains(node)
                }
                ReplicaVerdict::Unclear if answer.digest().is_some() => true,
                ReplicaVerdict::Same
                | ReplicaVerdict::Unknown
                | ReplicaVerdict::Differ { .. }
                | ReplicaVerdict::Unclear => before.differing.contains(node),
            };
            findings.differing.extend(differs.then_some(*node));
            let misses = before.misses.get(node).copied().unwrap_or(0);
            let misses = match answer {
                DigestAnswer::Made(_) => 0,
                DigestAnswer::TimedOut => misses.saturating_add(1),
                DigestAnswer::Unreachable => misses,
            };
            findings.misses.insert(*node, misses);
        }
        verdict
    }

    /// The replicas of a group that differ, or that nothing is known of.
    pub(crate) fn troubles(&self, group: GroupId) -> Vec<(NodeId, TroubleKind)> {
        let groups = self.0.lock();
        let Some(findings) = groups.get(&group) else {
            return Vec::new();
        };
        let differing = findings.differing.iter();
        let missed = findings.misses.iter().filter(|(_, n)| **n >= MISSES_MAX);
        differing
            .map(|node| (*node, TroubleKind::Differs))
            .chain(missed.map(|(node, _)| (*node, TroubleKind::Unverified)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    fn node(index: usize) -> NodeId {
        NodeId::new(ProcessRole::Shard, index as u32)
    }

    /// Zero stands for a digest that has timed out.
    fn answers(digests: &[u64]) -> Vec<(NodeId, DigestAnswer)> {
        let answer = |index: u64| match index {
            0 => DigestAnswer::TimedOut,
            _ => DigestAnswer::Made(StateDigest {
                index,
                tables: Vec::new(),
            }),
        };
        let numbered = digests.iter().enumerate();
        numbered.map(|(at, d)| (node(at), answer(*d))).collect()
    }

    #[test]
    fn only_a_majority_of_all_voters_is_right() {
        let verdict = |digests: &[u64]| compare_digests(&answers(digests));
        assert_eq!(verdict(&[7, 7, 7]), ReplicaVerdict::Same);
        assert_eq!(verdict(&[0, 0, 0]), ReplicaVerdict::Unknown);
        assert_eq!(verdict(&[7, 0, 7]), ReplicaVerdict::Unknown);
        assert_eq!(verdict(&[7, 0, 8]), ReplicaVerdict::Unclear);
        assert_eq!(verdict(&[7, 8]), ReplicaVerdict::Unclear);
        assert_eq!(verdict(&[7, 7, 8, 8, 0]), ReplicaVerdict::Unclear);
        let differ = verdict(&[9, 7, 7]);
        assert!(
            matches!(&differ, ReplicaVerdict::Differ { right, wrong } if right.index == 7 && *wrong == [node(0)]),
            "{differ:?}"
        );
    }

    #[test]
    fn range_repeats_until_equal_and_only_the_last_clears_a_finding() {
        let (comparisons, group) = (Comparisons::default(), GroupId(1));
        let row = |table| {
            Some(StateKey {
                table,
                key: Vec::new(),
            })
        };
        let compare = |digests: &[u64], next| {
            comparisons.finish_range(group, &answers(digests), next);
            (
                comparisons.next_range(group),
                comparisons.troubles(group).len(),
            )
        };
        assert_eq!(compare(&[7, 7, 7], row(1)), (row(1), 0));
        assert!(!comparisons.is_equal(group));
        assert_eq!(compare(&[9, 7, 7], row(2)), (row(1), 1));
        assert_eq!(compare(&[7, 7, 7], row(2)), (row(2), 1));
        assert_eq!(compare(&[7, 7, 7], None), (None, 0));
        assert!(comparisons.is_equal(group));
    }

    #[test]
    fn a_digest_that_times_out_ends_no_finding_and_becomes_one() {
        let (comparisons, group) = (Comparisons::default(), GroupId(1));
        let compare = |digests: &[u64]| {
            comparisons.finish_range(group, &answers(digests), None);
            (comparisons.is_open(group), comparisons.troubles(group))
        };
        let differs = (node(0), TroubleKind::Differs);
        assert_eq!(compare(&[9, 7, 7]), (true, vec![differs]));
        assert_eq!(compare(&[0, 7, 7]), (true, vec![differs]));
        assert_eq!(compare(&[7, 7, 7]), (false, vec![]));
        assert_eq!(compare(&[7, 0, 7]), (true, vec![]));
        assert_eq!(compare(&[7, 0, 7]), (true, vec![]));
        let unverified = (node(1), TroubleKind::Unverified);
        assert_eq!(compare(&[7, 0, 7]), (true, vec![unverified]));
        assert!(!comparisons.is_equal(group));
        assert_eq!(compare(&[7, 7, 7]), (false, vec![]));
        assert!(comparisons.is_equal(group));
        comparisons.forget_group(group);
        assert!(!comparisons.is_equal(group));
    }
}
