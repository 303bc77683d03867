//! Messages of a recovery, which re-creates groups that have permanently lost their quorum (ADR
//! 71).

use serde::{Deserialize, Serialize};

use crate::generation::ClusterGeneration;
use crate::registry::{HealthReport, TypedRequest};
use crate::{ClusterMap, GroupId, NodeId, Time};

/// A request to one process with replicas. It needs no leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecoveryStep {
    /// Reports the sender's address to a registry process while the registry has no quorum.
    /// → `Done`
    Present { node: NodeId, address: String },
    /// Returns the replicas and reachable peers of the process. → `Survey`
    Survey,
    /// Stores the plan. The process executes it when it learns of the new generation. → `Done`
    Prepare(RecoveryPlan),
    /// The recovery with this generation is complete, so the process forgets its plan. → `Done`
    Finish(ClusterGeneration),
}

/// The replicas and reachable peers of one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessSurvey {
    pub node: NodeId,
    pub generation: ClusterGeneration,
    /// Its replicas, in order of their groups.
    pub replicas: Vec<ReplicaSurvey>,
    /// Other members of its groups that have answered it in the last seconds.
    pub heard: Vec<NodeId>,
    /// Processes that have sent [`RecoveryStep::Present`], with their addresses.
    pub present: Vec<(NodeId, String)>,
    /// The plan of a recovery that has begun and is not complete.
    pub unfinished: Option<RecoveryPlan>,
}

/// What one replica has in its log, committed or not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaSurvey {
    pub group: GroupId,
    /// Term and index of the last entry. The greater pair belongs to the newer log.
    pub last_entry: (u64, u64),
    /// The time of the last change, unless the log was purged up to it.
    pub last_change: Option<Time>,
    /// The voters. During a change of members there are two sets, and a quorum needs both.
    pub voters: Vec<Vec<NodeId>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryPlan {
    pub generation: ClusterGeneration,
    /// When the plan was made. The new groups skip all ids that were possible until then.
    pub time: Time,
    /// The groups that are re-created from a survivor, in order.
    pub groups: Vec<NewGroup>,
    /// The processes that are lost, in order.
    pub lost: Vec<LostProcess>,
}

impl TypedRequest for RecoveryPlan {
    type Reply = ();
}

/// A group that is re-created from a survivor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewGroup {
    pub group: GroupId,
    /// The survivor whose log becomes that of the group.
    pub founder: NodeId,
    /// The first term. It is above all terms of the lost majority.
    pub term: u64,
    /// The voters from now on, with the founder. Ascending.
    pub voters: Vec<NodeId>,
}

/// A process that a recovery has left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostProcess {
    pub node: NodeId,
    /// The groups that lack its replica until another process replaces it. Ascending.
    pub groups: Vec<GroupId>,
}

/// What one process of the registry knows without a leader. It may be old.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastKnown {
    pub node: NodeId,
    /// The map that it has applied. After a restart it may be empty.
    pub map: ClusterMap,
    /// Why the registry has no leader. Without findings, the process knows of one.
    pub health: HealthReport,
}

impl ReplicaSurvey {
    /// Returns true if the voters for which `is_alive` holds are a quorum.
    pub fn has_quorum(&self, is_alive: impl Fn(&NodeId) -> bool) -> bool {
        let is_majority =
            |voters: &Vec<NodeId>| voters.iter().filter(|v| is_alive(v)).count() * 2 > voters.len();
        self.voters.iter().all(is_majority)
    }
}
