//! Decides the next step of moving a replica of a group to another process. Pure.
//!
//! **Invariant:** the next step depends only on the state of the group. So another client can
//! continue an interrupted move.

use eggs_proto::meta::{MemberStep, ReplicaInfo};
use eggs_proto::{GroupId, NodeId};

/// The move of a replica to another process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Move {
    pub group: GroupId,
    pub from: NodeId,
    pub to: NodeId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    Done,
    Ask(MemberStep),
    /// The group has no replica to move.
    Nothing,
}

/// Decides the next step, from the description by the group's leader.
pub fn next_step(info: &ReplicaInfo, wanted: Move) -> Next {
    let Move { from, to, .. } = wanted;
    let votes = |node| info.voters.contains(&node);
    let learns = |node| info.learners.contains(&node);
    if info.changing {
        return Next::Ask(MemberStep::Settle);
    }
    match (votes(from), votes(to)) {
        (false, true) if learns(from) => Next::Ask(MemberStep::Remove(from)),
        (false, true) => Next::Done,
        (false, false) if learns(from) => Next::Ask(MemberStep::Remove(from)),
        (false, false) if learns(to) => Next::Ask(MemberStep::Remove(to)), // whom it was for has left
        (false, false) => Next::Nothing,
        (true, false) if !learns(to) => Next::Ask(MemberStep::AddLearner(to)),
        (true, _) => Next::Ask(MemberStep::Promote {
            add: to,
            remove: Some(from),
        }),
    }
}

/// Decides the next step that makes a process one more voter, in place of one that a recovery has
/// left out.
pub fn next_to_add(info: &ReplicaInfo, add: NodeId) -> Next {
    if info.changing {
        Next::Ask(MemberStep::Settle)
    } else if info.voters.contains(&add) {
        Next::Done
    } else if info.learners.contains(&add) {
        Next::Ask(MemberStep::Promote { add, remove: None })
    } else {
        Next::Ask(MemberStep::AddLearner(add))
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    fn node(index: u32) -> NodeId {
        NodeId::new(ProcessRole::Shard, index)
    }

    fn info(voters: &[u32], learners: &[u32]) -> ReplicaInfo {
        let nodes = |all: &[u32]| all.iter().copied().map(node).collect();
        ReplicaInfo {
            group: GroupId(1),
            term: 1,
            leader: Some(node(1)),
            last_log: 1,
            applied: 1,
            version: 0,
            voters: nodes(voters),
            changing: false,
            learners: nodes(learners),
            progress: Vec::new(),
        }
    }

    const WANTED: Move = Move {
        group: GroupId(1),
        from: NodeId::new(ProcessRole::Shard, 0),
        to: NodeId::new(ProcessRole::Shard, 3),
    };

    /// The effect of a step on a leader.
    fn apply(info: &mut ReplicaInfo, step: MemberStep) {
        let forget = |list: &mut Vec<NodeId>, node: NodeId| list.retain(|known| *known != node);
        match step {
            MemberStep::AddLearner(node) => info.learners.push(node),
            MemberStep::Promote { add, remove } => {
                forget(&mut info.learners, add);
                forget(&mut info.voters, add);
                info.voters.push(add);
                if let Some(node) = remove {
                    forget(&mut info.voters, node);
                }
            }
            MemberStep::Remove(node) => {
                forget(&mut info.learners, node);
                forget(&mut info.voters, node);
            }
            MemberStep::Settle => info.changing = false,
        }
    }

    #[test]
    fn move_finishes_from_any_interrupted_state_with_the_same_voter_count() {
        let starts: [(&[u32], &[u32]); 7] = [
            (&[0, 1, 2], &[]),
            (&[0, 1, 2], &[3]),
            (&[0, 1, 2, 3], &[]),
            (&[1, 2, 3], &[0]),
            (&[1, 2, 3], &[]),
            (&[0, 1, 2], &[3, 4]),
            (&[1, 2, 4], &[3]),
        ];
        for (voters, learners) in starts {
            for changing in [false, true] {
                let mut group = info(voters, learners);
                group.changing = changing;
                let mut steps = 0;
                let end = loop {
                    match next_step(&group, WANTED) {
                        Next::Ask(step) => apply(&mut group, step),
                        end => break end,
                    }
                    steps += 1;
                    assert!(steps < 5, "{voters:?} {learners:?}");
                };
                assert_eq!(group.voters.len(), 3, "{voters:?} {learners:?}");
                assert!(!group.voters.contains(&WANTED.from));
                let there = group.voters.contains(&WANTED.to);
                assert_eq!(end == Next::Done, there);
                assert!(!group.learners.contains(&WANTED.to));
            }
        }
    }
}
