//! Queries about the whole cluster: its map, health and background work.

use serde::{Deserialize, Serialize};

use super::TypedRequest;
use crate::Epoch;
use crate::damage::DataStatus;
use crate::recovery::{LastKnown, LostProcess};
use crate::upgrade::UpgradeStatus;
use crate::work::WorkStatus;

/// Fetches the cluster map from any replica. Linearizable. The reply is `Unchanged`, `MapChanges`,
/// or the first page as `Map` if the caller has no map or a very old one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetMap {
    /// The epoch of the caller's map.
    pub known: Option<Epoch>,
    /// The version of the caller's fill levels, if it wants newer ones.
    pub known_fills: Option<Epoch>,
    /// True for a periodic refresh that nothing waits for. Its reply may be a quarter of a second
    /// old, so a follower seldom has to ask the leader.
    pub is_poll: bool,
}

impl TypedRequest for GetMap {
    type Reply = super::RegistryReply;
}

/// Returns what the receiving replica has applied. It needs no leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetLastKnown;

impl TypedRequest for GetLastKnown {
    type Reply = LastKnown;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetHealth;

impl TypedRequest for GetHealth {
    type Reply = HealthReport;
}

/// Returns the numbers of damaged files, and the time of the last scrub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetDataStatus;

impl TypedRequest for GetDataStatus {
    type Reply = DataStatus;
}

/// Returns the state of each kind of background work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListWork;

impl TypedRequest for ListWork {
    type Reply = Vec<WorkStatus>;
}

/// Returns the feature level of the cluster, and the versions of all processes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetUpgradeStatus;

impl TypedRequest for GetUpgradeStatus {
    type Reply = UpgradeStatus;
}

/// Returns the processes that a recovery has left out and that are not replaced yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListLostProcesses;

impl TypedRequest for ListLostProcesses {
    type Reply = Vec<LostProcess>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    Ok,
    /// Redundancy is reduced; everything works.
    Degraded,
    /// Some operations fail or block.
    Down,
}

/// One finding about the cluster's health.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthFinding<R = String> {
    /// Stable code, as in `DISK_STALE`.
    pub code: String,
    pub severity: Severity,
    pub what: String,
    pub affects: String,
    /// The next command to type.
    pub remedy: R,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthReport<R = String> {
    /// The worst of all findings.
    pub severity: Severity,
    /// The worst first.
    pub findings: Vec<HealthFinding<R>>,
}

impl<R> HealthReport<R> {
    /// Sorts the findings, worst first.
    pub fn from_findings(mut findings: Vec<HealthFinding<R>>) -> Self {
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
        let severity = findings
            .first()
            .map_or(Severity::Ok, |finding| finding.severity);
        Self { severity, findings }
    }
}
