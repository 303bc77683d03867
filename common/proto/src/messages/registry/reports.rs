//! Periodic reports of servers about their replicas, background work and clocks.

use serde::{Deserialize, Serialize};

use super::TypedRequest;
use crate::clock::{ClockSample, ClockSkew};
use crate::meta::GroupMembers;
use crate::redundancy::{ExtentForm, PlacementRule, Topology};
use crate::replicas::{ReplicaReport, StorePosition};
use crate::work::{WorkKind, WorkProgress, WorkStatus};
use crate::{NodeId, Scheme, StorageClass};

/// Reports the committed voters of groups. The registry keeps the newer membership of each group,
/// and returns those that the sender lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportMembers {
    pub node: NodeId,
    pub groups: Vec<GroupMembers>,
}

impl TypedRequest for ReportMembers {
    type Reply = Vec<GroupMembers>;
}

/// Reports the condition of the replicas of a process. It replaces the last report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportReplicas {
    pub node: NodeId,
    /// The position of its log store, and its unhealthy replicas.
    pub report: ReplicaReport,
}

impl TypedRequest for ReportReplicas {
    type Reply = ();
}

/// Returns the last position that a process has reported for its log store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetStorePosition {
    pub node: NodeId,
}

impl TypedRequest for GetStorePosition {
    type Reply = Option<StorePosition>;
}

/// Reports the free space on the metadata disk of a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportSpace {
    pub node: NodeId,
    /// Free space and its level.
    pub report: SpaceReport,
}

impl TypedRequest for ReportSpace {
    type Reply = ();
}

/// Reports the erasure schemes that the shards of a process have used recently.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportSchemes {
    pub node: NodeId,
    /// Each scheme once, at most [`SCHEMES_MAX`].
    pub in_use: Vec<SchemeInUse>,
}

impl TypedRequest for ReportSchemes {
    type Reply = ();
}

/// Reports the schemes of the root directory's new extent policy, which replace all others. A shard
/// reports the schemes of other policies again with their next write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplaceSchemes(pub ReportSchemes);

impl TypedRequest for ReplaceSchemes {
    type Reply = ();
}

/// Reports a collector's progress, which the leader keeps in memory. Returns the state of all work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportWork {
    pub node: NodeId,
    /// Each kind once.
    pub progress: Vec<(WorkKind, WorkProgress)>,
}

impl TypedRequest for ReportWork {
    type Reply = Vec<WorkStatus>;
}

/// Reads the wall clock of the replica that receives the request. It needs no leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetClock;

impl TypedRequest for GetClock {
    type Reply = ClockReading;
}

/// Like [`GetClock`], and reports the sender's own clock skew.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportClock {
    pub node: NodeId,
    /// `None` if its clock is correct.
    pub skew: Option<ClockSkew>,
}

impl TypedRequest for ReportClock {
    type Reply = ClockReading;
}

/// What one replica of the registry knows about clocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    pub sample: ClockSample,
    /// The processes that have reported a wrong clock. Empty in the reply to [`ReportClock`].
    pub skewed: Vec<(NodeId, ClockSkew)>,
}

/// Maximum number of schemes in one report. No realistic set of policies uses more.
pub const SCHEMES_MAX: usize = 64;

/// An erasure scheme on a storage class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SchemeInUse {
    pub class: StorageClass,
    /// The numbers of data and parity blocks.
    pub scheme: Scheme,
}

impl SchemeInUse {
    /// What these plans ask of the storage classes that the cluster has.
    pub fn of_plans(
        plans: impl Iterator<Item = crate::ExtentPlan>,
        topology: &Topology,
    ) -> std::collections::BTreeSet<Self> {
        let used = plans.filter_map(|plan| {
            let classes = [plan.class(), plan.class().other()].into_iter();
            let mut present = classes.filter(|class| topology.of_class(*class).domains() > 0);
            Self::of_rule(plan.scheme, plan.with_class(present.next()?).rule())
        });
        used.collect()
    }

    /// What an extent asks of the failure domains, as a scheme with one block in each. `None` for
    /// an invalid scheme.
    ///
    /// A scheme that EggsFS has chosen asks only that its losses are survived, because another one
    /// takes its place when the cluster shrinks.
    pub fn of_rule(scheme: Scheme, rule: PlacementRule) -> Option<Self> {
        let spread = rule.spread;
        let form = Some(ExtentForm { scheme, spread }).filter(|form| form.is_valid())?;
        let (data, parity) = match (rule.is_listed, form.promise().domains) {
            (true, parity) => (form.domains().saturating_sub(parity.into()).max(1), parity),
            (false, _) => (1, rule.largest.promise().domains),
        };
        let (class, scheme) = (rule.class, Scheme::new(data as u8, parity)?);
        Some(Self { class, scheme })
    }
}

/// How much space a process has for metadata.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum SpaceLevel {
    /// The disk has enough free space.
    #[default]
    Ample,
    /// Space is low. A group refuses to grow unless a majority of its replicas has enough.
    Low,
    /// The reserve is used up, too.
    Critical,
}

/// The disk of a process that holds metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceReport {
    /// How urgent the lack of space is.
    pub level: SpaceLevel,
    /// Bytes that are left, the reserve included.
    pub available_bytes: u64,
    pub capacity_bytes: u64,
}
