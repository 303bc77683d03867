//! What the registry knows about replicas besides their heartbeats.

use std::collections::BTreeSet;

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::replicas::{ReplicaReport, ReplicaTrouble, TroubleKind};
use eggs_proto::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::tables::{self, DIFFERING, HANDOVERS, REPLICAS};

/// How long a group may lack a leader after a live process has given it up, in milliseconds of
/// observed time. The successor's heartbeat comes up to a second after its predecessor's.
pub const HANDOVER_MS: u64 = 5_000;

/// The last report of a process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplicasRecord(pub ReplicaReport);

impl Stored for ReplicasRecord {
    const WHAT: &'static str = "registry_replicas";
}

/// The replicas that a leader has found to differ, until a leader finds their group equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DifferingRecord(pub BTreeSet<(GroupId, NodeId)>);

impl Stored for DifferingRecord {
    const WHAT: &'static str = "registry_differing";
}

/// A live process has given a group up, and no other has claimed it yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HandoverRecord {
    /// Observed time of the heartbeat that no longer claimed the group.
    pub since_ms: u64,
}

impl Stored for HandoverRecord {
    const WHAT: &'static str = "registry_handovers";
}

/// The condition of replicas, as their processes report it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicaFacts {
    /// Each trouble, with the process that reports it. A difference outlives its report, and then
    /// counts as reported by its replica.
    pub troubles: Vec<(NodeId, ReplicaTrouble)>,
    /// Groups whose leader has given them up less than [`HANDOVER_MS`] ago. Ascending.
    pub handed_over: Vec<GroupId>,
}

impl ReplicaFacts {
    pub(crate) fn read(store: &dyn StoreRead, observed_ms: u64) -> Result<Self, Fault> {
        let mut facts = Self::default();
        for (node, ReplicasRecord(report)) in tables::list::<NodeId, _>(store, REPLICAS)? {
            let troubles = report.troubles.into_iter();
            facts.troubles.extend(troubles.map(|one| (node, one)));
        }
        let DifferingRecord(differing) = tables::get(store, DIFFERING, ())?.unwrap_or_default();
        for (group, node) in differing {
            let kind = TroubleKind::Differs;
            let trouble = ReplicaTrouble { group, node, kind };
            facts.troubles.push((node, trouble));
        }
        for (group, HandoverRecord { since_ms }) in tables::list::<GroupId, _>(store, HANDOVERS)? {
            if observed_ms.saturating_sub(since_ms) < HANDOVER_MS {
                facts.handed_over.push(group);
            }
        }
        Ok(facts)
    }
}

/// The last report of a process; an empty one if it has sent none.
pub fn replica_report(store: &dyn StoreRead, node: NodeId) -> Result<ReplicaReport, Fault> {
    let known: Option<ReplicasRecord> = tables::get(store, REPLICAS, node)?;
    Ok(known.unwrap_or_default().0)
}
