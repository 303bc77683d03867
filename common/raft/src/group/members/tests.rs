use std::collections::BTreeSet;
use std::time::Duration;

use eggs_proto::{NodeId, ProcessRole};

use super::*;

fn node(index: u32) -> NodeId {
    NodeId::new(ProcessRole::Shard, index)
}

fn nodes(indexes: &[u32]) -> BTreeSet<NodeId> {
    indexes.iter().copied().map(node).collect()
}

/// Node 0 leads. All members are reachable and up to date.
fn change_context(voters: &[u32], learners: &[u32]) -> ChangeContext {
    let fine = Progress {
        matched: Some(100),
        heard: Some(Duration::ZERO),
        is_stalled: false,
    };
    let all = voters.iter().chain(learners);
    ChangeContext {
        node: node(0),
        members: Members {
            version: Some(1),
            voters: nodes(voters),
            target: nodes(voters),
            learners: nodes(learners),
            is_joint: false,
        },
        last_log: 100,
        progress: all.map(|index| (node(*index), fine)).collect(),
    }
}

fn replace(add: u32, remove: u32) -> MemberStep {
    MemberStep::Promote {
        add: node(add),
        remove: Some(node(remove)),
    }
}

#[test]
fn a_replacement_goes_step_by_step_and_may_be_repeated() {
    let before = change_context(&[0, 1, 2], &[]);
    let learn = MemberStep::AddLearner(node(3));
    assert_eq!(before.decide_step(learn), Ok(ChangeStep::Learn(node(3))));
    let stranger = before.decide_step(replace(3, 2));
    assert_eq!(stranger, Err(ChangeError::NotMember(node(3))));
    let learning = change_context(&[0, 1, 2], &[3]);
    assert_eq!(learning.decide_step(learn), Ok(ChangeStep::Done));
    let voted = learning.decide_step(replace(3, 2));
    assert_eq!(voted, Ok(ChangeStep::Vote(nodes(&[0, 1, 3]))));
    let after = change_context(&[0, 1, 3], &[]);
    for change in [learn, replace(3, 2), MemberStep::Settle] {
        assert_eq!(
            after.decide_step(change),
            Ok(ChangeStep::Done),
            "{change:?}"
        );
    }
    let half = change_context(&[0, 1, 2, 3], &[]);
    let rest = half.decide_step(replace(3, 2));
    assert_eq!(rest, Ok(ChangeStep::Vote(nodes(&[0, 1, 3]))));
}

#[test]
fn learner_is_promoted_only_when_up_to_date() {
    let mut learning = change_context(&[0, 1, 2], &[3]);
    let behind = Err(ChangeError::Behind { node: node(3) });
    let entry = learning.progress.get_mut(&node(3)).unwrap();
    entry.matched = Some(100 - LAG_MAX - 1);
    assert_eq!(learning.decide_step(replace(3, 2)), behind);
    let entry = learning.progress.get_mut(&node(3)).unwrap();
    *entry = Progress {
        matched: Some(100),
        heard: Some(FRESH),
        is_stalled: false,
    };
    assert_eq!(learning.decide_step(replace(3, 2)), behind);
    let entry = learning.progress.get_mut(&node(3)).unwrap();
    (entry.heard, entry.is_stalled) = (Some(Duration::ZERO), true);
    assert_eq!(learning.decide_step(replace(3, 2)), behind);
    learning.progress.remove(&node(3));
    assert_eq!(learning.decide_step(replace(3, 2)), behind);
}

#[test]
fn one_change_at_a_time_and_an_interrupted_one_is_finished() {
    let mut joint = change_context(&[0, 1, 2, 3], &[]);
    joint.members.target = nodes(&[0, 1, 3]);
    joint.members.is_joint = true;
    for change in [
        MemberStep::AddLearner(node(9)),
        MemberStep::Remove(node(1)),
        replace(3, 2),
    ] {
        assert_eq!(joint.decide_step(change), Err(ChangeError::Busy));
    }
    let finished = joint.decide_step(MemberStep::Settle);
    assert_eq!(finished, Ok(ChangeStep::Vote(nodes(&[0, 1, 3]))));
}

#[test]
fn change_without_a_live_majority_is_refused() {
    let mut dead = change_context(&[0, 1, 2], &[]);
    dead.progress.remove(&node(1));
    let removed = dead.decide_step(MemberStep::Remove(node(2)));
    assert_eq!(removed, Err(ChangeError::NoMajority(node(2))));
    assert_eq!(
        dead.decide_step(MemberStep::Remove(node(1))),
        Ok(ChangeStep::Vote(nodes(&[0, 2])))
    );
    let alone = change_context(&[0], &[]);
    let last = alone.decide_step(MemberStep::Remove(node(0)));
    assert_eq!(last, Err(ChangeError::NoMajority(node(0))));
    let full = change_context(&[0, 1, 2], &[10, 11, 12, 13]);
    let learn = full.decide_step(MemberStep::AddLearner(node(14)));
    assert_eq!(learn, Err(ChangeError::TooMany));
}

#[test]
fn a_leader_that_leaves_hands_over_first() {
    let mut leaving = change_context(&[0, 1, 2], &[3]);
    leaving.progress.remove(&node(1)); // dead
    let step = leaving.decide_step(replace(3, 0));
    assert_eq!(
        step,
        Ok(ChangeStep::HandOver(node(2))),
        "an heir who may vote"
    );
    leaving.progress.remove(&node(2));
    let step = leaving.decide_step(replace(3, 0));
    assert_eq!(step, Err(ChangeError::NoMajority(node(3))));
}

/// All subsets of `0..5` that are a majority of every set of voters.
fn majorities(config: &[BTreeSet<u64>]) -> Vec<BTreeSet<u64>> {
    let subsets = (0..32u32).map(|bits| (0..5).filter(|n| bits >> n & 1 == 1).collect());
    subsets
        .filter(|set: &BTreeSet<u64>| {
            let of = |voters: &BTreeSet<u64>| voters.intersection(set).count() > voters.len() / 2;
            config.iter().all(of)
        })
        .collect()
}

#[test]
fn memberships_that_may_follow_each_other_have_no_disjoint_majorities() {
    let sets: Vec<BTreeSet<u64>> = (1..32u32)
        .map(|bits| (0..5).filter(|n| bits >> n & 1 == 1).collect())
        .collect();
    let mut split = 0;
    for old in &sets {
        for new in &sets {
            let joint = vec![old.clone(), new.clone()];
            let (before, after) = (vec![old.clone()], vec![new.clone()]);
            assert!(may_follow(&before, &joint) && may_follow(&joint, &after));
            assert_eq!(may_follow(&before, &after), old == new);
            for (one, other) in [(&before, &joint), (&joint, &after)] {
                for a in majorities(one) {
                    assert!(majorities(other).iter().all(|b| !a.is_disjoint(b)));
                }
            }
            let after = majorities(&after);
            let apart = |a: &BTreeSet<u64>| after.iter().any(|b| a.is_disjoint(b));
            split += usize::from(majorities(&before).iter().any(apart));
        }
    }
    assert!(split > 0, "without the joint step there are some");
}

#[test]
fn replacement_keeps_the_other_preferred_leaders() {
    let leads = |voters: &[u32]| -> Vec<u32> {
        let voters = nodes(voters);
        (0..6)
            .map(|group| preferred_leader(group, &voters).unwrap().index())
            .collect()
    };
    assert_eq!(leads(&[0, 1, 2]), [0, 1, 2, 0, 1, 2]);
    assert_eq!(leads(&[1, 2, 3]), [3, 1, 2, 3, 1, 2]);
    assert_eq!(leads(&[0, 2, 3]), [0, 3, 2, 0, 3, 2]);
    assert_eq!(leads(&[7]), [7; 6]);
    assert_eq!(preferred_leader(1, &BTreeSet::new()), None);
}

#[test]
fn new_leader_finishes_a_change_that_only_adds_a_voter() {
    let numbers = |indexes| nodes(indexes).into_iter().map(NodeId::get).collect();
    let sets = vec![numbers(&[0, 1, 2]), numbers(&[0, 1, 2, 3])];
    let joint = crate::types::Membership::new_with_defaults(sets, []);
    let context = ChangeContext {
        members: Members::from_stored(&StoredMembership::new(None, joint)),
        ..change_context(&[0, 1, 2, 3], &[])
    };
    let step = context.decide_step(MemberStep::Settle);
    assert_eq!(step, Ok(ChangeStep::Vote(nodes(&[0, 1, 2, 3]))));
}
