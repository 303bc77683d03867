//! Decides what a recovery does, from what the survivors have. Pure.
//!
//! **Invariant:** a group with a quorum of survivors is never rebuilt.
//! **Invariant:** no process counts as lost while a survivor hears it.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::recovery::{LostProcess, NewGroup, ProcessSurvey, RecoveryPlan, ReplicaSurvey};
use eggs_proto::{GroupId, NodeId, Time};

use crate::format::show_list;

/// The gap left in the terms of a group. No majority holds as many elections while a replica lags.
const TERMS_SKIPPED: u64 = 1 << 20;

/// What the processes with replicas have answered.
#[derive(Clone, Debug, Default)]
pub(super) struct ClusterSurvey {
    pub answers: BTreeMap<NodeId, ProcessSurvey>,
    /// Those in the last known cluster map.
    pub on_map: BTreeSet<NodeId>,
}

/// What there is to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RecoveryTask {
    Begin(RecoveryPlan),
    /// Complete this recovery, which was interrupted after its commit point.
    Resume(RecoveryPlan),
}

impl RecoveryTask {
    pub(super) const fn plan(&self) -> &RecoveryPlan {
        let (Self::Begin(plan) | Self::Resume(plan)) = self;
        plan
    }
}

/// Why no recovery may begin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum RecoveryObstacle {
    #[error(
        "every group has a quorum, so there is nothing to recover; `eggscli meta replace` \
         replaces a lost process"
    )]
    QuorumEverywhere,
    #[error(
        "{silent} does not answer this command, but it answers {by}, so it is not lost; run the \
         command on a host that reaches all servers"
    )]
    Heard { silent: NodeId, by: NodeId },
    #[error(
        "no replica of {} answers; start all surviving processes, and check --registry and the \
         secret. A running process logs what it waits for. If no replica has survived, use \
         `eggscli meta restore`",
        show_groups(.0)
    )]
    NoSurvivor(Vec<GroupId>),
}

/// Names the groups, but only counts the shards if there are several.
pub(super) fn show_groups(groups: &[GroupId]) -> String {
    let shards = groups.iter().filter_map(|group| group.shard()).count();
    let named = groups.iter().filter(|g| shards == 1 || g.shard().is_none());
    let counted = (shards > 1).then(|| format!("{shards} shards"));
    show_list(counted.into_iter().chain(named.map(GroupId::to_string)))
}

impl ClusterSurvey {
    pub(super) fn replica(&self, node: NodeId, group: GroupId) -> Option<&ReplicaSurvey> {
        let replicas = &self.answers.get(&node)?.replicas;
        let at = replicas.binary_search_by_key(&group, |replica| replica.group);
        replicas.get(at.ok()?)
    }

    /// Decides what to do. `tag` is random.
    pub(super) fn decide_task(
        &self,
        now: Time,
        tag: u32,
    ) -> Result<RecoveryTask, RecoveryObstacle> {
        let answers = || self.answers.values();
        let generation = answers().map(|answer| answer.generation).max();
        let generation = generation.unwrap_or_default();
        let mut unfinished = answers().filter_map(|answer| answer.unfinished.as_ref());
        let unfinished = unfinished.find(|plan| plan.generation == generation);
        // An older generation marks a lost process that is back, or a survivor before its commit.
        let is_survivor = |answer: &&ProcessSurvey| {
            let is_kept = |plan: &RecoveryPlan| plan.lost.iter().all(|l| l.node != answer.node);
            answer.generation == generation || unfinished.is_some_and(is_kept)
        };
        let alive: BTreeSet<NodeId> = answers().filter(is_survivor).map(|a| a.node).collect();
        let (groups, mut lost) = self.groups_without_quorum(&alive)?;
        let is_under_way = |plan: &&RecoveryPlan| {
            groups.iter().all(|needed| {
                let mut planned = plan.groups.iter().filter(|new| new.group == needed.group);
                planned.any(|new| new.voters.iter().all(|voter| alive.contains(voter)))
            })
        };
        if let Some(plan) = unfinished.filter(is_under_way) {
            return Ok(RecoveryTask::Resume(plan.clone()));
        }
        if groups.is_empty() {
            return Err(RecoveryObstacle::QuorumEverywhere);
        }
        for answer in answers().filter(is_survivor) {
            if let Some(silent) = answer.heard.iter().find(|peer| !alive.contains(peer)) {
                let (silent, by) = (*silent, answer.node);
                return Err(RecoveryObstacle::Heard { silent, by });
            }
        }
        for node in self.on_map.difference(&alive) {
            lost.entry(*node).or_default();
        }
        for earlier in unfinished.iter().flat_map(|plan| &plan.lost) {
            let groups = lost.entry(earlier.node).or_default();
            groups.extend(&earlier.groups);
        }
        let lost = lost.into_iter().map(|(node, groups)| LostProcess {
            node,
            groups: groups.into_iter().collect(),
        });
        Ok(RecoveryTask::Begin(RecoveryPlan {
            generation: generation.after_recovery(tag),
            time: now,
            groups,
            lost: lost.collect(),
        }))
    }

    /// The groups to rebuild, and the groups of each of their lost voters.
    fn groups_without_quorum(
        &self,
        alive: &BTreeSet<NodeId>,
    ) -> Result<(Vec<NewGroup>, GroupsByProcess), RecoveryObstacle> {
        let (mut groups, mut lost, mut gone) = (Vec::new(), GroupsByProcess::new(), Vec::new());
        for group in (0..=GroupId::REGISTRY.0).map(GroupId) {
            let replicas = alive.iter();
            let replicas = replicas.filter_map(|node| Some((*node, self.replica(*node, group)?)));
            // As in an election of Raft, the newest log wins.
            let Some((founder, best)) = replicas.max_by_key(|(_, replica)| replica.last_entry)
            else {
                gone.push(group);
                continue;
            };
            if best.has_quorum(|voter| alive.contains(voter)) {
                continue;
            }
            let mut voters = BTreeSet::from([founder]);
            voters.extend(best.voters.iter().flatten().filter(|v| alive.contains(v)));
            let wanted = best.voters.last().into_iter().flatten();
            for voter in wanted.filter(|voter| !alive.contains(voter)) {
                lost.entry(*voter).or_default().insert(group);
            }
            groups.push(NewGroup {
                group,
                founder,
                term: best.last_entry.0.saturating_add(TERMS_SKIPPED),
                voters: voters.into_iter().collect(),
            });
        }
        match gone.is_empty() {
            true => Ok((groups, lost)),
            false => Err(RecoveryObstacle::NoSurvivor(gone)),
        }
    }
}

type GroupsByProcess = BTreeMap<NodeId, BTreeSet<GroupId>>;

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole::{self, Cdc, Registry, Shard};
    use eggs_proto::generation::ClusterGeneration;

    use super::*;

    fn node(role: ProcessRole, host: u32) -> NodeId {
        NodeId::new(role, host)
    }

    /// A cluster of `hosts` hosts, of which `alive` answer.
    fn cluster(hosts: u32, alive: &[u32]) -> ClusterSurvey {
        let mut survey = ClusterSurvey::default();
        for (role, groups) in [(Shard, 0..256), (Cdc, 256..257), (Registry, 257..258)] {
            let voters: Vec<NodeId> = (0..hosts).map(|host| node(role, host)).collect();
            survey.on_map.extend(&voters);
            let replicas = groups.map(|group| ReplicaSurvey {
                group: GroupId(group),
                last_entry: (3, 50),
                last_change: None,
                voters: vec![voters.clone()],
            });
            let replicas: Vec<_> = replicas.collect();
            for host in alive {
                let answer = ProcessSurvey {
                    node: node(role, *host),
                    generation: ClusterGeneration::default(),
                    replicas: replicas.clone(),
                    heard: Vec::new(),
                    present: Vec::new(),
                    unfinished: None,
                };
                survey.answers.insert(answer.node, answer);
            }
        }
        survey
    }

    fn answer(survey: &mut ClusterSurvey, role: ProcessRole, host: u32) -> &mut ProcessSurvey {
        survey.answers.get_mut(&node(role, host)).unwrap()
    }

    fn begin(survey: &ClusterSurvey) -> RecoveryPlan {
        match survey.decide_task(Time(1), 7) {
            Ok(RecoveryTask::Begin(plan)) => plan,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn one_host_of_three_bootstraps_all_groups() {
        let plan = begin(&cluster(3, &[1]));
        assert_eq!((plan.groups.len(), plan.lost.len()), (258, 6));
        let is_alone = |new: &NewGroup| new.voters == [new.founder] && new.founder.index() == 1;
        assert!(plan.groups.iter().all(is_alone));
        let lost = plan.lost.iter().find(|lost| lost.node == node(Shard, 2));
        assert_eq!(lost.unwrap().groups.len(), 256);
        assert_eq!(plan.generation.recoveries, 1);
    }

    #[test]
    fn groups_with_a_quorum_are_left_alone() {
        let mut survey = cluster(3, &[0, 1]);
        let refused = Err(RecoveryObstacle::QuorumEverywhere);
        assert_eq!(survey.decide_task(Time(1), 7), refused);
        survey.answers.remove(&node(Cdc, 1));
        let groups: Vec<_> = begin(&survey).groups.iter().map(|new| new.group).collect();
        assert_eq!(groups, [GroupId::CDC]);
    }

    #[test]
    fn a_change_of_members_needs_both_majorities() {
        let mut survey = cluster(3, &[0, 1]);
        let target = [0, 3, 4].map(|host| node(Cdc, host)).to_vec();
        let replica = &mut answer(&mut survey, Cdc, 0).replicas[0];
        replica.last_entry.1 += 1;
        replica.voters.push(target);
        assert_eq!(begin(&survey).groups[0].voters.len(), 2);
    }

    #[test]
    fn the_newest_log_bootstraps_each_group() {
        let mut survey = cluster(5, &[0, 1]);
        answer(&mut survey, Shard, 0).replicas[0].last_entry = (3, 51);
        answer(&mut survey, Shard, 0).replicas[1].last_entry = (3, 99);
        answer(&mut survey, Shard, 1).replicas[1].last_entry = (4, 51);
        let plan = begin(&survey);
        let founders = [0, 1].map(|group| plan.groups[group].founder.index());
        assert_eq!(founders, [0, 1]);
        assert_eq!(plan.groups[0].voters.len(), 2);
        assert_eq!(plan.groups[1].term, 4 + TERMS_SKIPPED);
    }

    #[test]
    fn a_process_that_a_survivor_hears_is_not_lost() {
        let mut survey = cluster(3, &[0]);
        let (silent, by) = (node(Shard, 2), node(Shard, 0));
        answer(&mut survey, Shard, 0).heard.push(silent);
        let refused = Err(RecoveryObstacle::Heard { silent, by });
        assert_eq!(survey.decide_task(Time(1), 7), refused);
    }

    #[test]
    fn a_group_without_a_survivor_stops_the_recovery() {
        let mut survey = cluster(3, &[0]);
        survey.answers.remove(&node(Cdc, 0));
        let refused = Err(RecoveryObstacle::NoSurvivor(vec![GroupId::CDC]));
        assert_eq!(survey.decide_task(Time(1), 7), refused);
    }

    #[test]
    fn an_interrupted_recovery_is_resumed_even_if_the_lost_hosts_are_back() {
        let plan = begin(&cluster(3, &[0]));
        for alive in [&[0][..], &[0, 1, 2]] {
            // Only one process has passed the commit point.
            let mut survey = cluster(3, alive);
            let first = answer(&mut survey, Registry, 0);
            (first.generation, first.unfinished) = (plan.generation, Some(plan.clone()));
            let resumed = Ok(RecoveryTask::Resume(plan.clone()));
            assert_eq!(survey.decide_task(Time(2), 8), resumed);
        }
    }

    #[test]
    fn another_loss_during_a_recovery_begins_a_newer_one() {
        let first = begin(&cluster(5, &[0, 1]));
        let mut survey = cluster(5, &[0]);
        for answer in survey.answers.values_mut() {
            (answer.generation, answer.unfinished) = (first.generation, Some(first.clone()));
        }
        let second = begin(&survey);
        assert!(second.generation > first.generation);
        assert_eq!(second.lost.len(), 12);
    }
}
